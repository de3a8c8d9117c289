"""With whom a member begins: the other founders of a new cluster, or the cluster that it was added to."""

from dataclasses import dataclass
from typing import Final

SALT_BITS: Final = 32
"""A salt changes so many low bits of a cluster id. The others still tell who the founders were."""


@dataclass(frozen=True, slots=True)
class InitialMember:
    """One of those with whom a new cluster begins. Its id is derived from its URLs and the cluster's token."""

    name: str
    peer_urls: tuple[str, ...]
    is_learner: bool = False
    salt: int = 0
    """All founders have the same. It gives a cluster another id than an earlier one at the same URLs."""


@dataclass(frozen=True, slots=True)
class KnownMember:
    """A member as another one tells of it. It has no name until it has started once."""

    member_id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...] = ()
    is_learner: bool = False


@dataclass(frozen=True, slots=True)
class JoinedCluster:
    """A running cluster to which this member was added; the log comes from its leader."""

    cluster_id: int
    member_id: int
    """This member's, which the cluster gave it."""
    members: tuple[KnownMember, ...]
    """This one included."""


@dataclass(frozen=True, slots=True)
class Roster:
    """All members as one member's configuration lists them. Other rosters have the same names, maybe other URLs."""

    own_name: str
    members: tuple[InitialMember, ...]
    is_own_url_guessed: bool = False
    """The configuration does not say where the others reach this member."""

    @property
    def others(self) -> tuple[InitialMember, ...]:
        return tuple(one for one in self.members if one.name != self.own_name)

    @property
    def voter_names(self) -> list[str]:
        return sorted(one.name for one in self.members if not one.is_learner)

    def urls_of(self, name: str, stored: tuple[str, ...] = ()) -> tuple[str, ...]:
        """Returns where a member is looked for: at the URLs that the cluster has stored, then at the roster's."""
        listed = [url for one in self.members if one.name == name for url in one.peer_urls]
        return tuple(dict.fromkeys([*stored, *listed]))

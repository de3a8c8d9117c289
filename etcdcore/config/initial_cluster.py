"""Describes the cluster of a member's first start: a new cluster's initial members, or a running one that it joins."""

from dataclasses import dataclass
from typing import Final

from etcdcore.config.urls import parse_url

SALT_BITS: Final = 32
"""The number of low bits of a cluster id that a salt changes. The other bits still identify the initial members."""


@dataclass(frozen=True, slots=True)
class InitialMember:
    """A member that bootstraps a new cluster. Its id is derived from its peer URLs and the cluster token."""

    name: str
    peer_urls: tuple[str, ...]
    is_learner: bool = False
    salt: int = 0
    """Distinguishes the cluster's id from that of an earlier cluster at the same URLs. Equal on all initial members."""


@dataclass(frozen=True, slots=True)
class KnownMember:
    """An entry of the member list that a running cluster reports. The name is empty until the member first starts."""

    member_id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...] = ()
    is_learner: bool = False


@dataclass(frozen=True, slots=True)
class JoinedCluster:
    """A running cluster to which this member was added. Its leader supplies the log."""

    cluster_id: int
    member_id: int
    """The id that the cluster assigned to this member."""
    members: tuple[KnownMember, ...]
    """All members, including this one."""


@dataclass(frozen=True, slots=True)
class Roster:
    """The list of all members in one member's configuration. All rosters have the same names, but URLs may differ."""

    own_name: str
    members: tuple[InitialMember, ...]
    is_own_url_guessed: bool = False
    """True if the configuration does not give the URL at which the other members reach this one."""

    @property
    def others(self) -> tuple[InitialMember, ...]:
        return tuple(one for one in self.members if one.name != self.own_name)

    @property
    def voter_names(self) -> list[str]:
        return sorted(one.name for one in self.members if not one.is_learner)

    def urls_of(self, name: str, stored: tuple[str, ...] = ()) -> tuple[str, ...]:
        """Returns the URLs to try for a member: first those that the cluster has stored, then the roster's."""
        listed = [url for one in self.members if one.name == name for url in one.peer_urls]
        return tuple(dict.fromkeys([*stored, *listed]))


def parse_initial_cluster(text: str) -> tuple[InitialMember, ...]:
    """Parses `name=url,name=url,...`. A repeated name gives a member several URLs. Raises ConfigError."""
    urls: dict[str, list[str]] = {}
    for part in filter(None, text.split(",")):
        name, _, url = part.strip().partition("=")
        parse_url(url)
        urls.setdefault(name, []).append(url)
    return tuple(InitialMember(name, tuple(named)) for name, named in urls.items())

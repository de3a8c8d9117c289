"""Describes the cluster at a member's first start: either a new cluster, or a running cluster that the member joins."""

from dataclasses import dataclass
from typing import Final

from etcdcore.config.urls import parse_url

SALT_BITS: Final = 32
"""The width in bits of the salt, a random number that is mixed into the low bits of a new cluster's id.

The other bits of the cluster id depend only on the initial members.
"""


@dataclass(frozen=True, slots=True)
class InitialMember:
    """A member that bootstraps a new cluster. Its id is derived from its peer URLs and the cluster token."""

    name: str
    peer_urls: tuple[str, ...]
    is_learner: bool = False
    salt: int = 0
    """A number mixed into the cluster id, so that a new cluster at an old cluster's URLs gets a different id.

    All initial members must have the same salt.
    """


@dataclass(frozen=True, slots=True)
class KnownMember:
    """One member, as a running cluster reports it in its member list. `name` is empty until the member first starts."""

    member_id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...] = ()
    is_learner: bool = False


@dataclass(frozen=True, slots=True)
class JoinedCluster:
    """A running cluster to which this member was added. The member receives its log from that cluster's leader."""

    cluster_id: int
    member_id: int
    """The id that the cluster assigned to this member."""
    members: tuple[KnownMember, ...]
    """All members, including this one."""


@dataclass(frozen=True, slots=True)
class Roster:
    """The list of all cluster members, as given in this member's configuration.

    Every member's configuration must list the same names, but may give different URLs for them.
    """

    own_name: str
    members: tuple[InitialMember, ...]
    is_own_url_guessed: bool = False
    """True if this member's own peer URL is a guess, because the configuration gives only a wildcard such as 0.0.0.0.
    """

    @property
    def others(self) -> tuple[InitialMember, ...]:
        return tuple(one for one in self.members if one.name != self.own_name)

    @property
    def voter_names(self) -> list[str]:
        return sorted(one.name for one in self.members if not one.is_learner)

    def urls_of(self, name: str, stored: tuple[str, ...] = ()) -> tuple[str, ...]:
        """Returns the peer URLs to try when connecting to the member `name`.

        `stored` holds that member's URLs from the cluster's replicated member list. Those URLs come first, followed by
        the URLs from the local configuration.
        """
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

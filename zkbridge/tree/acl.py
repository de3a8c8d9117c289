"""Access control lists: checks permissions, validates the ACL of a request, and masks ACLs for getACL.

Source: ZooKeeper ZooKeeperServer.checkACL, PrepRequestProcessor.fixupACL, DigestAuthenticationProvider,
IPAuthenticationProvider, X509AuthenticationProvider, SASLAuthenticationProvider.
"""

import re
from ipaddress import IPv6Address
from typing import Final, final

from zkbridge.errors import INVALID_ACL, MARSHALLING_ERROR
from zkbridge.jute.records import ACL, Id
from zkbridge.tree.java_order import concurrent_order, id_hash
from zkbridge.tree.x500 import is_x500_name

READ: Final = 1
WRITE: Final = 2
CREATE: Final = 4
DELETE: Final = 8
ADMIN: Final = 16
ALL: Final = 31

DEFAULT_SCHEMES: Final = frozenset(("digest", "ip"))
"""The ACL schemes that a server without TLS and SASL supports in addition to `world` and `auth`."""


@final
class AclEntry:
    """Permission bits granted to one id of one scheme. Immutable, compares by value."""

    __slots__ = ("_hash", "id", "perms", "scheme")

    def __init__(self, perms: int, scheme: str, id: str) -> None:
        self.perms: Final = perms
        self.scheme: Final = scheme
        self.id: Final = id
        self._hash: Final = hash((perms, scheme, id))

    def __eq__(self, other: object) -> bool:
        return (
            isinstance(other, AclEntry)
            and self.perms == other.perms
            and self.scheme == other.scheme
            and self.id == other.id
        )

    def __hash__(self) -> int:
        return self._hash

    def __repr__(self) -> str:
        return f"AclEntry({self.perms}, {self.scheme!r}, {self.id!r})"


Acl = tuple[AclEntry, ...]

# Built from a list: mypyc would rebuild a literal tuple at each use, and OPEN_ACL must stay one object.
_OPEN_ENTRIES: Final = [AclEntry(ALL, "world", "anyone")]
OPEN_ACL: Final[Acl] = tuple(_OPEN_ENTRIES)
"""The ACL that gives world:anyone every permission. It is a singleton, so frequent checks compare it with `is`."""

IP_MATCHES_MAX: Final = 10_000
IP_MATCH_LENGTH_MAX: Final = 64
_ip_matches: Final[dict[tuple[str, str], bool]] = {}
"""Caches whether a client's address matches an `ip` ACL id, such as 10.0.0.0/8.

Parsing is slow, and a multi repeats the check for each operation. Clients choose the ids, so IP_MATCHES_MAX and
IP_MATCH_LENGTH_MAX bound the number and the length of the entries.
"""
INTERNED_ACLS_MAX: Final = 10_000
"""The most distinct ACLs that `intern_acl` keeps before it clears its table. Interning only saves memory."""

SHORT_ACL_ENTRIES_MAX: Final = 8
VERDICTS_MAX: Final = 4096
"""The most results of permission checks that are cached. Only ACLs with many entries use the cache.

The cache pays off because every operation of a multi and every watch event repeats the check.
"""

EXPANDED_BYTES_MAX: Final = 1024 * 1024
"""The most bytes that an ACL may have after its `auth` entries are replaced by the client's identities.

Each `auth` entry takes only 20 bytes in a request, but expands to one entry per identity.
"""

_ENTRY_BYTES: Final = 16
"""The approximate size of an ACL entry without its id."""

_interned: Final[dict[Acl, Acl]] = {}


def acl_bytes(acl: Acl) -> int:
    """Estimates the bytes that the ACL takes in a stored znode."""
    return sum([_ENTRY_BYTES + len(entry.id) for entry in acl])


def intern_acl(acl: Acl) -> Acl:
    """Returns one shared object for all equal ACLs.

    For world:anyone with all permissions this is `OPEN_ACL`, which permission checks compare by identity.
    """
    if acl == OPEN_ACL:
        return OPEN_ACL
    shared = _interned.get(acl)
    if shared is None:
        if len(_interned) >= INTERNED_ACLS_MAX:
            _interned.clear()
        _interned[acl] = shared = acl
    return shared


@final
class Credentials:
    """The authenticated identities of one client connection, as (scheme, id) pairs.

    The object is immutable. Authentication creates a new object, so a queued request keeps the identities that the
    connection had when the request arrived.

    - `added` lists the identities in the order in which they were added.
    - `ids` lists them in ZooKeeper's hash order, which clients see in whoAmI and in expanded `auth` ACL entries.
    - `is_super` makes every ACL check pass (the scheme `super`, or skipACL).
    - `any_sasl_user` is a user name, or "" for none. A `sasl` ACL entry with this name matches every SASL user.
    """

    __slots__ = ("added", "any_sasl_user", "ids", "is_super")

    def __init__(
        self, added: tuple[tuple[str, str], ...] = (), is_super: bool = False, any_sasl_user: str = ""
    ) -> None:
        self.added: Final = added
        self.ids: Final = added if len(added) < 2 else _in_java_order(added)
        self.is_super: Final = is_super
        self.any_sasl_user: Final = any_sasl_user

    def with_id(self, scheme: str, id: str) -> "Credentials":
        """Returns credentials that also include the given id."""
        if (scheme, id) in self.added:
            return self
        return Credentials((*self.added, (scheme, id)), self.is_super or scheme == "super", self.any_sasl_user)


def _in_java_order(ids: tuple[tuple[str, str], ...]) -> tuple[tuple[str, str], ...]:
    return tuple([ids[index] for index in concurrent_order([id_hash(scheme, id) for scheme, id in ids])])


_verdicts: Final[dict[tuple[int, int, Credentials], tuple[Acl, bool]]] = {}
"""Caches the results of permission checks.

The key contains `id(acl)`, because hashing an ACL takes as long as checking it. Each value keeps a reference to the
ACL, so that Python cannot give the same id to another object.
"""


def check_acl(acl: Acl, perms: int, credentials: Credentials) -> bool:
    """Returns True if the ACL grants the client any of `perms`. Source: ZooKeeper ZooKeeperServer.checkACL."""
    if acl is OPEN_ACL or credentials.is_super or not acl:
        return True
    if len(acl) <= SHORT_ACL_ENTRIES_MAX:
        return _has_matching_entry(acl, perms, credentials)
    key = (id(acl), perms, credentials)
    cached = _verdicts.get(key)
    if cached is not None:
        return cached[1]
    if len(_verdicts) >= VERDICTS_MAX:
        _verdicts.clear()
    verdict = _has_matching_entry(acl, perms, credentials)
    _verdicts[key] = (acl, verdict)
    return verdict


def _has_matching_entry(acl: Acl, perms: int, credentials: Credentials) -> bool:
    ids = credentials.ids
    for entry in acl:
        if entry.perms & perms:
            scheme = entry.scheme
            if scheme == "world" and entry.id == "anyone":
                return True
            for id_scheme, id in ids:
                if id_scheme == scheme and _is_match(scheme, id, entry.id, credentials.any_sasl_user):
                    return True
    return False


def _is_match(scheme: str, id: str, expression: str, any_sasl_user: str) -> bool:
    """Returns True if a connection's `id` matches `expression`, the id of an ACL entry of the same scheme."""
    if scheme == "sasl":
        return id == expression or id == "super" or (any_sasl_user != "" and expression == any_sasl_user)
    if _is_user_scheme(scheme):
        return id == expression
    if scheme == "ip":
        return is_ip_match(id, expression)
    return False


def _is_user_scheme(scheme: str) -> bool:
    """Returns True for the ACL schemes whose ids name a user: `digest`, `x509` and `sasl`."""
    return scheme == "digest" or scheme == "x509" or scheme == "sasl"


def fixup_acl(
    requested: list[ACL] | None, credentials: Credentials, schemes: frozenset[str] = DEFAULT_SCHEMES
) -> Acl | int:
    """Validates a request's ACL and replaces its `auth` entries by the client's identities.

    `schemes` are the schemes that this server supports in addition to `world` and `auth`.

    Returns the ACL to store, or an error code:
    - MARSHALLING_ERROR if an entry's id is null.
    - INVALID_ACL if the ACL is invalid. Unlike in ZooKeeper, this includes an ACL whose `auth` entries expand to more
      than EXPANDED_BYTES_MAX bytes.

    Source: ZooKeeper PrepRequestProcessor.fixupACL.
    """
    if not requested:
        return INVALID_ACL
    if len(requested) == 1:
        only = requested[0]
        if only.perms == ALL and only.id.id == "anyone" and only.id.scheme == "world":
            return OPEN_ACL
    fixed: list[AclEntry] = []
    expanded_bytes = 0
    seen: set[tuple[int, str | None, str | None]] = set()
    for entry in requested:
        perms = entry.perms
        scheme = entry.id.scheme
        id = entry.id.id
        # As in ZooKeeper, duplicates are removed before `auth` is expanded, so the result can still have duplicates.
        if (perms, scheme, id) in seen:
            continue
        seen.add((perms, scheme, id))
        if scheme is None:
            return INVALID_ACL
        if scheme == "auth":
            expanded = [
                AclEntry(perms, id_scheme, id) for id_scheme, id in credentials.ids if _is_user_scheme(id_scheme)
            ]
            expanded_bytes += acl_bytes(tuple(expanded))
            if not expanded or expanded_bytes > EXPANDED_BYTES_MAX:
                return INVALID_ACL
            fixed.extend(expanded)
            continue
        if scheme != "world" and scheme not in schemes:
            return INVALID_ACL
        if id is None:
            return MARSHALLING_ERROR  # ZooKeeper throws an exception here.
        if not _is_valid_id(scheme, id):
            return INVALID_ACL
        fixed.append(AclEntry(perms, scheme, id))
    return intern_acl(tuple(fixed))


_KERBEROS_NAME: Final = re.compile(r"[^/@]*(/[^/@]*)?@[^/@]*")


def _is_valid_id(scheme: str, id: str) -> bool:
    """Returns True if `id` is well-formed for an ACL entry of this supported scheme."""
    if scheme == "world":
        return id == "anyone"
    if scheme == "digest":
        # Java's split drops empty parts at the end: "a:" has one part, "a:b:" two.
        return len(id.rstrip(":").split(":")) == 2
    if scheme == "sasl":
        return "@" not in id or _KERBEROS_NAME.fullmatch(id) is not None
    return is_x500_name(id) if scheme == "x509" else is_ip_expression(id)


def readable_acl(acl: Acl, credentials: Credentials) -> list[ACL] | None:
    """Returns the ACL as getACL shows it to this client, or None if the client has neither READ nor ADMIN.

    Without ADMIN the hash of a digest id is hidden. Source: ZooKeeper FinalRequestProcessor.handleGetACLRequest.
    """
    if not check_acl(acl, READ | ADMIN, credentials):
        return None
    if check_acl(acl, ADMIN, credentials):
        return [ACL(entry.perms, Id(entry.scheme, entry.id)) for entry in acl]
    return [
        ACL(entry.perms, Id(entry.scheme, entry.id.split(":", 1)[0] + ":x" if entry.scheme == "digest" else entry.id))
        for entry in acl
    ]


# Addresses

IPV6_BYTES: Final = 16

_DECIMAL: Final = re.compile(r"[+-]?[0-9]{1,10}")


def is_ip_expression(expression: str) -> bool:
    """Returns True if the text is a valid id of the scheme `ip`: an address with an optional prefix length."""
    address, slash, bits = expression.partition("/")
    raw = _address_bytes(address)
    if raw is None or "%" in address or (len(raw) == IPV6_BYTES and "." in address):
        # ZooKeeper's IPv6 parser accepts neither zones nor an embedded IPv4 address.
        return False
    return not slash or _prefix_bits(bits, len(raw) * 8) >= 0


def is_ip_match(address: str, expression: str) -> bool:
    """Returns True if the address is in the network `expression`. IPv4 and IPv6 never match each other."""
    key = (address, expression)
    verdict = _ip_matches.get(key)
    if verdict is None:
        verdict = _is_in_net(address, expression)
        if len(expression) <= IP_MATCH_LENGTH_MAX:
            if len(_ip_matches) >= IP_MATCHES_MAX:
                _ip_matches.clear()
            _ip_matches[key] = verdict
    return verdict


def _is_in_net(address: str, expression: str) -> bool:
    net, slash, bits = expression.partition("/")
    raw_net = _address_bytes(net)
    raw = _address_bytes(address)
    if raw is None or raw_net is None or len(raw) != len(raw_net):
        return False
    width = len(raw) * 8
    prefix = _prefix_bits(bits, width) if slash else width
    if prefix < 0:
        return False
    shift = width - prefix
    return int.from_bytes(raw, "big") >> shift == int.from_bytes(raw_net, "big") >> shift


def _prefix_bits(text: str, width: int) -> int:
    """Parses a network prefix length of at most `width` bits. Returns -1 if it is invalid."""
    if _DECIMAL.fullmatch(text) is None:
        return -1
    bits = int(text)
    return bits if 0 <= bits <= width else -1


def _address_bytes(text: str) -> bytes | None:
    """Parses an IPv4 or IPv6 address into its 4 or 16 bytes. Returns None if it is invalid."""
    parts = text.split(".")
    if len(parts) == 4 and ":" not in text:
        numbers = [int(part) if _DECIMAL.fullmatch(part) is not None else -1 for part in parts]
        return bytes(numbers) if all(0 <= number <= 255 for number in numbers) else None
    try:
        return IPv6Address(text.partition("%")[0]).packed
    except ValueError:
        return None

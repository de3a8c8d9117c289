"""Derives a connection's identities from auth packets, TLS and SASL, and lists them for whoAmI.

This module verifies nothing. A digest id is simply the hash of the user and password, and matters only if an ACL names
that id. A certificate was already verified by the TLS handshake, and a SASL password by `zkbridge.sasl`.

Source: ZooKeeper DigestAuthenticationProvider, IPAuthenticationProvider, X509AuthenticationProvider.
"""

from base64 import b64encode
from hashlib import new as new_hash
from typing import Final, final

from zkbridge.tree.acl import Credentials

__all__ = [
    "DIGEST_ALGORITHMS",
    "DIGEST_ALGORITHM_DEFAULT",
    "AuthRules",
    "Credentials",
    "authenticate",
    "certified_credentials",
    "client_infos",
    "initial_credentials",
    "is_of_other_ensemble",
    "meets_enforced_schemes",
    "sasl_credentials",
]

DIGEST_ALGORITHM_DEFAULT: Final = "SHA1"
DIGEST_ALGORITHMS: Final[dict[str, str]] = {
    "SHA1": "sha1",
    "SHA-1": "sha1",
    "SHA-224": "sha224",
    "SHA-256": "sha256",
    "SHA-384": "sha384",
    "SHA-512": "sha512",
    "SHA3-256": "sha3_256",
    "MD5": "md5",
}
"""Maps the Java algorithm names that `DigestAuthenticationProvider.digestAlg` accepts to those of hashlib."""
IDS_LENGTH_MAX: Final = 16 * 1024
"""The limit on the total length of one connection's auth ids, which allows about 400 digest ids.

It is needed because a follower sends all these ids to the leader with each forwarded write.
"""


@final
class AuthRules:
    """The server's authentication settings.

    - `super_digest` is the super user's `user:hash`, and `super_subject` is the super user's certificate subject. An
      empty string means that there is none.
    - `enforced_schemes`, if not empty, requires each client to have an identity in one of these schemes.
    - `ensemble_names` are the names that the auth scheme `ensemble` accepts. If it is empty, all names are accepted.
      None disables the scheme.
    - `sasl_super_users` are the SASL users that pass every ACL check.
    - `any_sasl_user` is a SASL user name whose permissions apply to every SASL user, or empty for none.
    """

    __slots__ = (
        "any_sasl_user",
        "digest_algorithm",
        "enforced_schemes",
        "ensemble_names",
        "is_digest_enabled",
        "sasl_super_users",
        "skips_acl",
        "super_digest",
        "super_subject",
    )

    def __init__(
        self,
        super_digest: str = "",
        digest_algorithm: str = DIGEST_ALGORITHM_DEFAULT,
        is_digest_enabled: bool = True,
        skips_acl: bool = False,
        enforced_schemes: frozenset[str] = frozenset(),
        ensemble_names: frozenset[str] | None = None,
        super_subject: str = "",
        sasl_super_users: frozenset[str] = frozenset(),
        any_sasl_user: str = "",
    ) -> None:
        assert digest_algorithm in DIGEST_ALGORITHMS, f"digest algorithm {digest_algorithm!r}"
        self.super_digest: Final = super_digest
        self.digest_algorithm: Final = digest_algorithm
        self.is_digest_enabled: Final = is_digest_enabled
        self.skips_acl: Final = skips_acl
        self.enforced_schemes: Final = enforced_schemes
        self.ensemble_names: Final = ensemble_names
        self.super_subject: Final = super_subject
        self.sasl_super_users: Final = sasl_super_users
        self.any_sasl_user: Final = any_sasl_user


def initial_credentials(peer_host: str, rules: AuthRules) -> Credentials:
    """Returns a new connection's credentials, whose only identity is the client's IP address.

    With ZooKeeper's `skipACL` setting, the credentials also pass every ACL check.
    """
    return Credentials((("ip", peer_host),), rules.skips_acl, rules.any_sasl_user)


def certified_credentials(credentials: Credentials, subject: str, rules: AuthRules) -> Credentials:
    """Adds the identity of a verified TLS client certificate with this subject to the credentials."""
    if rules.super_subject and subject == rules.super_subject:
        credentials = credentials.with_id("super", subject)
    return credentials.with_id("x509", subject)


def sasl_credentials(credentials: Credentials, user: str, rules: AuthRules) -> Credentials:
    """Adds the identity of a user that SASL has authenticated to the credentials."""
    credentials = credentials.with_id("sasl", user)
    return credentials.with_id("super", "") if user in rules.sasl_super_users else credentials


def authenticate(
    credentials: Credentials, scheme: str | None, auth: bytes | None, peer_host: str, rules: AuthRules
) -> Credentials | None:
    """Returns the credentials after an auth packet, or None if the caller must reply AUTH_FAILED and disconnect.

    Digest authentication fails if the connection's ids would exceed IDS_LENGTH_MAX. ZooKeeper has no such limit.
    """
    if scheme == "digest" and rules.is_digest_enabled:
        if auth is None:
            return None
        digest = digest_id(auth.decode("utf-8", "replace"), rules.digest_algorithm)
        if rules.super_digest and digest == rules.super_digest:
            credentials = credentials.with_id("super", "")
        credentials = credentials.with_id("digest", digest)
        return credentials if sum([len(id) for _, id in credentials.added]) <= IDS_LENGTH_MAX else None
    if scheme == "ip":
        return credentials.with_id("ip", peer_host)
    if scheme == "x509" and "x509" in [id_scheme for id_scheme, _ in credentials.ids]:
        return credentials
    if scheme == "ensemble" and rules.ensemble_names is not None:
        return credentials
    return None


def is_of_other_ensemble(scheme: str | None, auth: bytes | None, rules: AuthRules) -> bool:
    """Returns True if an auth packet of the scheme `ensemble` names an ensemble other than this server's.

    The caller then closes the connection without a reply, so that the client tries its next server.
    Source: ZooKeeper EnsembleAuthenticationProvider.
    """
    names = rules.ensemble_names
    if scheme != "ensemble" or not names or not auth:
        return False
    return auth.decode("utf-8", "replace") not in names


def meets_enforced_schemes(credentials: Credentials, rules: AuthRules) -> bool:
    """Returns True if the client has an identity in one of the required auth schemes, or if no scheme is required.

    Source: ZooKeeper AuthenticationHelper.
    """
    schemes = rules.enforced_schemes
    return not schemes or not schemes.isdisjoint([scheme for scheme, _ in credentials.ids])


def digest_id(user_and_password: str, algorithm: str = DIGEST_ALGORITHM_DEFAULT) -> str:
    """Returns the digest id `user:base64(hash(user:password))`. The user is the text before the first colon.

    Source: ZooKeeper DigestAuthenticationProvider.generateDigest.
    """
    user = user_and_password.split(":", 1)[0]
    digest = new_hash(DIGEST_ALGORITHMS[algorithm], user_and_password.encode()).digest()
    return f"{user}:{b64encode(digest).decode('ascii')}"


def client_infos(credentials: Credentials) -> list[tuple[str, str]]:
    """Returns the (scheme, user) pairs of a whoAmI reply.

    A digest id is listed without its password hash. For the scheme `super`, the user is an empty string.
    """
    infos: list[tuple[str, str]] = []
    for scheme, identity in credentials.ids:
        if scheme == "digest":
            infos.append((scheme, identity.split(":", 1)[0]))
        elif scheme == "super":
            infos.append((scheme, ""))
        else:
            infos.append((scheme, identity))
    return infos

"""The server side of SASL DIGEST-MD5: sends a challenge and verifies the client's response.

It implements only what ZooKeeper uses: initial authentication with the quality of protection `auth`. Where the RFC
allows a choice, it follows Java's server. No maintained Python library has a server for this mechanism.

Source: RFC 2831; the JDK's DigestMD5Server; ZooKeeper SaslServerCallbackHandler.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum
from hashlib import md5
from hmac import compare_digest
from typing import Final, final

__all__ = ["REALM", "SERVICE", "TOKEN_BYTES_MAX", "DigestMd5Exchange", "Verdict"]

SERVICE: Final = "zookeeper"
REALM: Final = "zk-sasl-md5"
"""The DIGEST-MD5 realm. ZooKeeper's clients also send this string as the server name in `digest-uri`."""

TOKEN_BYTES_MAX: Final = 4096
"""The maximum size of a SASL message from a client (RFC 2831)."""

_SEPARATORS: Final = re.compile(rb"[,\s]*")
_DIRECTIVE: Final = re.compile(rb'([^=,\s"]+)\s*=\s*(?:"((?:[^"\\]++|\\.)*+)"|([^",\s]+))(?=[,\s]|\Z)', re.DOTALL)
_NEEDED: Final = ("username", "realm", "nonce", "cnonce", "digest-uri", "response")
_KNOWN: Final = frozenset((*_NEEDED, "qop", "charset", "authzid"))


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of processing one SASL message from a client.

    - `token`: the SASL message to send back, or None if authentication failed
    - `user`: the user's name once authentication has succeeded, and None until then
    - `reason`: why authentication failed
    """

    token: bytes | None
    user: str | None = None
    reason: str = ""


class _Step(Enum):
    """The state of a DIGEST-MD5 exchange. The state never goes back, so a nonce is valid for only one response."""

    BEGINNING = "beginning"
    CHALLENGED = "challenged"
    OVER = "over"


@final
class DigestMd5Exchange:
    """One connection's DIGEST-MD5 exchange.

    `passwords` maps users to passwords. `nonce` must be fresh and contain no character that needs escaping.
    """

    def __init__(self, passwords: Mapping[str, str], nonce: str, service: str = SERVICE, realm: str = REALM) -> None:
        self._passwords: Final = passwords
        self._nonce: Final = nonce.encode()
        self._uri: Final = f"{service}/{realm}"
        self._realm: Final = realm
        self._step = _Step.BEGINNING

    def receive(self, token: bytes) -> Verdict:
        """Processes the client's next SASL message. As in Java 17, the content of the first message is ignored."""
        if len(token) > TOKEN_BYTES_MAX:
            return Verdict(None, reason=f"a token of {len(token)} bytes, expected at most {TOKEN_BYTES_MAX}")
        if self._step is _Step.BEGINNING:
            self._step = _Step.CHALLENGED
            return Verdict(
                b'realm="%s",nonce="%s",charset=utf-8,algorithm=md5-sess' % (self._realm.encode(), self._nonce)
            )
        if self._step is _Step.OVER:
            return Verdict(None, reason="the exchange has ended; reconnect to authenticate again")
        self._step = _Step.OVER
        directives = _read_directives(token)
        return Verdict(None, reason=directives) if isinstance(directives, str) else self._verify(directives)

    def _verify(self, directives: Mapping[str, bytes]) -> Verdict:
        for name in _NEEDED:
            if name not in directives:
                return Verdict(None, reason=f"no {name} in the client's response")
        for name, wanted in (("realm", self._realm.encode()), ("nonce", self._nonce), ("qop", b"auth")):
            if directives.get(name, wanted) != wanted:
                return Verdict(None, reason=f"the {name} differs from the server's")
        if directives.get("charset", b"utf-8") != b"utf-8":
            return Verdict(None, reason="the charset is not utf-8")
        if directives["digest-uri"].lower() != self._uri.lower().encode():
            return Verdict(None, reason=f"the digest-uri is not {self._uri}")
        user = directives["username"].decode("utf-8", "replace")
        password = self._passwords.get(user)
        # Hash for an unknown user too, so that timing does not reveal which users exist.
        words = b":".join([_octets(text) for text in (user, self._realm, password or "")])
        secret = md5(words, usedforsecurity=False).digest()
        is_right = compare_digest(self._proof(secret, directives, b"AUTHENTICATE"), directives["response"])
        if password is None or not is_right:
            return Verdict(None, reason="unknown user or wrong password")
        return Verdict(b"rspauth=" + self._proof(secret, directives, b""), user)

    def _proof(self, secret: bytes, directives: Mapping[str, bytes], method: bytes) -> bytes:
        """Computes the digest that RFC 2831 calls `response-value`, always with a nonce count of 1."""
        cnonce = directives["cnonce"]
        first = [secret, self._nonce, cnonce]
        if "authzid" in directives:
            first.append(directives["authzid"])
        session_key = _hex(b":".join(first))
        request = _hex(method + b":" + directives["digest-uri"])
        return _hex(b":".join((session_key, self._nonce, b"00000001", cnonce, b"auth", request)))


def _octets(text: str) -> bytes:
    """Encodes text as Latin-1 if possible, and as UTF-8 otherwise (RFC 2831, 2.1.2.1)."""
    try:
        return text.encode("latin-1")
    except UnicodeEncodeError:
        return text.encode()


def _hex(text: bytes) -> bytes:
    return md5(text, usedforsecurity=False).hexdigest().encode()


def _read_directives(token: bytes) -> dict[str, bytes] | str:
    """Parses a client's SASL message into its known `name=value` directives, with names in lower case.

    Returns an error text instead if the message is malformed.
    """
    directives: dict[str, bytes] = {}
    offset = _end_of(_SEPARATORS, token, 0)
    while offset < len(token):
        match = _DIRECTIVE.match(token, offset)
        if match is None:
            return f"no directive at byte {offset} of the client's response"
        name = match[1].decode("latin-1").lower()
        if name in _KNOWN:
            if name in directives:
                return f"{name} appears twice in the client's response"
            directives[name] = match[3] if match[2] is None else re.sub(rb"\\(.)", rb"\1", match[2], flags=re.DOTALL)
        offset = _end_of(_SEPARATORS, token, match.end())
    return directives


def _end_of(pattern: re.Pattern[bytes], text: bytes, offset: int) -> int:
    match = pattern.match(text, offset)
    return offset if match is None else match.end()

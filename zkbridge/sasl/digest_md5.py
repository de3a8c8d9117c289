"""The server's side of DIGEST-MD5, for one connection: a challenge, then the verdict on the client's answer.

Only what ZooKeeper uses of it: first authentication, quality of protection `auth`. Java's server is the model where the
RFC leaves room. Source: RFC 2831; the JDK's DigestMD5Server; ZooKeeper SaslServerCallbackHandler.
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
"""ZooKeeper's clients take it for the server's name as well, wherever the server is."""

TOKEN_BYTES_MAX: Final = 4096
"""The RFC allows a client's token no more."""

_SEPARATORS: Final = re.compile(rb"[,\s]*")
_DIRECTIVE: Final = re.compile(rb'([^=,\s"]+)\s*=\s*(?:"((?:[^"\\]++|\\.)*+)"|([^",\s]+))(?=[,\s]|\Z)', re.DOTALL)
_NEEDED: Final = ("username", "realm", "nonce", "cnonce", "digest-uri", "response")
_KNOWN: Final = frozenset((*_NEEDED, "qop", "charset", "authzid"))


@dataclass(frozen=True, slots=True)
class Verdict:
    """What becomes of a client's token. `token`: the answer; None if the client is refused, for `reason`.

    `user`: who has proven to be it with this token; None while nobody has.
    """

    token: bytes | None
    user: str | None = None
    reason: str = ""


class _Step(Enum):
    """Each leads to the next; nothing leads back, so a nonce is good for one answer."""

    BEGINNING = "beginning"
    CHALLENGED = "challenged"
    OVER = "over"


@final
class DigestMd5Exchange:
    """`nonce`: never used before, of letters that need no quoting. `passwords`: by user."""

    def __init__(self, passwords: Mapping[str, str], nonce: str, service: str = SERVICE, realm: str = REALM) -> None:
        self._passwords: Final = passwords
        self._nonce: Final = nonce.encode()
        self._uri: Final = f"{service}/{realm}"
        self._realm: Final = realm
        self._step = _Step.BEGINNING

    def receive(self, token: bytes) -> Verdict:
        """The client's next token. A first one that is not empty is passed over, as by Java 17."""
        if len(token) > TOKEN_BYTES_MAX:
            return Verdict(None, reason=f"a token of {len(token)} bytes, expected at most {TOKEN_BYTES_MAX}")
        if self._step is _Step.BEGINNING:
            self._step = _Step.CHALLENGED
            return Verdict(
                b'realm="%s",nonce="%s",charset=utf-8,algorithm=md5-sess' % (self._realm.encode(), self._nonce)
            )
        if self._step is _Step.OVER:
            return Verdict(None, reason="a token after the last one; who authenticates anew needs a new connection")
        self._step = _Step.OVER
        directives = _read_directives(token)
        return Verdict(None, reason=directives) if isinstance(directives, str) else self._judge(directives)

    def _judge(self, directives: Mapping[str, bytes]) -> Verdict:
        for name in _NEEDED:
            if name not in directives:
                return Verdict(None, reason=f"no {name} in the client's answer")
        for name, wanted in (("realm", self._realm.encode()), ("nonce", self._nonce), ("qop", b"auth")):
            if directives.get(name, wanted) != wanted:
                return Verdict(None, reason=f"another {name} than the server's")
        if directives.get("charset", b"utf-8") != b"utf-8":
            return Verdict(None, reason="another charset than utf-8")
        if directives["digest-uri"].lower() != self._uri.lower().encode():
            return Verdict(None, reason=f"another digest-uri than {self._uri}")
        user = directives["username"].decode("utf-8", "replace")
        password = self._passwords.get(user)
        # An unknown user costs as much time as a known one.
        words = b":".join([_octets(text) for text in (user, self._realm, password or "")])
        secret = md5(words, usedforsecurity=False).digest()
        is_right = compare_digest(self._proof(secret, directives, b"AUTHENTICATE"), directives["response"])
        if password is None or not is_right:
            return Verdict(None, reason="unknown user or wrong password")
        return Verdict(b"rspauth=" + self._proof(secret, directives, b""), user)

    def _proof(self, secret: bytes, directives: Mapping[str, bytes], method: bytes) -> bytes:
        """`response-value`, with the nonce count of a first authentication, whatever the client says of it."""
        cnonce = directives["cnonce"]
        first = [secret, self._nonce, cnonce]
        if "authzid" in directives:
            first.append(directives["authzid"])
        session_key = _hex(b":".join(first))
        request = _hex(method + b":" + directives["digest-uri"])
        return _hex(b":".join((session_key, self._nonce, b"00000001", cnonce, b"auth", request)))


def _octets(text: str) -> bytes:
    """Latin-1 where that has all the letters, else UTF-8."""
    try:
        return text.encode("latin-1")
    except UnicodeEncodeError:
        return text.encode()


def _hex(text: bytes) -> bytes:
    return md5(text, usedforsecurity=False).hexdigest().encode()


def _read_directives(token: bytes) -> dict[str, bytes] | str:
    """By their names in lower case, or what is wrong with them. Unknown ones are passed over."""
    directives: dict[str, bytes] = {}
    place = _end_of(_SEPARATORS, token, 0)
    while place < len(token):
        match = _DIRECTIVE.match(token, place)
        if match is None:
            return f"no directive at byte {place} of the client's answer"
        name = match[1].decode("latin-1").lower()
        if name in _KNOWN:
            if name in directives:
                return f"{name} comes twice in the client's answer"
            directives[name] = match[3] if match[2] is None else re.sub(rb"\\(.)", rb"\1", match[2], flags=re.DOTALL)
        place = _end_of(_SEPARATORS, token, match.end())
    return directives


def _end_of(pattern: re.Pattern[bytes], text: bytes, place: int) -> int:
    match = pattern.match(text, place)
    return place if match is None else match.end()

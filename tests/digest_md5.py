"""The client side of SASL DIGEST-MD5 for tests. It builds correct or deliberately wrong responses to a challenge."""

from __future__ import annotations

import re
from hashlib import md5

CNONCE = "OA6MHXh6VqTrRk"
_DIRECTIVE = re.compile(r'([a-z-]+)=(?:"([^"]*)"|([^",]*))')


def read_directives(text: bytes) -> dict[str, str]:
    """Parses the `name=value` and `name="value"` directives of a server's message."""
    return {name: quoted or plain for name, quoted, plain in _DIRECTIVE.findall(text.decode())}


def proofs(user: str, password: str, nonce: str, uri: str, realm: str, authzid: str | None = None) -> tuple[str, str]:
    """Returns the client's `response` value, and the `rspauth` value that the client expects from the server.

    Source: RFC 2831, 2.1.2.1 and 2.1.3.
    """
    words = [
        word.encode("latin-1" if max(word, default="") < "\u0100" else "utf-8") for word in (user, realm, password)
    ]
    key = md5(b":".join(words)).digest() + f":{nonce}:{CNONCE}".encode()
    if authzid is not None:
        key += f":{authzid}".encode()
    response_digest, rspauth_digest = (
        md5(f"{md5(key).hexdigest()}:{nonce}:00000001:{CNONCE}:auth:{md5(request.encode()).hexdigest()}".encode())
        for request in (f"AUTHENTICATE:{uri}", f":{uri}")
    )
    return response_digest.hexdigest(), rspauth_digest.hexdigest()


def answer(challenge: bytes, user: str, password: str, changes: dict[str, str | None] | None = None) -> bytes:
    """Returns the client's response to `challenge`. `changes` overrides directives, and a value of None omits one."""
    offered = read_directives(challenge)
    changes = changes or {}
    uri = changes.get("digest-uri") or "zookeeper/zk-sasl-md5"
    response_digest, _ = proofs(user, password, offered["nonce"], uri, offered["realm"], changes.get("authzid"))
    directives: dict[str, str | None] = {
        "charset": "utf-8",
        "username": user,
        "realm": offered["realm"],
        "nonce": offered["nonce"],
        "nc": "00000001",
        "cnonce": CNONCE,
        "digest-uri": uri,
        "maxbuf": "65536",
        "response": response_digest,
        "qop": "auth",
        **changes,
    }
    return ",".join(f'{name}="{value}"' for name, value in directives.items() if value is not None).encode()

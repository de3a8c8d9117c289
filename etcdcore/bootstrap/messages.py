"""What newcomers and members ask each other on the peer port: a POST of a JSON object, answered by another."""

import json
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from etcdcore.config.initial_cluster import SALT_BITS, InitialMember, KnownMember
from etcdcore.rpc.http import HttpRequest, HttpResponse
from etcdcore.transport.dialer import Dialer
from etcdcore.transport.pages import ANSWER_TIMEOUT_S, PeerRequestFailed, request_peer

IDENTITY_PATH: Final = "/roster/newcomer"
"""A newcomer tells its name, its nonce and its roster."""
BALLOT_PATH: Final = "/roster/ballot"
"""A newcomer votes on the founders."""
MEMBER_ID_PATH: Final = "/roster/place"
"""A running member tells a newcomer its member id."""
QUESTION_BYTES_MAX: Final = 1 << 20
MALFORMED: Final = (ValueError, LookupError, TypeError, OverflowError, RecursionError)
"""Reading another program's JSON raises these."""

Fields = Mapping[str, Any]  # Any: whatever another program says


class Refused(Exception):
    """A question got no answer, or a refusal. The text says why."""


async def ask(dialer: Dialer, url: str, path: str, question: Fields, timeout_s: float = ANSWER_TIMEOUT_S) -> Fields:
    """Raises Refused."""
    try:
        _, body = await request_peer(dialer, url, path, timeout_s, json.dumps(question).encode())
        fields = dict(json.loads(body))
    except (PeerRequestFailed, *MALFORMED) as error:
        raise Refused(f"{url}: {error}") from error
    if "refusal" in fields:
        raise Refused(f"{url}: {fields['refusal']}")
    return fields


async def answer(request: HttpRequest, decide: Callable[[Fields], Awaitable[Fields]]) -> HttpResponse:
    """Answers with what `decide` returns, or with the Refused that it raises."""
    body = bytearray()
    async for piece in request.body:
        body += piece
        if len(body) > QUESTION_BYTES_MAX:
            return HttpResponse(413)
    try:
        fields = await decide(json.loads(body))
    except Refused as refused:
        fields = {"refusal": str(refused)}
    except MALFORMED:
        return HttpResponse(400)
    return HttpResponse(200, {"Content-Type": "application/json"}, json.dumps(fields).encode())


def decode_initial_member(fields: Fields) -> InitialMember:
    """Reads what `asdict` has made. Raises one of MALFORMED."""
    salt = int(fields["salt"]) % (1 << SALT_BITS) if "salt" in fields else 0
    return InitialMember(str(fields["name"]), tuple(map(str, fields["peer_urls"])), bool(fields["is_learner"]), salt)


def decode_known_member(fields: Fields) -> KnownMember:
    """Reads what `asdict` has made, but for the client URLs. Raises one of MALFORMED."""
    initial = decode_initial_member(fields)
    return KnownMember(int(fields["member_id"]), initial.name, initial.peer_urls, (), initial.is_learner)

"""The HTTP requests by which members without data form or join a cluster.

Each request is a POST to a peer port. Both the request and the response are JSON objects.
"""

import json
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from etcdcore.config.initial_cluster import SALT_BITS, InitialMember, KnownMember
from etcdcore.rpc.http import HttpRequest, HttpResponse
from etcdcore.transport.dialer import Dialer
from etcdcore.transport.pages import ANSWER_TIMEOUT_S, PeerRequestFailed, request_peer

IDENTITY_PATH: Final = "/roster/newcomer"
"""The route on which a member without data identifies itself.

The response has the member's name, a random id of its process, its cluster token and its configured member list.
"""
BALLOT_PATH: Final = "/roster/ballot"
"""The route on which a member without data votes on the member list of a new cluster."""
MEMBER_ID_PATH: Final = "/roster/place"
"""The route on which a running member assigns an id to a joining member."""
QUESTION_BYTES_MAX: Final = 1 << 20
MALFORMED: Final = (ValueError, LookupError, TypeError, OverflowError, RecursionError)
"""The exceptions that reading malformed JSON from another program can raise."""

Fields = Mapping[str, Any]  # Any: the JSON comes from another program.


class Refused(Exception):
    """A bootstrap request failed or was refused. The text gives the cause."""


async def ask(dialer: Dialer, url: str, path: str, question: Fields, timeout_s: float = ANSWER_TIMEOUT_S) -> Fields:
    """Posts a JSON object to a peer and returns the object in its response. Raises Refused."""
    try:
        _, body = await request_peer(dialer, url, path, timeout_s, json.dumps(question).encode())
        fields = dict(json.loads(body))
    except (PeerRequestFailed, *MALFORMED) as error:
        raise Refused(f"{url}: {error}") from error
    if "refusal" in fields:
        raise Refused(f"{url}: {fields['refusal']}")
    return fields


async def answer(request: HttpRequest, decide: Callable[[Fields], Awaitable[Fields]]) -> HttpResponse:
    """Serves one HTTP request by passing its JSON body to the handler `decide`.

    The handler's result is sent back as JSON. If the handler raises Refused, the response carries the error's text.
    """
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
    """Decodes an `InitialMember` from parsed JSON. Bad input raises an exception listed in MALFORMED."""
    salt = int(fields["salt"]) % (1 << SALT_BITS) if "salt" in fields else 0
    return InitialMember(str(fields["name"]), tuple(map(str, fields["peer_urls"])), bool(fields["is_learner"]), salt)


def decode_known_member(fields: Fields) -> KnownMember:
    """Decodes a `KnownMember` from parsed JSON, and leaves its client URLs empty.

    Bad input raises one of the exceptions in MALFORMED.
    """
    initial = decode_initial_member(fields)
    return KnownMember(int(fields["member_id"]), initial.name, initial.peer_urls, (), initial.is_learner)

"""Drains the client connections at shutdown, so that every write which reaches the store is answered.

1. The server accepts no further request, and has `FINISH_S` to answer the accepted requests.
2. The server submits no further write to the store, and awaits the writes in flight. A write that was not submitted has
   no effect.
3. The server half-closes the busy connections, and gives their clients `LINGER_S` to read the last replies. Closing a
   socket on which requests still arrive would cause a TCP reset.
"""

import asyncio
from collections.abc import Callable
from typing import Final

import structlog

from zkbridge.commit.committer import Committer
from zkbridge.server.connection.connection import LINGER_S, Connection
from zkbridge.server.connection.registry import OpenConnections
from zkbridge.server.feed import RevisionFeed
from zkbridge.server.frontend.dispatcher import Dispatcher

_log = structlog.get_logger()

FINISH_S: Final = 1.0
POLL_S: Final = 0.01


async def drain(
    connections: OpenConnections, dispatcher: Dispatcher, committer: Committer, feed: RevisionFeed, timeout_s: float
) -> None:
    """Stops accepting requests, waits up to `timeout_s` for the writes in flight, and sends the last replies.

    The caller closes the ports before this call, and closes the remaining connections afterwards.
    """
    dispatcher.stop_receiving()
    busy = [client for client in connections.clients if _is_busy(client)]
    try:
        async with asyncio.timeout(timeout_s):
            await _wait(lambda: not any(client.pipeline.entries for client in busy), FINISH_S)
            dispatcher.stop_submitting()
            await feed.wait_decided()
    except TimeoutError:
        _log.warning("writes_left_undecided", count=committer.in_flight_count)
        feed.mark_shutting_down()
        return
    feed.mark_shutting_down()
    for client in busy:
        client.half_close()
    await _wait(lambda: not any(client in connections.clients for client in busy), LINGER_S)


def _is_busy(client: Connection) -> bool:
    return bool(client.pipeline.entries) or not client.is_reading


async def _wait(condition: Callable[[], bool], timeout_s: float) -> None:
    """Returns when the condition holds or the timeout has passed."""
    loop = asyncio.get_running_loop()
    deadline_s = loop.time() + timeout_s
    while not condition() and loop.time() < deadline_s:  # noqa: ASYNC110  # the hot path sets no event for the shutdown
        await asyncio.sleep(POLL_S)

"""Drives one watch stream of a script, records what each watcher receives, and checks etcd's watch guarantees.

A server may group events into responses as it likes, so the comparison uses each watcher's sequence of events. These
guarantees are checked here, and a violation is added to the record: the created response comes first, events are
ordered, revisions are not split, the header is not behind the events, and progress never overtakes an event.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from typing import Any

import grpc

from etcdcore.pb import rpc_pb2 as rpc

WATCH = "/etcdserverpb.Watch/Watch"
ANSWER_TIMEOUT_S = 60.0
PROGRESS_RETRY_S = 0.1
NO_WATCHER = -1
SENTINEL_KEY = b"~sentinel"
"""A key that is written only to learn that all earlier events have arrived. Its own events are not compared."""


class WatchLog:
    """The responses that the watchers of one stream have received since the last `take`."""

    def __init__(self) -> None:
        self.entries: dict[int, list[str]] = {}
        self.live: set[int] = set()
        self.overtaken: set[int] = set()
        self.created_count = 0
        self.refused_count = 0
        self.progress_revision = 0
        self._last_revision: dict[int, int] = {}
        self._last_was_fragment: dict[int, bool] = {}
        self._promised: dict[int, int] = {}

    def take(self) -> str:
        """Returns the entries as text, grouped by watcher, and clears them."""
        lines = [
            f"watcher {watch_id}: {entry}" for watch_id in sorted(self.entries) for entry in self.entries[watch_id]
        ]
        self.entries = {}
        return "\n".join(lines)

    def revision_seen(self, watch_id: int) -> int:
        """Returns the revision of a watcher's last event, or 0 if it had none."""
        return self._last_revision.get(watch_id, 0)

    def add(self, response: rpc.WatchResponse) -> None:
        """Checks and records one response."""
        watch_id, revision = response.watch_id, response.header.revision
        if response.created:
            self._add_created(response)
        elif response.canceled:
            if watch_id not in self.live:
                # This confirms the cancellation of a watcher that a compaction had ended. See `release_compacted`.
                return
            self.live.discard(watch_id)
            if response.compact_revision:
                self.overtaken.add(watch_id)
            details = f"compacted at {response.compact_revision}, reason {response.cancel_reason!r}, header {revision}"
            self._note(watch_id, f"canceled, {details}")
        elif response.events:
            self._add_events(response)
        elif watch_id == NO_WATCHER:
            self.progress_revision = max(self.progress_revision, revision)
            for watcher in self.live:
                self._promised[watcher] = max(self._promised[watcher], revision)
        else:
            self._note(watch_id, f"neither events nor anything else: {response}")

    def _note(self, watch_id: int, text: str) -> None:
        self.entries.setdefault(watch_id, []).append(text)

    def _add_created(self, response: rpc.WatchResponse) -> None:
        watch_id = response.watch_id
        self.created_count += 1
        # A refusal is one response with both `created` and `canceled` set, and has no watch id.
        more = f", canceled, reason {response.cancel_reason!r}" if response.canceled else ""
        more += f", compacted at {response.compact_revision}" if response.compact_revision else ""
        more += f", with {len(response.events)} events" if response.events else ""
        self._note(watch_id, f"created, header {response.header.revision}{more}")
        self.refused_count += response.canceled
        if not response.canceled:
            # Earlier progress does not cover the new watcher.
            self.progress_revision = 0
            self.live.add(watch_id)
            self._last_revision[watch_id] = 0
            self._last_was_fragment[watch_id] = False
            self._promised[watch_id] = 0

    def _add_events(self, response: rpc.WatchResponse) -> None:
        watch_id = response.watch_id
        if watch_id not in self.live:
            self._note(watch_id, "events of a watcher that is not there")
            return
        last = self._last_revision[watch_id]
        first = response.events[0].kv.mod_revision
        if first < last or (first == last and not self._last_was_fragment[watch_id]):
            self._note(watch_id, f"revision {first} after {last}, which no fragment had announced")
        for event in response.events:
            if event.kv.mod_revision < last:
                self._note(watch_id, f"revision {event.kv.mod_revision} after {last}")
            last = event.kv.mod_revision
            if last <= self._promised[watch_id]:
                self._note(watch_id, f"revision {last} after progress {self._promised[watch_id]}")
            if event.kv.key != SENTINEL_KEY:
                self._note(watch_id, _describe_event(event))
        if response.header.revision < last:
            self._note(watch_id, f"header {response.header.revision} behind revision {last}")
        self._last_revision[watch_id] = last
        self._last_was_fragment[watch_id] = response.fragment


def _describe_event(event: Any) -> str:
    kinds = ("put", "delete")
    pairs = [_describe_pair(pair) for pair in (event.kv, event.prev_kv if event.HasField("prev_kv") else None)]
    return f"{kinds[event.type]} {pairs[0]} before {pairs[1]}"


def _describe_pair(pair: Any) -> str:
    if pair is None:
        return "nothing"
    revisions = f"{pair.create_revision}/{pair.mod_revision}/{pair.version}"
    value = pair.value if len(pair.value) < 100 else b"%d bytes, %d" % (len(pair.value), hash(pair.value))
    return f"{pair.key!r} {revisions} {value!r} lease {pair.lease}"


class WatchStream:
    """An open Watch stream to one server."""

    def __init__(self, channel: Any, group: asyncio.TaskGroup) -> None:
        # grpcio has no types.
        self.log = WatchLog()
        self._call = channel.stream_stream(WATCH)()
        self._changed = asyncio.Event()
        self.ended = ""
        self._reader = group.create_task(self._read(), name="watch stream")

    async def _read(self) -> None:
        try:
            async for message in self._call:
                self.log.add(rpc.WatchResponse.FromString(message))
                self._changed.set()
            self.ended = "ended without an error"
        except grpc.aio.AioRpcError as error:
            self.ended = f"ended with {error.code().name} {error.details()!r}"
        except asyncio.CancelledError:
            self.ended = "closed by its client"
        finally:
            self.ended = self.ended or "failed"
            self._changed.set()

    async def wait(self, condition: Callable[[], bool], timeout_s: float = ANSWER_TIMEOUT_S) -> bool:
        """Returns True once the condition holds, or False on a timeout or at the end of the stream."""
        try:
            async with asyncio.timeout(timeout_s):
                while not condition():
                    if self.ended:
                        return False
                    self._changed.clear()
                    await self._changed.wait()
        except TimeoutError:
            return False
        return True

    async def send(self, request: rpc.WatchRequest) -> None:
        """Sends a request. If the server has ended the stream, the request is dropped and `ended` has the reason."""
        with contextlib.suppress(grpc.aio.AioRpcError, asyncio.InvalidStateError):
            await self._call.write(request.SerializeToString())

    async def create(self, request: rpc.WatchCreateRequest) -> bool:
        """Creates a watcher. Returns True if the server responded."""
        before = self.log.created_count
        await self.send(rpc.WatchRequest(create_request=request))
        return await self.wait(lambda: self.log.created_count > before)

    async def release_compacted(self) -> bool:
        """Waits until the server cancels the newest watcher, which starts below the compacted revision.

        Returns True if the server cancelled the watcher.

        etcd keeps an entry for such a watcher, which reserves its id and blocks progress responses. So this method also
        sends a cancel request. etcd confirms the request. etcdcore has already dropped the watcher, and ignores the
        request.
        """
        canceled = await self.wait(lambda: bool(self.log.overtaken))
        for watch_id in self.log.overtaken:
            await self.send(rpc.WatchRequest(cancel_request=rpc.WatchCancelRequest(watch_id=watch_id)))
        self.log.overtaken.clear()
        return canceled

    async def cancel(self, watch_id: int) -> bool:
        """Cancels a watcher. Returns True if the server confirmed it, or if the watcher did not exist."""
        live = watch_id in self.log.live
        await self.send(rpc.WatchRequest(cancel_request=rpc.WatchCancelRequest(watch_id=watch_id)))
        return not live or await self.wait(lambda: watch_id not in self.log.live)

    async def settle(self, revision: int) -> bool:
        """Returns True once the server reports progress up to `revision` for all watchers, or False on a timeout.

        A server ignores a progress request while a watcher is behind, so the request is repeated.
        """
        for _ in range(int(ANSWER_TIMEOUT_S / PROGRESS_RETRY_S)):
            if not self.log.live:
                return True
            await self.send(rpc.WatchRequest(progress_request=rpc.WatchProgressRequest()))
            if await self.wait(lambda: self.log.progress_revision >= revision or not self.log.live, PROGRESS_RETRY_S):
                return True
            if self.ended:
                break
        return False

    async def close(self) -> None:
        """Cancels the call."""
        self._call.cancel()
        await self._reader

"""The Raft simulator's network. It loses, delays, duplicates and reorders messages, and can be partitioned."""

import heapq
from random import Random

from etcdcore.raft.encoding import decode_message, encode_message
from etcdcore.raft.messages import Message
from etcdcore.types import MemberId


class Network:
    """Carries messages in encoded form, so that members share no objects. `blocked` holds (sender, target) pairs."""

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._queue: list[tuple[int, int, bytes]] = []
        self._sequence = 0
        self.loss = 0.0
        self.duplication = 0.0
        self.delay_max = 1
        self.blocked: set[tuple[MemberId, MemberId]] = set()

    def send(self, now: int, message: Message) -> bool:
        """Queues the message for delivery. Returns False if it is lost."""
        if (message.sender, message.target) in self.blocked or self._rng.random() < self.loss:
            return False
        copies = 2 if self._rng.random() < self.duplication else 1
        for _ in range(copies):
            delay = self._rng.randint(1, self.delay_max)
            if self.delay_max > 1 and self._rng.random() < 0.02:
                delay *= 20
            self._sequence += 1
            heapq.heappush(self._queue, (now + delay, self._sequence, encode_message(message)))
        return True

    def take(self, now: int) -> list[Message]:
        """Removes and returns the messages that arrive by step `now`."""
        arrived = []
        while self._queue and self._queue[0][0] <= now:
            message = decode_message(heapq.heappop(self._queue)[2])
            if (message.sender, message.target) not in self.blocked:
                arrived.append(message)
        return arrived

    def isolate(self, group: set[MemberId], others: set[MemberId]) -> None:
        """Blocks the links between the two groups in both directions."""
        for one in group:
            for other in others - group:
                self.blocked.add((one, other))
                self.blocked.add((other, one))

    def heal(self) -> None:
        self.blocked.clear()
        self.loss = 0.0
        self.duplication = 0.0
        self.delay_max = 1

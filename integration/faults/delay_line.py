"""Delays every frame between two taps. It replaces netem, which many kernels lack.

    server's link -- bridge "slow" -- tap "near" == this process == tap "far" -- bridge "hub"

It is a separate process, so that the clients' event loop forwards no frames. Start it in the namespace of the network
bridges as `delay_line.py DELAY_MS JITTER_MS`. It prints a line when its taps exist, and runs until it is killed.
"""

from __future__ import annotations

import fcntl
import os
import random
import select
import struct
import sys
import time
from collections import deque
from typing import Final

TAPS: Final = ("near", "far")
WAITING_MAX: Final = 20_000
"""The most frames queued in one direction. Further frames are dropped, as by a router."""
FRAME_BYTES_MAX: Final = 1 << 16
_TUNSETIFF: Final = 0x400454CA
_TAP_WITHOUT_HEADER: Final = 0x0002 | 0x1000


def open_tap(name: str) -> int:
    """Creates a TAP network device and returns its file descriptor. Closing the descriptor removes the device."""
    descriptor = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(descriptor, _TUNSETIFF, struct.pack("16sH22x", name.encode(), _TAP_WITHOUT_HEADER))
    return descriptor


def forward(delay_s: float, jitter_s: float) -> None:
    """Forwards frames in both directions with a delay, and keeps their order."""
    near, far = (open_tap(name) for name in TAPS)
    print("ready", flush=True)
    waiting: dict[int, deque[tuple[float, bytes]]] = {near: deque(), far: deque()}
    while True:
        now_s = time.monotonic()
        for target, frames in waiting.items():
            while frames and frames[0][0] <= now_s:
                try:
                    os.write(target, frames.popleft()[1])
                except OSError:
                    continue  # The link is down, so the frame is lost.
        due_s = min((frames[0][0] for frames in waiting.values() if frames), default=now_s + 1)
        readable, _, _ = select.select([near, far], [], [], max(due_s - time.monotonic(), 0))
        for source in readable:
            frames = waiting[far if source == near else near]
            frame = os.read(source, FRAME_BYTES_MAX)
            if len(frames) < WAITING_MAX:
                latest_s = frames[-1][0] if frames else 0.0
                frames.append((max(latest_s, time.monotonic() + delay_s + random.uniform(0, jitter_s)), frame))


if __name__ == "__main__":
    forward(int(sys.argv[1]) / 1000, int(sys.argv[2]) / 1000)

"""A log that can't be written never stops its server."""

import errno
import io

import pytest

from etcdcore.logs.output import LogOutput


class SmallDisk(io.StringIO):
    """Has room or not, as the test says."""

    error: int = 0

    def write(self, text: str, /) -> int:
        if self.error:
            super().write(text[:3])
            raise OSError(self.error, "injected")
        return super().write(text)


def test_lines_without_room_are_lost_and_the_next_one_is_whole() -> None:
    disk = SmallDisk()
    output = LogOutput(disk)
    output.write("first\n")
    disk.error = errno.ENOSPC
    output.write("second\n")
    output.write("third\n")
    disk.error = 0
    output.write("fourth\n")
    output.write("fifth\n")
    assert disk.getvalue().splitlines()[0] == "first"
    assert disk.getvalue().splitlines()[-2:] == ["fourth", "fifth"]


def test_a_real_device_without_room_raises_nothing() -> None:
    file = open("/dev/full", "w", buffering=1, encoding="utf-8")  # noqa: SIM115  # its end raises, and is asked for that
    output = LogOutput(file)
    for _ in range(10_000):
        output.write("a line that finds no room\n")
        output.flush()
    with pytest.raises(OSError, match="No space left"):
        file.close()


def test_a_reader_that_is_gone_is_told() -> None:
    disk = SmallDisk()
    disk.error = errno.EPIPE
    with pytest.raises(BrokenPipeError):
        LogOutput(disk).write("x\n")

"""Tests that a server keeps running when its log file cannot be written."""

import errno
import io

import pytest

from etcdcore.logs.output import LogOutput


class SmallDisk(io.StringIO):
    """A fake file whose disk the test can make full."""

    error: int = 0

    def write(self, text: str, /) -> int:
        if self.error:
            super().write(text[:3])
            raise OSError(self.error, "injected")
        return super().write(text)


def test_lines_are_dropped_on_a_full_disk_and_the_next_one_is_intact() -> None:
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


def test_a_real_full_device_raises_nothing() -> None:
    file = open("/dev/full", "w", buffering=1, encoding="utf-8")  # noqa: SIM115  # The test expects close to raise.
    output = LogOutput(file)
    for _ in range(10_000):
        output.write("a line that does not fit\n")
        output.flush()
    with pytest.raises(OSError, match="No space left"):
        file.close()


def test_a_closed_pipe_raises() -> None:
    disk = SmallDisk()
    disk.error = errno.EPIPE
    with pytest.raises(BrokenPipeError):
        LogOutput(disk).write("x\n")

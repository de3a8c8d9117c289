"""Fixtures: an echo server process on each gRPC transport, and a channel to it."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest

from integration.etcd.http2.echo_process import EchoProcess


@pytest.fixture(scope="module", params=["ours", "grpcio"])
def echo(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[EchoProcess]:
    """An echo server that a module's tests share. The tests run on our gRPC server and on grpcio's."""
    with EchoProcess(request.param, tmp_path_factory.mktemp("echo")) as started:
        yield started


@pytest.fixture
def channel(echo: EchoProcess) -> Iterator[grpc.Channel]:
    """This test's own connection to the echo server."""
    options = [("grpc.use_local_subchannel_pool", 1), ("grpc.max_receive_message_length", -1)]
    with grpc.insecure_channel(f"127.0.0.1:{echo.port}", options=options) as opened:
        yield opened


@pytest.fixture
def log_dir(tmp_path: Path) -> Path:
    """The folder for the logs of servers that a test starts itself."""
    return tmp_path

"""Fixtures of the compose tests: one Docker engine for each process, and our images."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from integration.compose.harness.engine import Engine, running_engine
from integration.compose.harness.images import PRODUCT, provide
from integration.compose.harness.next_release import next_release
from integration.compose.harness.project import sweep

# The first test of a file waits for its images, which may have to be built.
TIMEOUT_S = 1800


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Gives the tests of this folder a longer timeout."""
    for item in items:
        if Path(__file__).parent in item.path.parents:
            item.add_marker(pytest.mark.timeout(TIMEOUT_S))


@pytest.fixture(scope="session")
def engine() -> Iterator[Engine]:
    """A running engine, cleaned of the leftovers of killed test runs."""
    with running_engine() as engine:
        sweep(engine)
        yield engine


@pytest.fixture(scope="session")
def product(engine: Engine) -> str:
    """The name of the zkbridge image, built from the source tree."""
    return provide(engine, PRODUCT)


@pytest.fixture(scope="session")
def next_product(engine: Engine, product: str) -> Iterator[str]:
    """The name of an image with the same build and a higher version number, for upgrade tests."""
    with next_release(engine, product) as image:
        yield image

"""What all tests share.

Hypothesis judges by results only, since shared cores make single examples slow at times. How the log is configured is
global to a process, so each test leaves it as it was.
"""

from __future__ import annotations

import gc
import os
from collections.abc import Iterator

import pytest
import structlog
from hypothesis import HealthCheck, settings

from tests.scale import scaled

settings.register_profile(
    "shared-cores", max_examples=scaled(100), deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.register_profile("search", parent=settings.get_profile("shared-cores"), max_examples=5000)
settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE", "shared-cores"))


def pytest_collection_finish() -> None:
    """A garbage collection over all modules and tests stops this process for 0.2 s, and longer on busy cores."""
    gc.collect()
    gc.freeze()


@pytest.fixture(autouse=True)
def _own_log_configuration() -> Iterator[None]:
    """A test that reads log lines would miss them if an earlier one had turned them off or sent them elsewhere."""
    before = structlog.get_config()
    yield
    structlog.configure(**before)

"""Configuration and fixtures for all tests.

Hypothesis runs without deadlines, because a single example can be slow on a busy machine.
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
    """Excludes the imported modules and collected tests from garbage collection.

    A full collection over them pauses this process for 0.2 s, and longer on a busy machine.
    """
    gc.collect()
    gc.freeze()


@pytest.fixture(autouse=True)
def _own_log_configuration() -> Iterator[None]:
    """Restores the process-wide log configuration after each test, so that later tests can capture log lines."""
    before = structlog.get_config()
    yield
    structlog.configure(**before)

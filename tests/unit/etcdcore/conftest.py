"""Fixtures for the tests of etcdcore."""

from itertools import count

import pytest

from etcdcore import slicing


@pytest.fixture
def one_step_per_slice(monkeypatch):
    """Makes long work yield to the event loop after every step, so that a test can count iterations instead of time."""
    readings = count()
    monkeypatch.setattr(slicing, "monotonic", lambda: next(readings) * slicing.SLICE_S * 1.01)

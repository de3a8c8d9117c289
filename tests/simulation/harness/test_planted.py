"""Tests that a deliberately injected bug counts as caught only if the bug itself makes the run fail."""

from contextlib import nullcontext
from functools import partial

import pytest

from tests.simulation.harness.planted import StalePatch, is_caught, plant


class Product:
    def double(self, number):
        return 2 * number


def run(seed):
    """Imitates a simulator's run, which reports a crash as a failed check."""
    try:
        result = Product().double(seed)
    except Exception as error:
        raise AssertionError("the server crashed") from error
    assert result == 2 * seed


def test_other_seeds_are_tried_if_the_pinned_one_misses_the_bug():
    assert is_caught(partial(plant, Product, "double", lambda self, number: number + 2), run, 2)


def test_a_harmless_patch_is_not_caught():
    assert not is_caught(partial(plant, Product, "double", lambda self, number: number + number), run, 1)


def test_a_patch_of_a_missing_function_raises():
    with pytest.raises(AttributeError):
        is_caught(partial(plant, Product, "triple", lambda self, number: 0), run, 1)


@pytest.mark.parametrize("replacement", [lambda self: 0, lambda self, number: self.renamed], ids=["signature", "name"])
def test_a_replacement_that_no_longer_fits_raises(replacement):
    with pytest.raises(StalePatch):
        is_caught(partial(plant, Product, "double", replacement), run, 1)


def test_a_seed_that_also_fails_without_the_bug_raises(monkeypatch):
    monkeypatch.setattr(Product, "double", lambda self, number: 0)
    with pytest.raises(AssertionError):
        is_caught(nullcontext, run, 1)

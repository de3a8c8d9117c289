"""Which versions of etcd are refused, and which get a warning."""

import pytest

from etcdcore.config.settings import ETCD_VERSION
from zkbridge.backend.external.versions import refusal_of, warning_of


@pytest.mark.parametrize(
    ("version", "minimum"),
    [
        ("2.3.8", "3.4.31"),
        ("3.3.99", "3.4.31"),
        ("3.4.9", "3.4.31"),
        ("3.4.30", "3.4.31"),
        ("3.5.0-beta.4", "3.5.13"),
        ("3.5.12+git", "3.5.13"),
        ("3.5.13-rc.1", "3.5.13"),
        ("3.6.0-alpha.0", "3.6.0-rc.0"),
        ("3.6.0-pre", "3.6.0-rc.0"),
    ],
)
def test_an_old_version_is_refused_with_the_minimum_of_its_line(version: str, minimum: str) -> None:
    assert f"etcd {version} is too old, the minimum is {minimum}:" in refusal_of(version)


@pytest.mark.parametrize("version", ["", "3.6", "latest", "3.6." + "9" * 5000])
def test_a_malformed_version_is_refused(version: str) -> None:
    assert "not one of etcd" in refusal_of(version)


@pytest.mark.parametrize(
    ("version", "recommended"),
    [
        ("3.4.31", "3.4.38"),
        ("3.4.37", "3.4.38"),
        ("v3.5.13", "3.5.22"),
        ("3.5.21", "3.5.22"),
        ("3.6.0-rc.3", "3.6.2"),
        ("3.6.1", "3.6.2"),
    ],
)
def test_a_version_with_a_known_watch_bug_gets_a_warning(version: str, recommended: str) -> None:
    assert not refusal_of(version) and f"recommended {recommended}:" in warning_of(version)


@pytest.mark.parametrize("version", ["3.4.38", "3.5.22", "3.5.100", "3.6.2", "3.7.0-alpha.0", "4.0.0", ETCD_VERSION])
def test_a_current_version_passes_silently(version: str) -> None:
    assert (refusal_of(version), warning_of(version)) == ("", "")

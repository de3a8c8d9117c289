"""Tests that `docker build` without build arguments gives the image the version of the current commit."""

from zkbridge.packaging.version import build_version


def test_the_image_has_the_version_of_the_commit(engine, product):
    output = engine("run", "--rm", "--network", "none", "--entrypoint", "zkbridge", product, "--version")
    assert output == f"zkbridge, version {build_version()} (compiled build)"

"""Tests that `pip install --upgrade` replaces version 0.1.0 and any earlier commit's build.

The new version comes from a wheel, an sdist, a git URL or a folder. Only pure-Python wheels are built.
"""

import shutil

import pytest
from packaging.version import Version

from integration.packaging.installed import Environment
from tests.git import git
from zkbridge.packaging.version import VERSION_VARIABLE, build_version
from zkbridge.packaging.wheels import PACKAGES, PROJECT_FILES, ROOT

pytestmark = pytest.mark.timeout(900)


def commit(root):
    git(root, "commit", "--allow-empty", "-m", "Change")
    return build_version(root)


def assert_installed(environment, version):
    assert environment.version() == version
    script = "import etcdcore, zkbridge; print(etcdcore.__version__, zkbridge.__version__)"
    assert environment.run("python", "-c", script).split() == [version, version]


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    """A new git repository with the current sources and no tags."""
    root = tmp_path_factory.mktemp("repository")
    for package in PACKAGES:
        shutil.copytree(ROOT / package, root / package, ignore=shutil.ignore_patterns("__pycache__"))
    for name in PROJECT_FILES:
        shutil.copy(ROOT / name, root / name)
    git(root, "init")
    git(root, "add", ".")
    commit(root)
    return root


@pytest.fixture
def environment(repository, tmp_path):
    """An environment in which version 0.1.0 is installed."""
    environment = Environment.create(tmp_path / "venv")
    environment.pip("install", "--no-deps", repository, variables={VERSION_VARIABLE: "0.1.0"})
    assert_installed(environment, "0.1.0")
    return environment


@pytest.mark.parametrize("source", ["wheel", "find-links", "git URL", "folder"])
def test_each_commit_replaces_what_is_installed(environment, repository, source, tmp_path):
    for _ in range(2):
        version = commit(repository)
        assert Version(version) > Version(environment.version())
        if source in ("wheel", "find-links"):
            environment.pip("wheel", "--no-deps", "--wheel-dir", tmp_path, repository)
        arguments = {
            "wheel": [tmp_path / f"zkbridge-{version}-py3-none-any.whl"],
            "find-links": ["--no-index", "--find-links", tmp_path, "zkbridge"],
            "git URL": [f"git+{repository.as_uri()}"],
            "folder": [repository],
        }
        environment.pip("install", "--no-deps", "--upgrade", *arguments[source])
        assert_installed(environment, version)


def test_an_sdist_keeps_the_version_of_its_commit(environment, repository, tmp_path):
    version = commit(repository)
    environment.pip("install", "build")
    environment.run("python", "-m", "build", "--sdist", "--outdir", tmp_path, repository)
    sdist = tmp_path / f"zkbridge-{version}.tar.gz"
    environment.pip("install", "--no-deps", "--upgrade", sdist)
    assert_installed(environment, version)
    # `make wheels` and the Dockerfile compute the version themselves.
    shutil.unpack_archive(sdist, tmp_path)
    assert build_version(tmp_path / f"zkbridge-{version}") == version

"""Tests that every commit gets a higher version than its ancestors, in every kind of checkout or source archive."""

import os
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest
from packaging.version import Version

from tests.git import git
from zkbridge.packaging.version import (
    ARCHIVE_FILE,
    COMPILE_VARIABLE,
    RELEASE_FILE,
    ROOT,
    VERSION_VARIABLE,
    build_version,
    declared_release,
    hatch_version,
    tagged_release,
)

NOON = "2027-01-05T12:00:00Z"
LATER = "2027-01-06T08:30:00Z"


class Repository:
    def __init__(self, root):
        self.root = root
        (root / ARCHIVE_FILE).parent.mkdir(parents=True)
        (root / ARCHIVE_FILE).write_text("$Format:%ct$\n")
        shutil.copy(ROOT / ".gitattributes", root)
        self.declare("0.1.0")
        self.git("init", "--initial-branch=main")

    def git(self, *arguments, date=NOON):
        git(self.root, *arguments, date=date)

    def declare(self, release):
        (self.root / RELEASE_FILE).write_text(f'__version__ = "{release}"\n')

    def commit(self, date=NOON, tag=None):
        self.git("add", ".")
        self.git("commit", "--allow-empty", "-m", "Change", date=date)
        if tag:
            self.git("tag", tag)
        return build_version(self.root)


@pytest.fixture(autouse=True)
def clean_environment(monkeypatch):
    for name in [VERSION_VARIABLE, *(name for name in os.environ if name.startswith("GIT_"))]:
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    monkeypatch.setenv("GIT_CONFIG_NOSYSTEM", "1")


@pytest.fixture
def repository(tmp_path):
    return Repository(tmp_path / "repository")


def assert_rising(*versions):
    assert [Version(version) for version in versions] == sorted({Version(version) for version in versions})


def test_a_commit_without_tags_is_above_the_first_release_and_no_prerelease(repository):
    version = repository.commit()
    assert version == "0.1.0.post20270105120000"
    assert_rising("0.1.0", version)
    assert not Version(version).is_prerelease


def test_versions_rise_within_one_second_and_when_the_clock_goes_back(repository):
    assert_rising(*(repository.commit(date) for date in (NOON, NOON, NOON, "2020-01-01T00:00:00Z", LATER)))


def test_a_merge_is_above_both_parents(repository):
    ours = repository.commit()
    repository.git("switch", "-c", "side")
    theirs = repository.commit(LATER)
    repository.git("switch", "main")
    repository.git("merge", "--no-ff", "-m", "Merge", "side")
    assert_rising(ours, theirs, build_version(repository.root))


@pytest.mark.parametrize("declared", ["0.2.0", "0.1.0"])
def test_a_tagged_commit_is_the_release_and_later_commits_are_above_it(repository, declared):
    before = repository.commit()
    repository.declare(declared)
    tagged = repository.commit(tag="v0.2.0")
    assert tagged == "0.2.0"
    assert_rising(before, tagged, repository.commit(), repository.commit(tag="v0.10.0"), repository.commit())


@pytest.mark.parametrize("tag", ["v0.1.0", "v0.0.9", "nightly"])
def test_a_tag_never_lowers_the_version(repository, tag):
    assert_rising(repository.commit(), repository.commit(tag=tag), repository.commit())


def test_a_shallow_clone_without_the_tag_has_the_version_of_the_full_clone(repository, tmp_path):
    repository.commit()
    repository.declare("0.2.0")
    repository.commit(tag="v0.2.0")
    version = repository.commit(LATER)
    repository.git("clone", "--depth=1", repository.root.as_uri(), str(tmp_path / "shallow"))
    assert tagged_release(tmp_path / "shallow") == ()
    assert build_version(tmp_path / "shallow") == version == "0.2.0.post20270106083000"


def test_an_archive_has_the_version_of_its_commit(repository, tmp_path):
    version = repository.commit()
    repository.git("archive", "--output", str(tmp_path / "archive.tar"), "HEAD")
    with tarfile.open(tmp_path / "archive.tar") as archive:
        for name in (ARCHIVE_FILE, RELEASE_FILE):
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_bytes(archive.extractfile(name).read())
    assert build_version(tmp_path) == version


def test_a_checkout_of_another_user_has_its_version(repository, monkeypatch):
    version = repository.commit()
    monkeypatch.setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
    with pytest.raises(subprocess.CalledProcessError):
        repository.git("status")
    assert build_version(repository.root) == version


def test_a_copy_inside_another_repository_gets_the_fallback_and_a_warning(repository, capsys):
    repository.commit(tag="v7.0.0")
    copy = Repository(repository.root / "vendored")
    shutil.rmtree(copy.root / ".git")
    assert build_version(copy.root) == "0.1.0.post0"
    assert VERSION_VARIABLE in capsys.readouterr().err


def test_a_machine_without_git_gets_the_fallback(repository, monkeypatch, tmp_path):
    repository.commit()
    monkeypatch.setenv("PATH", str(tmp_path))
    assert build_version(repository.root) == "0.1.0.post0"


def test_the_compiled_wheel_is_above_the_plain_one_and_below_the_next_commit(repository):
    assert_rising(repository.commit(), build_version(repository.root, is_compiled=True), repository.commit())


def test_hatchling_gets_the_compiled_version_when_it_compiles(monkeypatch):
    monkeypatch.setenv(COMPILE_VARIABLE, "false")
    plain = hatch_version()
    monkeypatch.setenv(COMPILE_VARIABLE, "1")
    assert hatch_version() == f"{plain}+compiled"


def test_the_variable_sets_the_version_and_must_hold_one(repository, monkeypatch):
    monkeypatch.setenv(VERSION_VARIABLE, "1.2.3")
    assert build_version(repository.root, is_compiled=True) == "1.2.3"
    monkeypatch.setenv(VERSION_VARIABLE, "v1.2.3-4")
    with pytest.raises(SystemExit, match=VERSION_VARIABLE):
        build_version(repository.root)


def test_both_packages_declare_the_latest_release():
    """A shallow clone has no tags, so a build from it can learn the latest release only from these declarations."""
    bridge, core = (declared_release(Path(ROOT, name, "__init__.py").read_text()) for name in ("zkbridge", "etcdcore"))
    assert bridge == core != ()
    assert bridge >= tagged_release(ROOT)

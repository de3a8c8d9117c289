"""Tests that programs written against an earlier release print the same output on the current build.

Each `programs/NAME.out` is the output of `programs/NAME.py` on the release that is given in the program's docstring.
"""

import re
import subprocess
from pathlib import Path

from integration.peers.build import our_python

PROGRAMS = Path(__file__).parent / "programs"


def run(*arguments):
    done = subprocess.run([*our_python(), *arguments], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr
    return done


def deprecations_of(name, data_dir):
    """Runs a program and checks its output. Returns the deprecated names for which the program got a warning."""
    done = run(str(PROGRAMS / f"{name}.py"), str(data_dir))
    assert done.stdout == (PROGRAMS / f"{name}.out").read_text()
    return re.findall(rf"{name}\.py:\d+: DeprecationWarning: (\S+)", done.stderr)


def test_a_program_of_7274204_works_and_is_warned_of_deprecated_forms(tmp_path):
    assert deprecations_of("embeds_a_member", tmp_path) == [
        "Listener.revision_applied",
        "Member.propose_conf_change",
        "Member.transfer_leadership",
        "ServerConfig.check_new_cluster",
    ]


def test_a_program_of_501a52c_works_without_a_warning(tmp_path):
    assert deprecations_of("listens_for_notes", tmp_path) == []


def test_a_star_import_gives_the_lazy_names_too():
    program = "from etcdcore import *; from etcdcore.client import *; print(Member, start_etcd, connect, requests.put)"
    assert "Member" in run("-c", program).stdout


def test_submodules_are_reached_without_their_own_import():
    program = (
        "import etcdcore; from etcdcore.client import *; from etcdcore.client.requests import *;"
        "print(etcdcore.errors.NoSpace.__name__, etcdcore.config.MemberConfig.__name__,"
        "errors.LeaseLost.__name__, concurrency.Election.__name__, prefix_end(b'a'), hasattr(etcdcore, 'missing'))"
    )
    assert run("-c", program).stdout == "NoSpace MemberConfig LeaseLost Election b'b' False\n"


def test_importing_the_packages_stays_lazy():
    program = (
        "import sys, etcdcore; print([name for name in sys.modules if name.startswith('etcdcore.')]);"
        "import etcdcore.client; print('grpc' in sys.modules)"
    )
    core_modules, has_grpc = run("-c", program).stdout.splitlines()
    assert "etcdcore.member" not in core_modules and "etcdcore.config" not in core_modules
    assert has_grpc == "False"

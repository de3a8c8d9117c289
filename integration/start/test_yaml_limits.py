"""Tests that a YAML configuration file cannot hang etcdcore's start or exhaust its memory."""

import subprocess

import pytest

from integration.peers.build import our_python

MEMORY_KIB = 512 << 10


def nested(first, template, levels=9, width=9):
    lines = [f"a{level}: &a{level} " + template % ",".join([f"*a{level - 1}"] * width) for level in range(1, levels)]
    return "\n".join([f"a0: &a0 {first}", *lines, f"name: *a{levels - 1}\n"])


FILES = {
    "aliases": (nested("[x]", "[%s]"), "excessive aliasing"),
    "merge keys": (nested("{x: 1}", "{<<: [%s]}"), "excessive aliasing"),
    "aliases of a long text": (nested("x" * 100_000, "[%s]", levels=3, width=100), "4194304 characters"),
    "a chain of aliases": (nested("[x]", "[%s]", levels=5000, width=1), "50000 nodes"),
    "a cycle": ("name: &a [*a]", "anchor 'a' contains itself"),
    "a merge of itself": ("x: &a {<<: *a}", "anchor 'a' contains itself"),
    "flow nesting": ("name: " + "[" * 500_000, "exceeded max depth of 100"),
    "block nesting": ("- " * 500_000, "exceeded max depth of 100"),
    "size": ("#\n" * (1 << 20), "limit of 1 MiB"),
}


@pytest.mark.parametrize("name", FILES)
def test_the_file_is_refused_with_the_limit_under_a_cap_on_memory(tmp_path, name):
    text, error = FILES[name]
    path = tmp_path / "etcd.yaml"
    path.write_text(text)
    capped = ["sh", "-c", f'ulimit -v {MEMORY_KIB} && exec "$@"', "sh"]
    command = [*capped, *our_python(), "-m", "etcdcore", "--config-file", str(path)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.returncode != 0 and error in done.stderr and "Traceback" not in done.stderr, done.stderr[-500:]

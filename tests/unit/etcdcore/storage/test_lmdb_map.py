"""Tests LMDB in a small address space. Each test runs in its own process, because the limit is process-wide."""

import subprocess
import sys
from pathlib import Path

PRELUDE = """
import mmap, resource, sys, threading
from pathlib import Path
from etcdcore.errors import EngineError, EngineMapFull
from etcdcore.mvcc.engine import KEY
from etcdcore.storage.lmdb_engine import LmdbEngine

MIB = 1 << 20
VALUE = bytes(MIB)
folder = sys.argv[1]

def limit_address_space(free_mib):
    used = int(Path("/proc/self/statm").read_text().split()[0]) * resource.getpagesize()
    resource.setrlimit(resource.RLIMIT_AS, (used + free_mib * MIB, resource.getrlimit(resource.RLIMIT_AS)[1]))

def write(engine, numbers):
    for number in numbers:
        engine.append(KEY, b"%04d" % number, VALUE)
        engine.commit()

def count(engine):
    return int(engine.scan(KEY, b"", b"", 1, True)[0][0]) + 1
"""


def run(folder: Path, script: str) -> str:
    done = subprocess.run([sys.executable, "-c", PRELUDE + script, str(folder)], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_the_map_grows_while_other_threads_read_a_view_and_sync(tmp_path: Path) -> None:
    script = """
def read():
    began.wait()
    try:
        while True:
            assert view.page(KEY, b"", 1, 0) == [(b"0000", VALUE)]
    except EngineError as error:
        print(error)

def sync():
    began.wait()
    while not ended.wait(0.01):
        engine.sync()
    print("synced to the end")

began, ended = threading.Event(), threading.Event()
threads = [threading.Thread(target=work, daemon=True) for work in (read, sync)]
for thread in threads:
    thread.start()
limit_address_space(200)
engine = LmdbEngine(folder)
write(engine, [0])
view = engine.open_view()
began.set()
write(engine, range(1, 30))
assert view.page(KEY, b"", 1, 0), "a view is kept as long as the map has space"
write(engine, range(30, 60))
for thread in threads:
    thread.join()
    ended.set()
engine.sync()
engine.close()
print(count(LmdbEngine(folder)))
"""
    assert run(tmp_path, script).splitlines() == ["the view is closed", "synced to the end", "60"]


def test_an_incoming_snapshot_outgrows_its_first_map_and_replaces_the_engine(tmp_path: Path) -> None:
    script = """
limit_address_space(240)
engine = LmdbEngine(folder)
incoming = engine.open_incoming()
for number in range(55):
    incoming.append(KEY, [(b"%04d" % number, VALUE)])
incoming.finish()
successor = engine.open_successor()
engine.replace_with(successor)
write(successor, range(55, 90))
successor.rewrite()
successor.swap()
print(count(successor))
"""
    assert run(tmp_path, script) == "90\n"


def test_a_map_that_cannot_grow_names_the_limit_and_the_store_opens_under_a_higher_one(tmp_path: Path) -> None:
    script = """
limit_address_space(90)
engine = LmdbEngine(folder)
try:
    write(engine, range(90))
except EngineMapFull as error:
    print(error)
engine.close()
limit_address_space(400)
assert count(LmdbEngine(folder)) > 15
"""
    assert "raise `ulimit -v`" in run(tmp_path, script)


def test_a_store_with_the_default_map_opens_where_only_39_bits_of_addresses_are_free(tmp_path: Path) -> None:
    script = """
engine = LmdbEngine(folder)
write(engine, [0])
engine.sync()
engine.close()
free = mmap.mmap(-1, 300 << 30, mmap.MAP_PRIVATE, 0)
taken = []
for bits in range(47, 32, -1):
    try:
        while True:
            taken.append(mmap.mmap(-1, 1 << bits, mmap.MAP_PRIVATE, 0))
    except OSError:
        continue
free.close()
engine = LmdbEngine(folder)
incoming = engine.open_incoming()
incoming.append(KEY, [(b"0001", VALUE)])
incoming.finish()
print(count(engine), count(engine.open_successor()))
"""
    assert run(tmp_path, script) == "1 2\n"

"""Tests when unsent responses exceed the server's memory limit, and which clients the server then disconnects."""

from etcdcore.rpc.response_memory import PROGRESS_BYTES_MIN, STALL_S, Holder, ResponseMemory


def holders_of(*sizes):
    memory = ResponseMemory()
    memory.bytes_max = 100
    holders = [Holder(memory) for _ in sizes]
    for holder, size in zip(holders, sizes, strict=True):
        holder.hold(size)
    return memory, holders


def test_one_large_holder_does_not_fill_the_memory():
    memory, _ = holders_of(1000, 99)
    assert not memory.is_full


def test_only_the_largest_holder_grows_while_the_memory_is_full():
    memory, holders = holders_of(60, 90, 70, 50)
    assert [memory.may_grow(holder) for holder in holders] == [False, True, False, False]
    holders.pop(1).close()
    memory.relieve(0.0)
    assert [memory.may_grow(holder) for holder in holders] == [False, True, False]


def test_only_a_client_that_reads_too_slowly_is_disconnected():
    memory, (stalled, reading, excused, _) = holders_of(100, 100, 100, 100)
    disconnected = []
    stalled.disconnect = lambda: disconnected.append("stalled")
    reading.disconnect = lambda: disconnected.append("reading")
    excused.disconnect = lambda: disconnected.append("excused")
    memory.relieve(1.0)
    excused.excuse(1.0)
    memory.relieve(STALL_S)
    assert not disconnected
    stalled.hold(100, PROGRESS_BYTES_MIN - 1)
    reading.hold(100, PROGRESS_BYTES_MIN)
    memory.relieve(1.0 + STALL_S)
    assert disconnected == ["stalled"]


def test_a_paused_client_that_holds_little_stays_if_the_largest_one_frees_enough():
    memory, holders = holders_of(1, 300, 200)
    for holder in holders:
        holder.disconnect = holder.close
    memory.relieve(0.0)
    memory.relieve(STALL_S)
    assert [holder.held_bytes for holder in holders] == [1, 0, 200]
    memory.relieve(STALL_S)
    assert [holder.held_bytes for holder in holders] == [1, 0, 0]


def test_a_small_response_is_built_from_the_reserve_while_slow_clients_fill_the_memory():
    memory, (_, slow, large, small) = holders_of(200, 110, 10, 2)
    assert memory.is_full
    assert (memory.may_grow(large), memory.may_grow(small)) == (False, True)
    slow.hold(140)
    assert not memory.may_grow(small)

from etcdcore.pb import rpc_pb2
from etcdcore.proxy.counts import ProxyCounts
from etcdcore.proxy.range_cache import ENTRIES_MAX, ENTRY_BYTES_MAX, RangeCache


def _request(key: bytes, range_end: bytes = b"", **options: int) -> rpc_pb2.RangeRequest:
    return rpc_pb2.RangeRequest(key=key, range_end=range_end, **options)  # type: ignore[arg-type]  # options by name


def _cache() -> RangeCache:
    return RangeCache(ProxyCounts())


def test_serializable_and_linearizable_reads_share_an_entry() -> None:
    cache = _cache()
    cache.put("", _request(b"k"), b"answer", cache.epoch)
    assert cache.get("", rpc_pb2.RangeRequest(key=b"k", serializable=True)) == b"answer"
    assert cache.get("", _request(b"k", limit=1)) is None


def test_users_do_not_share_entries() -> None:
    cache = _cache()
    cache.put("alice", _request(b"k"), b"answer", cache.epoch)
    assert cache.get("bob", _request(b"k")) is None


def test_a_write_invalidates_only_the_entries_that_it_overlaps() -> None:
    for key, range_end, is_touched in (
        (b"b", b"", True),
        (b"a", b"", False),
        (b"d", b"", False),
        (b"a", b"b", False),
        (b"a", b"c", True),
        (b"c", b"\0", True),
        (b"e", b"\0", False),
        (b"\0", b"\0", True),
    ):
        cache = _cache()
        cache.put("", _request(b"b", b"d"), b"answer", cache.epoch)
        cache.invalidate(key, range_end)
        assert (cache.get("", _request(b"b", b"d")) is None) == is_touched, (key, range_end)


def test_a_response_requested_before_a_write_is_not_cached() -> None:
    cache = _cache()
    epoch = cache.epoch
    cache.invalidate(b"k", b"")
    cache.put("", _request(b"k"), b"old", epoch)
    assert cache.get("", _request(b"k")) is None


def test_the_least_recently_used_entry_is_evicted_and_huge_ones_are_not_cached() -> None:
    cache = _cache()
    for number in range(ENTRIES_MAX):
        cache.put("", _request(b"%d" % number), b"answer", cache.epoch)
    assert cache.get("", _request(b"0")) == b"answer"
    cache.put("", _request(b"one more"), b"answer", cache.epoch)
    assert cache.get("", _request(b"1")) is None
    assert cache.get("", _request(b"0")) == b"answer"
    cache.put("", _request(b"huge"), b"v" * (ENTRY_BYTES_MAX + 1), cache.epoch)
    assert cache.get("", _request(b"huge")) is None


def test_a_large_request_counts_against_the_size_of_an_entry() -> None:
    cache = _cache()
    request = _request(bytes(ENTRY_BYTES_MAX))
    cache.put("", request, b"answer", cache.epoch)
    assert cache.get("", request) is None

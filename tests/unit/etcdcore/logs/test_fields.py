"""Tests how byte sizes are formatted in logs. Source: the output of go-humanize's Bytes in etcd's log."""

from etcdcore.logs.fields import byte_size


def test_sizes_are_written_as_etcd_writes_them():
    sizes = (0, 512, 4096, 24_576, 1_234_567, 2_147_483_648)
    assert [byte_size(size) for size in sizes] == ["0 B", "512 B", "4.1 kB", "25 kB", "1.2 MB", "2.1 GB"]

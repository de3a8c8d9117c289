"""Tests reading the tree in pages from an etcd cluster that limits the size of a response."""

from functools import partial

import pytest

from etcdcore import ServerConfig, start_etcd
from etcdcore.client import EtcdError
from tests.unit.etcdcore.member.fakes import on_loop
from zkbridge.backend.external.pages import read_page


@on_loop
async def test_a_page_shrinks_until_its_response_fits(tmp_path):
    config = ServerConfig(data_dir=str(tmp_path), listen_client_urls=(), max_response_bytes=1 << 20)
    async with start_etcd(config) as etcd:
        for number in range(20):
            await etcd.client.put(b"k%02d" % number, bytes(100_000))
        await etcd.client.put(b"l", bytes(1_200_000))
        await etcd.client.put(b"m", b"")
        page = await read_page(partial(etcd.client.get, b"k", range_end=b"z"), 500)
        assert (len(page.kvs), page.more) == (7, True)
        with pytest.raises(EtcdError, match="response is too large"):
            await read_page(partial(etcd.client.get, b"l", range_end=b"z"), 500)

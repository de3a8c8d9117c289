"""The encoder and decoder of transactions agree with etcd's protobuf classes."""

from etcdcore.pb import rpc_pb2
from zkbridge.backend.external.interface import GuardedWrite
from zkbridge.backend.external.messages import encode_batch, read_results
from zkbridge.backend.interface import WriteToken


def decode(chains: list[list[GuardedWrite]]) -> rpc_pb2.TxnRequest:
    return rpc_pb2.TxnRequest.FromString(encode_batch(chains, False))


def test_guards_become_compares_and_operations_keep_their_order() -> None:
    guards = [(b"a", 0), (b"e", 250)]
    write = GuardedWrite(guards, [(b"k", b"v" * 200, 0x1122334455667788)], [b"gone"], 1, WriteToken())
    request = decode([[write]])
    compares = [
        (
            compare.key,
            rpc_pb2.Compare.CompareTarget.Name(compare.target),
            rpc_pb2.Compare.CompareResult.Name(compare.result),
            compare.mod_revision,
            compare.create_revision,
        )
        for compare in request.compare
    ]
    assert compares == [
        (b"a", "MOD", "EQUAL", 0, 0),
        (b"e", "MOD", "EQUAL", 250, 0),
    ]
    assert request.success[0].request_delete_range.key == b"gone"
    put = request.success[1].request_put
    assert (put.key, put.value, put.lease) == (b"k", b"v" * 200, 0x1122334455667788)


def test_a_chain_is_nested_and_chains_lie_side_by_side() -> None:
    first, second, other = (
        GuardedWrite([(key, 0)], [(key, b"", 0)], [], 1, WriteToken()) for key in (b"1", b"2", b"3")
    )
    request = decode([[first, second], [other]])
    assert not request.compare and len(request.success) == 2
    chain = request.success[0].request_txn
    assert [compare.key for compare in chain.compare] == [b"1"]
    assert chain.success[0].request_put.key == b"1"
    assert chain.success[1].request_txn.success[0].request_put.key == b"2"
    assert request.success[1].request_txn.success[0].request_put.key == b"3"


def test_a_guard_is_compared_only_once_in_a_chain() -> None:
    session = (b"s", 7)
    first, second, third = (
        GuardedWrite([session, (key, 0)], [(key, b"", 0)], [], 1, WriteToken()) for key in (b"1", b"2", b"s2")
    )
    link = decode([[first, second, third]])
    keys: list[list[bytes]] = []
    for _ in range(3):
        keys.append([compare.key for compare in link.compare])
        link = link.success[-1].request_txn
    assert keys == [[b"s", b"1"], [b"2"], [b"s2"]]


def test_a_view_check_includes_a_read_so_that_no_lagging_member_answers_it() -> None:
    request = decode([[GuardedWrite([(b"1", 0)], [], [], 0, WriteToken())]])
    read = request.success[0].request_range
    assert read.key == b"1" and read.count_only and not read.serializable


def test_the_response_gives_the_revision_and_each_chains_applied_count() -> None:
    chains = [[a_write()] * length for length in (1, 3, 2, 3, 1)]
    came = [1, 2, 0, 3, 0]
    answer = rpc_pb2.TxnResponse(succeeded=True)
    answer.header.cluster_id = answer.header.member_id = (1 << 64) - 1
    answer.header.revision = 123_456_789
    for chain, count in zip(chains, came, strict=True):
        answer.responses.add().response_txn.CopyFrom(chain_answer(len(chain), count))
    assert read_results(chains, answer.SerializeToString(), False) == (123_456_789, came)
    for chain, count in zip(chains, came, strict=True):
        alone = chain_answer(len(chain), count)
        alone.header.revision = 300
        assert read_results([chain], alone.SerializeToString(), False) == (300, [count])


def test_a_flat_chain_is_one_transaction_and_takes_effect_as_a_whole_or_not() -> None:
    session = (b"s", 7)
    first, second, other = (
        GuardedWrite([session, (key, 8)], [(key, b"", 0)], [b"gone" + key], 1, WriteToken())
        for key in (b"1", b"2", b"3")
    )
    chains = [[first, second], [other]]
    request = rpc_pb2.TxnRequest.FromString(encode_batch(chains, True))
    chain = request.success[0].request_txn
    assert [compare.key for compare in chain.compare] == [b"s", b"1", b"2"]
    keys = [one.request_put.key or one.request_delete_range.key for one in chain.success]
    assert keys == [b"gone1", b"1", b"gone2", b"2"]
    answer = rpc_pb2.TxnResponse(succeeded=True)
    answer.header.revision = 9
    for has_succeeded in (True, False):
        one = answer.responses.add().response_txn
        one.succeeded = has_succeeded
        one.header.SetInParent()
        if has_succeeded:
            one.responses.add().response_put.header.revision = 9
    assert read_results(chains, answer.SerializeToString(), True) == (9, [2, 0])


def a_write() -> GuardedWrite:
    return GuardedWrite([], [(b"k", b"", 0)], [], 1, WriteToken())


def chain_answer(length: int, count: int) -> rpc_pb2.TxnResponse:
    """Returns etcd's response to `length` writes in nested transactions, of which the first `count` were applied."""
    answer = rpc_pb2.TxnResponse(succeeded=count > 0)
    answer.header.raft_term = 0
    if count:
        for revision in (1, 1 << 40):
            answer.responses.add().response_put.header.revision = revision
        if length > 1:
            answer.responses.add().response_txn.CopyFrom(chain_answer(length - 1, count - 1))
    return answer

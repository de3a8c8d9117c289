"""Tests which failed calls the etcd client retries. Source: etcd client/v3/retry.go, retry_interceptor.go."""

import asyncio
from collections.abc import Mapping

import pytest

from etcdcore.client.caller import ATTEMPTS_MAX, LEARNER_ATTEMPTS_MAX, Caller
from etcdcore.errors import (
    CANCELED,
    DEADLINE_EXCEEDED,
    AuthNotEnabled,
    AuthRevisionOld,
    InvalidAuthToken,
    KeyNotProvided,
    NotSupportedForLearner,
)
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.status import EtcdError, unavailable
from tests.unit.etcdcore.client.fakes import Answer, ScriptedChannel

RANGE = rpc_pb2.RangeRequest(key=b"k")
PUT = rpc_pb2.PutRequest(key=b"k")
FOUND = rpc_pb2.RangeResponse(count=1).SerializeToString()
PUT_DONE = rpc_pb2.PutResponse().SerializeToString()


def _token(text: str) -> bytes:
    return rpc_pb2.AuthenticateResponse(token=text).SerializeToString()


def _error(
    kind: type[KeyNotProvided] | type[InvalidAuthToken] | type[AuthRevisionOld] | type[AuthNotEnabled],
) -> Answer:
    return EtcdError(kind.grpc_code, kind.text)


async def _read(caller: Caller) -> int:
    return (await caller.read("/s/Range", RANGE, rpc_pb2.RangeResponse)).count


async def _write(caller: Caller) -> None:
    await caller.write("/s/Put", PUT, rpc_pb2.PutResponse)


def test_a_read_is_retried_on_the_next_endpoint_while_servers_are_unavailable() -> None:
    channel = ScriptedChannel([unavailable("gone"), unavailable("gone"), FOUND])
    assert asyncio.run(_read(Caller(channel))) == 1
    assert (len(channel.calls), channel.switch_count) == (3, 2)


def test_a_read_fails_after_the_last_attempt() -> None:
    channel = ScriptedChannel([unavailable("gone") for _ in range(ATTEMPTS_MAX + 1)])
    with pytest.raises(EtcdError, match="gone"):
        asyncio.run(_read(Caller(channel)))
    assert len(channel.calls) == ATTEMPTS_MAX


def test_a_write_that_a_server_may_have_seen_is_not_retried() -> None:
    channel = ScriptedChannel([unavailable("gone"), PUT_DONE])
    with pytest.raises(EtcdError, match="gone"):
        asyncio.run(_write(Caller(channel)))
    assert len(channel.calls) == 1


def test_a_write_that_no_server_can_have_seen_is_retried() -> None:
    channel = ScriptedChannel([EtcdError(14, "no connection", was_sent=False), PUT_DONE])
    asyncio.run(_write(Caller(channel)))
    assert len(channel.calls) == 2


def test_even_a_write_that_a_learner_refuses_is_retried_on_another_member() -> None:
    """Source: etcd client/v3/retry_interceptor.go, isSafeRetry."""
    refusal = EtcdError(NotSupportedForLearner.grpc_code, NotSupportedForLearner.text)
    channel = ScriptedChannel([refusal, PUT_DONE])
    asyncio.run(_write(Caller(channel)))
    assert (len(channel.calls), channel.switch_count) == (2, 1)
    alone = ScriptedChannel([refusal for _ in range(LEARNER_ATTEMPTS_MAX)])
    with pytest.raises(EtcdError, match="learner"):
        asyncio.run(_read(Caller(alone)))


def test_calls_that_time_out_together_switch_the_endpoint_once() -> None:
    """A server that lets calls time out may still answer pings, so the client has to switch endpoints by itself.

    With two endpoints, one switch for each of two calls would lead back to the bad server.
    """

    class Silent(ScriptedChannel):
        async def unary(self, path: str, request: bytes, metadata: Mapping[str, str], timeout_s: float | None) -> bytes:
            return await asyncio.Future()

    async def story() -> None:
        channel = Silent()
        caller = Caller(channel, timeout_s=0.01)
        assert all(
            isinstance(one, EtcdError)
            for one in await asyncio.gather(_write(caller), _write(caller), return_exceptions=True)
        )
        assert channel.switch_count == 1

    asyncio.run(story())


def test_a_refusal_is_final() -> None:
    channel = ScriptedChannel([_error(KeyNotProvided)])
    with pytest.raises(EtcdError) as caught:
        asyncio.run(_read(Caller(channel)))
    assert caught.value.is_(KeyNotProvided)


@pytest.mark.parametrize(("timeout_s", "code"), [(0.0, DEADLINE_EXCEEDED), (60.0, CANCELED), (None, CANCELED)])
def test_a_cancellation_after_the_deadline_is_reported_as_deadline_exceeded(timeout_s: float | None, code: int) -> None:
    """A server resets the stream of a call whose deadline has passed. Source: grpc-go http2Client.handleRSTStream."""
    channel = ScriptedChannel([EtcdError(CANCELED, "RST_STREAM")])
    with pytest.raises(EtcdError) as caught:
        asyncio.run(_read(Caller(channel, timeout_s=timeout_s)))
    assert caught.value.code == code


@pytest.mark.parametrize("kind", [InvalidAuthToken, AuthRevisionOld])
def test_an_invalid_token_is_renewed_once_also_for_writes(
    kind: type[InvalidAuthToken] | type[AuthRevisionOld],
) -> None:
    channel = ScriptedChannel([_token("one"), _error(kind), _token("two"), PUT_DONE])
    asyncio.run(_write(Caller(channel, "ann", "secret")))
    assert channel.calls == [("Authenticate", ""), ("Put", "one"), ("Authenticate", ""), ("Put", "two")]
    again = ScriptedChannel([_token("one"), _error(kind), _token("two"), _error(kind)])
    with pytest.raises(EtcdError) as caught:
        asyncio.run(_write(Caller(again, "ann", "secret")))
    assert caught.value.is_(kind)


def test_a_token_is_renewed_at_the_last_attempt_too() -> None:
    """The last retry may reach a server that has restarted and therefore rejects the old auth token."""
    away = [unavailable("gone") for _ in range(ATTEMPTS_MAX - 1)]
    channel = ScriptedChannel([_token("one"), *away, _error(InvalidAuthToken), _token("two"), FOUND])
    assert asyncio.run(_read(Caller(channel, "ann", "secret"))) == 1


def test_a_user_may_be_given_although_authentication_is_off() -> None:
    channel = ScriptedChannel([_error(AuthNotEnabled), FOUND])
    assert asyncio.run(_read(Caller(channel, "ann", "secret"))) == 1

"""Tests the log encoding of admin commands and of `AsUser`, which attaches a user to a command."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdcore.apply import admin_commands as commands
from etcdcore.apply.admin_commands import AdminCommand
from etcdcore.apply.commands import AsUser, Put, Range, Txn, encode_batch, encode_batch_head
from etcdcore.apply.decoding import decode_batch
from etcdcore.apply.layout import AS_USER, AS_USER_HEAD
from etcdcore.auth.records import Permission
from etcdcore.errors import CommandFormatError

ALL = [
    commands.auth_enable(),
    commands.auth_disable(),
    commands.authenticate("u", "prefix"),
    commands.user_add("ü", b"$2a$hash"),
    commands.user_add("u", b"", no_password=True),
    commands.user_delete("u"),
    commands.user_change_password("u", b"h"),
    commands.user_grant_role("u", "r"),
    commands.user_revoke_role("u", "r"),
    commands.role_add("r"),
    commands.role_delete("r"),
    commands.role_grant_permission("r", Permission(2, b"a", b"\0")),
    commands.role_revoke_permission("r", b"a", b""),
    commands.alarm_activate((1 << 64) - 1, 2),
    commands.alarm_deactivate(0, 1),
    commands.member_attributes(5, "n", ["http://a:1", "http://b:2"]),
    commands.cluster_version("3.6.0"),
    commands.downgrade_info(""),
]


@pytest.mark.parametrize("command", ALL, ids=lambda command: f"kind {command.kind}")
def test_admin_commands_round_trip(command: AdminCommand) -> None:
    for wrapped in (command, AsUser("root", 7, command)):
        decoded = decode_batch(encode_batch([wrapped, Put(b"a", b"b")]))[0]
        inner = decoded.command if isinstance(decoded, AsUser) else decoded
        assert isinstance(inner, AdminCommand)
        assert (inner.kind, list(inner.fields)) == (command.kind, list(command.fields))


def test_as_user_keeps_the_user_name_and_the_auth_revision() -> None:
    wanted = AsUser("alice", 12, Txn((), (Put(b"a", b"b", 5),), (Range(b"c"),)))
    decoded = decode_batch(encode_batch([wanted]))[0]
    assert isinstance(decoded, AsUser) and isinstance(decoded.command, Txn)
    assert (decoded.user_name, decoded.auth_revision) == ("alice", 12)
    assert decoded.encode() == wanted.encode()


def test_a_nested_as_user_is_refused() -> None:
    put = Put(b"k", b"v")
    inner = AsUser("a", 1, put)
    # Only a damaged log can contain this, because the encoder cannot produce it.
    twice = encode_batch([AsUser("b", 1, put)]).replace(put.encode(), inner.encode())
    with pytest.raises(CommandFormatError):
        decode_batch(twice)


def test_a_long_chain_of_as_user_headers_is_refused() -> None:
    heads = AS_USER_HEAD.pack(AS_USER, 0, 0) * 10_000
    with pytest.raises(CommandFormatError):
        decode_batch(encode_batch_head(1) + heads)


@given(st.data())
def test_damaged_bytes_raise_only_command_format_error(data: st.DataObject) -> None:
    encoded = bytearray(encode_batch([AsUser("user", 3, data.draw(st.sampled_from(ALL))), ALL[3]]))
    position = data.draw(st.integers(0, len(encoded) - 1))
    encoded[position] = data.draw(st.integers(0, 255))
    end = data.draw(st.integers(0, len(encoded)))
    try:
        decode_batch(bytes(encoded[:end]))
    except CommandFormatError:
        return

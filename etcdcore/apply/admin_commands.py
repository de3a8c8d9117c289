"""Builds and encodes the commands for auth, alarms and member attributes. `apply.admin` applies them.

They are rare, so they all share one shape: a kind and a list of byte fields.

    command: ADMIN u8 | admin kind u8 | count u8 | (length u32 | bytes) ...

A number is a field of 8 little-endian bytes. Passwords appear only as bcrypt hashes, so the log holds no plaintext.
"""

from collections.abc import Sequence
from struct import Struct
from typing import Final, final

from etcdcore.auth.records import Permission
from etcdcore.errors import CommandFormatError

ADMIN: Final = 8
"""The first byte of every encoded auth, alarm or member command in a log entry."""

AUTH_ENABLE: Final = 1
AUTH_DISABLE: Final = 2
AUTHENTICATE: Final = 3
USER_ADD: Final = 4
USER_DELETE: Final = 5
USER_CHANGE_PASSWORD: Final = 6
USER_GRANT_ROLE: Final = 7
USER_REVOKE_ROLE: Final = 8
ROLE_ADD: Final = 9
ROLE_DELETE: Final = 10
ROLE_GRANT_PERMISSION: Final = 11
ROLE_REVOKE_PERMISSION: Final = 12
ALARM_ACTIVATE: Final = 13
ALARM_DEACTIVATE: Final = 14
MEMBER_ATTRIBUTES: Final = 15
CLUSTER_VERSION: Final = 16
DOWNGRADE_INFO: Final = 17

_FIELD_COUNTS: Final = {
    AUTH_ENABLE: 0,
    AUTH_DISABLE: 0,
    AUTHENTICATE: 2,
    USER_ADD: 3,
    USER_DELETE: 1,
    USER_CHANGE_PASSWORD: 2,
    USER_GRANT_ROLE: 2,
    USER_REVOKE_ROLE: 2,
    ROLE_ADD: 1,
    ROLE_DELETE: 1,
    ROLE_GRANT_PERMISSION: 4,
    ROLE_REVOKE_PERMISSION: 3,
    ALARM_ACTIVATE: 2,
    ALARM_DEACTIVATE: 2,
    MEMBER_ATTRIBUTES: 2,
    CLUSTER_VERSION: 1,
    DOWNGRADE_INFO: 2,
}
"""Maps each kind of admin command to the minimum number of fields that the command must have.

A MEMBER_ATTRIBUTES command has an additional field for each client URL.
"""

CLIENT_URLS_MAX: Final = 253
"""The most client URLs that a member can publish. A command has at most 255 fields, and two precede the URLs."""

_HEAD: Final = Struct("<BBB")
_LENGTH: Final = Struct("<I")
_NUMBER: Final = Struct("<Q")


@final
class AdminCommand:
    """An immutable auth, alarm or member command: a kind and its fields as bytes."""

    __slots__ = ("fields", "kind")

    def __init__(self, kind: int, fields: Sequence[bytes]) -> None:
        self.kind: Final = kind
        self.fields: Final = fields

    def encode(self) -> bytes:
        parts = [_HEAD.pack(ADMIN, self.kind, len(self.fields))]
        for field in self.fields:
            parts.append(_LENGTH.pack(len(field)))
            parts.append(field)
        return b"".join(parts)

    def text(self, position: int) -> str:
        return self.fields[position].decode()

    def number(self, position: int) -> int:
        number: int = _NUMBER.unpack(self.fields[position])[0]
        return number


def decode_admin(data: bytes, offset: int) -> tuple[AdminCommand, int]:
    """Decodes the admin command that starts at `offset` in `data`. Returns the command and the offset of its end.

    Raises CommandFormatError or struct.error if the data is invalid.
    """
    _, kind, count = _HEAD.unpack_from(data, offset)
    if kind not in _FIELD_COUNTS or count < _FIELD_COUNTS[kind]:
        raise CommandFormatError(f"admin command {kind} with {count} fields")
    offset += _HEAD.size
    fields: list[bytes] = []
    for _ in range(count):
        start = offset + _LENGTH.size
        offset = start + _LENGTH.unpack_from(data, offset)[0]
        if offset > len(data):
            raise CommandFormatError(f"field ends at byte {offset} of {len(data)}")
        fields.append(data[start:offset])
    return AdminCommand(kind, fields), offset


def auth_enable() -> AdminCommand:
    return AdminCommand(AUTH_ENABLE, ())


def auth_disable() -> AdminCommand:
    return AdminCommand(AUTH_DISABLE, ())


def authenticate(user_name: str, prefix: str) -> AdminCommand:
    """Builds the command for a login whose password has been verified.

    `prefix` is the random part of the simple auth token that the command creates. With an empty prefix, no such token
    is created.
    """
    return AdminCommand(AUTHENTICATE, (user_name.encode(), prefix.encode()))


def user_add(name: str, password_hash: bytes, no_password: bool = False) -> AdminCommand:
    return AdminCommand(USER_ADD, (name.encode(), password_hash, b"\1" if no_password else b""))


def user_delete(name: str) -> AdminCommand:
    return AdminCommand(USER_DELETE, (name.encode(),))


def user_change_password(name: str, password_hash: bytes) -> AdminCommand:
    return AdminCommand(USER_CHANGE_PASSWORD, (name.encode(), password_hash))


def user_grant_role(user_name: str, role_name: str) -> AdminCommand:
    return AdminCommand(USER_GRANT_ROLE, (user_name.encode(), role_name.encode()))


def user_revoke_role(user_name: str, role_name: str) -> AdminCommand:
    return AdminCommand(USER_REVOKE_ROLE, (user_name.encode(), role_name.encode()))


def role_add(name: str) -> AdminCommand:
    return AdminCommand(ROLE_ADD, (name.encode(),))


def role_delete(name: str) -> AdminCommand:
    return AdminCommand(ROLE_DELETE, (name.encode(),))


def role_grant_permission(role_name: str, permission: Permission) -> AdminCommand:
    kind = _NUMBER.pack(permission.kind)
    return AdminCommand(ROLE_GRANT_PERMISSION, (role_name.encode(), kind, permission.key, permission.range_end))


def role_revoke_permission(role_name: str, key: bytes, range_end: bytes) -> AdminCommand:
    return AdminCommand(ROLE_REVOKE_PERMISSION, (role_name.encode(), key, range_end))


def alarm_activate(member_id: int, alarm: int) -> AdminCommand:
    return AdminCommand(ALARM_ACTIVATE, (_NUMBER.pack(member_id), _NUMBER.pack(alarm)))


def alarm_deactivate(member_id: int, alarm: int) -> AdminCommand:
    return AdminCommand(ALARM_DEACTIVATE, (_NUMBER.pack(member_id), _NUMBER.pack(alarm)))


def member_attributes(member_id: int, name: str, client_urls: Sequence[str]) -> AdminCommand:
    """Builds the command with which a started member publishes its name and client URLs."""
    assert len(client_urls) <= CLIENT_URLS_MAX
    urls = [url.encode() for url in client_urls]
    return AdminCommand(MEMBER_ATTRIBUTES, [_NUMBER.pack(member_id), name.encode(), *urls])


def cluster_version(version: str) -> AdminCommand:
    return AdminCommand(CLUSTER_VERSION, (version.encode(),))


def downgrade_info(target_version: str) -> AdminCommand:
    """Builds the command that starts a cluster downgrade, or ends it if the target is empty."""
    return AdminCommand(DOWNGRADE_INFO, (b"\1" if target_version else b"", target_version.encode()))

"""Rewrites etcdcore's error messages so that they mention zkbridge's settings instead of etcd's flags."""

import re
from typing import Final

_FLAG: Final = re.compile(r"(?<![\w-])--[a-z]+(?:-[a-z]+)*(?![\w=-])")
_ALWAYS: Final = {"--listen-client-urls": "--etcd-addr (in a zoo.cfg etcdAddress)"}
_WITH_SERVER_LINES: Final = {
    "--listen-peer-urls": "this server's server.N line",
    "--initial-advertise-peer-urls": "this server's server.N line",
    "--initial-cluster": "the list of server.N lines",
}
"""The texts that replace etcd's peer flags in error messages when the peers are configured in a zoo.cfg."""


def with_own_flags(text: str, has_server_lines: bool) -> str:
    """Replaces etcd's flags in an error text with zkbridge's settings. A flag that zkbridge also has is unchanged."""
    names = _ALWAYS | _WITH_SERVER_LINES if has_server_lines else _ALWAYS
    return _FLAG.sub(lambda found: names.get(found[0], found[0]), text)

"""Rewrites the errors of etcdcore, which name etcd's flags, to name the settings that zkbridge's user gave."""

import re
from typing import Final

_FLAG: Final = re.compile(r"(?<![\w-])--[a-z]+(?:-[a-z]+)*(?![\w=-])")
_ALWAYS: Final = {"--listen-client-urls": "--etcd-addr (in a zoo.cfg etcdAddress)"}
_WITH_SERVER_LINES: Final = {
    "--listen-peer-urls": "this server's server.N line",
    "--initial-advertise-peer-urls": "this server's server.N line",
    "--initial-cluster": "the list of server.N lines",
}
"""Flags that zkbridge has too, but that the server.N lines of a zoo.cfg replace."""


def with_own_flags(text: str, has_server_lines: bool) -> str:
    """Replaces etcd's flags in an error text with zkbridge's settings. Flags that both programs share stay."""
    names = _ALWAYS | _WITH_SERVER_LINES if has_server_lines else _ALWAYS
    return _FLAG.sub(lambda found: names.get(found[0], found[0]), text)

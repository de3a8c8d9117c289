"""The settings of an etcd server and of its Raft member.

Start with `settings`. `flags` builds the settings from etcd's flags. The package imports only etcdcore's small shared
modules, such as `masking` and `text_files`.
"""

from etcdcore.config.errors import ConfigError
from etcdcore.config.settings import MemberConfig, ServerConfig, TlsConfig

__all__ = ["ConfigError", "MemberConfig", "ServerConfig", "TlsConfig"]

"""The settings of a member and a server, and etcd's flags (`flags`) that produce them."""

from etcdcore.config.settings import ConfigError, MemberConfig, ServerConfig, TlsConfig

__all__ = ["ConfigError", "MemberConfig", "ServerConfig", "TlsConfig"]

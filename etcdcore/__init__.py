"""An etcd v3 server in Python: Raft, write-ahead log, MVCC store, leases, watches and etcd's gRPC API.

Start reading at `server.server`. The package never imports `zkbridge`. `__all__` is the public API (docs/api.md).
`zkbridge` uses only that API, the client and a few shared modules such as `text_files`.

Each public name is imported on first use. So `etcdcore --version` does not load the store, and a member that opens no
port does not load gRPC, HTTP or TLS.
"""

from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from etcdcore.apply.commands import (
        Command,
        Compaction,
        Compare,
        DeleteRange,
        LeaseGrant,
        LeaseRevoke,
        Op,
        Put,
        Range,
        Txn,
    )
    from etcdcore.apply.results import (
        CompactionResult,
        DeleteRangeResult,
        LeaseGrantResult,
        LeaseRevokeResult,
        Outcome,
        PutResult,
        RangeResult,
        TxnResult,
    )
    from etcdcore.bootstrap.differences import roster_differences
    from etcdcore.bootstrap.join import find_place, roster_of
    from etcdcore.bootstrap.static import member_settings, own_settings
    from etcdcore.config.errors import ConfigError
    from etcdcore.config.initial_cluster import Roster
    from etcdcore.config.settings import MemberConfig, ServerConfig, TlsConfig
    from etcdcore.embed import Etcd, start_etcd
    from etcdcore.errors import (
        CoreError,
        EngineError,
        MemberExists,
        MemberNotFound,
        NoLeader,
        NoSpace,
        NotLeader,
        PeerUrlsExist,
        RevisionCompacted,
        ServerStopped,
        is_outcome_unknown,
    )
    from etcdcore.logs.output import LogOutput
    from etcdcore.member.member import Member
    from etcdcore.member.proposals import OrderListener, Proposal, RevisionListener
    from etcdcore.member.state.recovery import RecoveryReport
    from etcdcore.rpc.listening import StartError
    from etcdcore.rpc.secure_port import HandshakeWitness, SecurePort
    from etcdcore.server.peer_port import PeerPort
    from etcdcore.server.server import EtcdServer
    from etcdcore.storage.datadir import check_data_dir
    from etcdcore.storage.errors import StorageError
    from etcdcore.tls.context import TellingContext
    from etcdcore.types import KeyEvent, KeyValue, MemberId, Term, prefix_end

__all__ = [
    "Command",
    "Compaction",
    "CompactionResult",
    "Compare",
    "ConfigError",
    "CoreError",
    "DeleteRange",
    "DeleteRangeResult",
    "EngineError",
    "Etcd",
    "EtcdServer",
    "HandshakeWitness",
    "KeyEvent",
    "KeyValue",
    "LeaseGrant",
    "LeaseGrantResult",
    "LeaseRevoke",
    "LeaseRevokeResult",
    "LogOutput",
    "Member",
    "MemberConfig",
    "MemberExists",
    "MemberId",
    "MemberNotFound",
    "NoLeader",
    "NoSpace",
    "NotLeader",
    "Op",
    "OrderListener",
    "Outcome",
    "PeerPort",
    "PeerUrlsExist",
    "Proposal",
    "Put",
    "PutResult",
    "Range",
    "RangeResult",
    "RecoveryReport",
    "RevisionCompacted",
    "RevisionListener",
    "Roster",
    "SecurePort",
    "ServerConfig",
    "ServerStopped",
    "StartError",
    "StorageError",
    "TellingContext",
    "Term",
    "TlsConfig",
    "Txn",
    "TxnResult",
    "check_data_dir",
    "find_place",
    "is_outcome_unknown",
    "member_settings",
    "own_settings",
    "prefix_end",
    "roster_differences",
    "roster_of",
    "start_etcd",
]

_MODULE_OF: Final = {
    "Command": "etcdcore.apply.commands",
    "Compaction": "etcdcore.apply.commands",
    "Compare": "etcdcore.apply.commands",
    "DeleteRange": "etcdcore.apply.commands",
    "LeaseGrant": "etcdcore.apply.commands",
    "LeaseRevoke": "etcdcore.apply.commands",
    "Op": "etcdcore.apply.commands",
    "Put": "etcdcore.apply.commands",
    "Range": "etcdcore.apply.commands",
    "Txn": "etcdcore.apply.commands",
    "CompactionResult": "etcdcore.apply.results",
    "DeleteRangeResult": "etcdcore.apply.results",
    "LeaseGrantResult": "etcdcore.apply.results",
    "LeaseRevokeResult": "etcdcore.apply.results",
    "Outcome": "etcdcore.apply.results",
    "PutResult": "etcdcore.apply.results",
    "RangeResult": "etcdcore.apply.results",
    "TxnResult": "etcdcore.apply.results",
    "own_settings": "etcdcore.bootstrap.static",
    "Roster": "etcdcore.config.initial_cluster",
    "check_data_dir": "etcdcore.storage.datadir",
    "find_place": "etcdcore.bootstrap.join",
    "roster_of": "etcdcore.bootstrap.join",
    "roster_differences": "etcdcore.bootstrap.differences",
    "member_settings": "etcdcore.bootstrap.static",
    "ConfigError": "etcdcore.config.errors",
    "MemberConfig": "etcdcore.config.settings",
    "ServerConfig": "etcdcore.config.settings",
    "TlsConfig": "etcdcore.config.settings",
    "Etcd": "etcdcore.embed",
    "start_etcd": "etcdcore.embed",
    "CoreError": "etcdcore.errors",
    "EngineError": "etcdcore.errors",
    "MemberExists": "etcdcore.errors",
    "MemberNotFound": "etcdcore.errors",
    "NoLeader": "etcdcore.errors",
    "NoSpace": "etcdcore.errors",
    "NotLeader": "etcdcore.errors",
    "PeerUrlsExist": "etcdcore.errors",
    "RevisionCompacted": "etcdcore.errors",
    "ServerStopped": "etcdcore.errors",
    "is_outcome_unknown": "etcdcore.errors",
    "Member": "etcdcore.member.member",
    "OrderListener": "etcdcore.member.proposals",
    "Proposal": "etcdcore.member.proposals",
    "RevisionListener": "etcdcore.member.proposals",
    "RecoveryReport": "etcdcore.member.state.recovery",
    "StartError": "etcdcore.rpc.listening",
    "LogOutput": "etcdcore.logs.output",
    "PeerPort": "etcdcore.server.peer_port",
    "HandshakeWitness": "etcdcore.rpc.secure_port",
    "SecurePort": "etcdcore.rpc.secure_port",
    "EtcdServer": "etcdcore.server.server",
    "StorageError": "etcdcore.storage.errors",
    "TellingContext": "etcdcore.tls.context",
    "KeyEvent": "etcdcore.types",
    "KeyValue": "etcdcore.types",
    "MemberId": "etcdcore.types",
    "Term": "etcdcore.types",
    "prefix_end": "etcdcore.types",
}
"""The module that defines each public name."""


def __getattr__(name: str) -> object:
    if name in _MODULE_OF:
        found = getattr(import_module(_MODULE_OF[name]), name)
    elif name.isidentifier() and not name.startswith("_") and find_spec(f"{__name__}.{name}"):
        # Programs may use `etcdcore.errors.NoSpace` after a plain `import etcdcore`.
        found = import_module(f"{__name__}.{name}")
    else:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    globals()[name] = found
    return found


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})


__version__ = "0.1.0"

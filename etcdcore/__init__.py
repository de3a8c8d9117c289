"""An etcd v3 server in Python: Raft, write-ahead log, MVCC store, leases, watches and etcd's gRPC API.

It knows nothing of ZooKeeper. The names imported here are the whole door to the package; `zkbridge` reaches it through
`zkbridge.backend.embedded`, and for a port with TLS through `zkbridge.server.secure_door`. Each is imported when it is
asked for: `etcdcore --version` does not wait for a store, nor a member without ports for gRPC, HTTP and TLS.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from etcdcore.apply.commands import Command as Command
    from etcdcore.apply.commands import Compaction as Compaction
    from etcdcore.apply.commands import Compare as Compare
    from etcdcore.apply.commands import DeleteRange as DeleteRange
    from etcdcore.apply.commands import LeaseGrant as LeaseGrant
    from etcdcore.apply.commands import LeaseRevoke as LeaseRevoke
    from etcdcore.apply.commands import Op as Op
    from etcdcore.apply.commands import Put as Put
    from etcdcore.apply.commands import Range as Range
    from etcdcore.apply.commands import Txn as Txn
    from etcdcore.apply.results import CompactionResult as CompactionResult
    from etcdcore.apply.results import DeleteRangeResult as DeleteRangeResult
    from etcdcore.apply.results import LeaseGrantResult as LeaseGrantResult
    from etcdcore.apply.results import LeaseRevokeResult as LeaseRevokeResult
    from etcdcore.apply.results import Outcome as Outcome
    from etcdcore.apply.results import PutResult as PutResult
    from etcdcore.apply.results import RangeResult as RangeResult
    from etcdcore.apply.results import TxnResult as TxnResult
    from etcdcore.bootstrap import member_settings as member_settings
    from etcdcore.bootstrap import own_settings as own_settings
    from etcdcore.config import ConfigError as ConfigError
    from etcdcore.config import MemberConfig as MemberConfig
    from etcdcore.config import ServerConfig as ServerConfig
    from etcdcore.config import TlsConfig as TlsConfig
    from etcdcore.embed import Etcd as Etcd
    from etcdcore.embed import start_etcd as start_etcd
    from etcdcore.errors import CoreError as CoreError
    from etcdcore.errors import EngineError as EngineError
    from etcdcore.errors import MemberExists as MemberExists
    from etcdcore.errors import MemberNotFound as MemberNotFound
    from etcdcore.errors import NoLeader as NoLeader
    from etcdcore.errors import NoSpace as NoSpace
    from etcdcore.errors import NotLeader as NotLeader
    from etcdcore.errors import PeerUrlsExist as PeerUrlsExist
    from etcdcore.errors import RevisionCompacted as RevisionCompacted
    from etcdcore.errors import ServerStopped as ServerStopped
    from etcdcore.founding import Roster as Roster
    from etcdcore.listening import StartError as StartError
    from etcdcore.log_output import LogOutput as LogOutput
    from etcdcore.member.member import Member as Member
    from etcdcore.member.proposals import OrderListener as OrderListener
    from etcdcore.member.proposals import Proposal as Proposal
    from etcdcore.member.proposals import RevisionListener as RevisionListener
    from etcdcore.member.recovery import RecoveryReport as RecoveryReport
    from etcdcore.peer_port import PeerPort as PeerPort
    from etcdcore.roster.differences import roster_differences as roster_differences
    from etcdcore.roster.newcomer import find_place as find_place
    from etcdcore.roster.newcomer import roster_of as roster_of
    from etcdcore.rpc.secure_port import HandshakeWitness as HandshakeWitness
    from etcdcore.rpc.secure_port import SecurePort as SecurePort
    from etcdcore.server import EtcdServer as EtcdServer
    from etcdcore.storage.errors import StorageError as StorageError
    from etcdcore.tls_context import TellingContext as TellingContext
    from etcdcore.types import KeyEvent as KeyEvent
    from etcdcore.types import KeyValue as KeyValue
    from etcdcore.types import MemberId as MemberId
    from etcdcore.types import Term as Term
    from etcdcore.types import prefix_end as prefix_end

_HOMES: Final = {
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
    "own_settings": "etcdcore.bootstrap",
    "Roster": "etcdcore.founding",
    "find_place": "etcdcore.roster.newcomer",
    "roster_of": "etcdcore.roster.newcomer",
    "roster_differences": "etcdcore.roster.differences",
    "member_settings": "etcdcore.bootstrap",
    "ConfigError": "etcdcore.config",
    "MemberConfig": "etcdcore.config",
    "ServerConfig": "etcdcore.config",
    "TlsConfig": "etcdcore.config",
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
    "Member": "etcdcore.member.member",
    "OrderListener": "etcdcore.member.proposals",
    "Proposal": "etcdcore.member.proposals",
    "RevisionListener": "etcdcore.member.proposals",
    "RecoveryReport": "etcdcore.member.recovery",
    "StartError": "etcdcore.listening",
    "LogOutput": "etcdcore.log_output",
    "PeerPort": "etcdcore.peer_port",
    "HandshakeWitness": "etcdcore.rpc.secure_port",
    "SecurePort": "etcdcore.rpc.secure_port",
    "EtcdServer": "etcdcore.server",
    "StorageError": "etcdcore.storage.errors",
    "TellingContext": "etcdcore.tls_context",
    "KeyEvent": "etcdcore.types",
    "KeyValue": "etcdcore.types",
    "MemberId": "etcdcore.types",
    "Term": "etcdcore.types",
    "prefix_end": "etcdcore.types",
}
"""Where each name is defined."""


def __getattr__(name: str) -> object:
    module = _HOMES.get(name)
    if module is None:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    found = getattr(import_module(module), name)
    globals()[name] = found
    return found


__version__ = "0.1.0"

"""The interface through which the HTTP monitoring ports read the server's state."""

from abc import abstractmethod

from etcdcore.prometheus import Family
from zkbridge.protocol.four_letter import FourLetterStatus
from zkbridge.protocol.quorum import QuorumStatus
from zkbridge.tree.acl import Acl


class AdminStatus(FourLetterStatus):
    """The server state that the AdminServer, the probes and `/metrics` need beyond that of the four-letter words.

    Long listings are read in slices while the server keeps running, so they are not consistent snapshots.
    """

    @abstractmethod
    def why_not_serving(self) -> str:
        """Returns the reason why clients are refused, or "" while they are served."""

    @abstractmethod
    def own_metrics(self, with_process: bool) -> list[Family]:
        """Returns the metrics that ZooKeeper lacks: the bridge's, the store's and, optionally, the process's."""

    @abstractmethod
    def quorum(self) -> QuorumStatus | None:
        """Returns this server's view of its ensemble, or None if it is not in one."""

    @abstractmethod
    def last_snapshot(self) -> tuple[int, int]:
        """Returns the zxid and the Unix time, in seconds, of the store's last checkpoint, or (-1, -1)."""

    @abstractmethod
    def initial_configuration(self) -> str:
        """Returns the settings that the server started with, as the text of a zoo.cfg."""

    @abstractmethod
    def root_acl(self) -> Acl: ...

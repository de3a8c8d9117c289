"""The interface through which the HTTP monitoring ports read the server's state."""

from abc import abstractmethod

from etcdcore.prometheus import Family
from zkbridge.protocol.four_letter import FourLetterStatus
from zkbridge.protocol.quorum import QuorumStatus
from zkbridge.tree.acl import Acl


class AdminStatus(FourLetterStatus):
    """The interface through which the AdminServer, the health probes and `/metrics` read the server's state.

    It extends the interface of the four-letter words. The state may change while a caller iterates over a long result,
    so such a result is not a consistent snapshot.
    """

    @abstractmethod
    def why_not_serving(self) -> str:
        """Returns the reason why clients are refused, or "" while they are served."""

    @abstractmethod
    def own_metrics(self, with_process: bool) -> list[Family]:
        """Returns the Prometheus metrics that ZooKeeper does not have: those of zkbridge and of its etcd store.

        `with_process` adds the metrics of the operating-system process.
        """

    @abstractmethod
    def quorum(self) -> QuorumStatus | None:
        """Returns the state of the ensemble as this server knows it, or None if the server is not in an ensemble."""

    @abstractmethod
    def last_snapshot(self) -> tuple[int, int]:
        """Returns the zxid and the Unix time in seconds of the etcd store's last snapshot on disk, or (-1, -1)."""

    @abstractmethod
    def initial_configuration(self) -> str:
        """Returns the settings that the server started with, as the text of a zoo.cfg."""

    @abstractmethod
    def root_acl(self) -> Acl: ...

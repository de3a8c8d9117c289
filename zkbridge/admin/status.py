"""What the monitoring ports ask of the server, beyond what the four-letter words do."""

from abc import abstractmethod

from etcdcore.prometheus import Family
from zkbridge.protocol.four_letter import FourLetterStatus
from zkbridge.protocol.quorum import QuorumStatus
from zkbridge.tree.acl import Acl


class AdminStatus(FourLetterStatus):
    """Listings that may be long come step by step: the server's tables change between two steps, so a long answer is of
    no single moment."""

    @abstractmethod
    def why_not_serving(self) -> str:
        """Empty while clients are served."""

    @abstractmethod
    def own_metrics(self, with_process: bool) -> list[Family]:
        """What ZooKeeper has no name for: of the bridge, of the store, and, if asked for, of the process."""

    @abstractmethod
    def quorum(self) -> QuorumStatus | None:
        """None: this server is standalone."""

    @abstractmethod
    def last_snapshot(self) -> tuple[int, int]:
        """(zxid, Unix time in seconds) of the store's last checkpoint; -1 for both before there is one."""

    @abstractmethod
    def initial_configuration(self) -> str:
        """What the server was started with, in the form of a zoo.cfg."""

    @abstractmethod
    def root_acl(self) -> Acl: ...

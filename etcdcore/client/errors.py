"""The client's own subclasses of `rpc.status.EtcdError`."""

from typing import Final

from etcdcore.errors import OUT_OF_RANGE
from etcdcore.rpc.status import EtcdError

NOT_FOUND: Final = 5


class WatchCompacted(EtcdError):
    """A watch cannot continue, because the next revision that it needs has been compacted.

    To recover, read the keys again and start a new watch after the revision of that read.
    """

    def __init__(self, compact_revision: int) -> None:
        super().__init__(OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted")
        self.compact_revision: Final = compact_revision
        """The oldest revision from which a watch can still start."""


class LeaseLost(EtcdError):
    """A lease that the client was keeping alive has expired or was revoked."""

    def __init__(self, lease_id: int) -> None:
        super().__init__(NOT_FOUND, "etcdserver: requested lease not found")
        self.lease_id: Final = lease_id

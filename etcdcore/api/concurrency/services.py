"""Registers the Lock and Election services, on top of any channel that offers KV, Watch and Lease."""

from etcdcore.api.calls.tasks import CallTasks, TaskMethod, TaskServerStreamMethod
from etcdcore.api.concurrency.election import CAMPAIGN, LEADER, OBSERVE, PROCLAIM, RESIGN, ElectionService
from etcdcore.api.concurrency.lock import LOCK, UNLOCK, LockService
from etcdcore.rpc.calls import MethodTable
from etcdcore.rpc.channel import Channel


def add_lock_and_election(table: MethodTable, tasks: CallTasks, channel: Channel) -> None:
    locks = LockService(channel)
    elections = ElectionService(channel)
    for path, handler in (
        (LOCK, locks.lock),
        (UNLOCK, locks.unlock),
        (CAMPAIGN, elections.campaign),
        (PROCLAIM, elections.proclaim),
        (LEADER, elections.leader),
        (RESIGN, elections.resign),
    ):
        table.add(TaskMethod(path, tasks, handler))
    table.add(TaskServerStreamMethod(OBSERVE, tasks, elections.observe))

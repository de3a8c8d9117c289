"""An etcd client that sends puts, transactions and linearizable reads to one member, and records them."""

from __future__ import annotations

from typing import Final

from etcdcore import CoreError, Outcome, Proposal, Put, PutResult, Range, Txn, TxnResult, is_outcome_unknown
from etcdcore.apply.commands import EQUAL, TARGET_VALUE, Compare
from tests.simulation.ensemble.checker import EnsembleChecker, Operation
from tests.simulation.ensemble.machine import MemberMachine
from tests.simulation.harness.server import MemberProcess


class _Answer(Proposal):
    """Records the outcome of one operation."""

    def __init__(self, process: MemberProcess, operation: Operation) -> None:
        self._process: Final = process
        self._operation: Final = operation
        self._is_answered = False

    def _answer(self) -> None:
        assert not self._is_answered, f"{self._operation} was answered twice"
        self._is_answered = True
        self._operation.is_unknown = False

    def applied(self, result: Outcome | int) -> None:
        self._answer()
        operation = self._operation
        operation.answered_s = self._process.loop.time()
        if isinstance(result, int):
            member = self._process.member
            found = member.range(Range(operation.key))
            assert not isinstance(found, CoreError)
            operation.read = found.kvs[0].value if found.kvs else b""
            operation.revision = found.revision
        elif isinstance(result, PutResult) or (isinstance(result, TxnResult) and result.succeeded):
            operation.revision = result.revision
        elif isinstance(result, CoreError):
            operation.error = result.text

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        self._answer()
        # etcd's clients see the error alone, and programs that embed a member see both.
        self._operation.is_unknown = not is_decided and is_outcome_unknown(error)
        self._operation.error = error.text


class Client:
    """An etcd client that submits operations to one member without waiting for the results.

    If that member dies, the outcome of the pending operations stays unknown.
    """

    def __init__(self, checker: EnsembleChecker, machine: MemberMachine) -> None:
        self._checker: Final = checker
        self._machine: Final = machine
        self._number = 0

    def _begin(self, process: MemberProcess, key: bytes, written: bytes) -> _Answer:
        self._number += 1
        operation = Operation(process.loop.name, self._number, key, written, process.loop.time(), is_unknown=True)
        self._checker.operations.append(operation)
        return _Answer(process, operation)

    def put(self, key: bytes) -> None:
        """Puts a unique value."""
        process = self._machine.process
        if process is None or process.outcome is not None:
            return
        value = b"%s/%d" % (process.loop.name.encode(), self._number)
        process.member.submit(Put(key, value), self._begin(process, key, value))

    def swap(self, key: bytes) -> None:
        """Sends a compare-and-swap, which puts a unique value if the key still has the value seen on the client's
        member.
        """
        process = self._machine.process
        if process is None or process.outcome is not None:
            return
        value = b"%s/%d" % (process.loop.name.encode(), self._number)
        found = process.member.range(Range(key))
        assert not isinstance(found, CoreError)
        before = found.kvs[0].value if found.kvs else b""
        txn = Txn((Compare(TARGET_VALUE, EQUAL, key, before),), (Put(key, value),), ())
        process.member.submit(txn, self._begin(process, key, value))

    def read(self, key: bytes) -> None:
        """Reads the key linearizably."""
        process = self._machine.process
        if process is not None and process.outcome is None:
            process.member.read_index(self._begin(process, key, b""))

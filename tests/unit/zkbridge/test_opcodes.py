"""Checks the list of opcodes against the handler tables."""

from zkbridge import opcodes
from zkbridge.server.frontend.read_requests import ReadRequests
from zkbridge.server.statistics import Namespaces
from zkbridge.server.writes.planners import PLANNERS
from zkbridge.tree.replica import Replica
from zkbridge.watches.table import WatchTable

OF_NO_REQUEST = ("PING_XID", "ERROR", "SETTLE_PARENTS")
ALL = {name: value for name, value in vars(opcodes).items() if isinstance(value, int) and name not in OF_NO_REQUEST}
IN_THE_DISPATCHER = {opcodes.AUTH, opcodes.SASL, opcodes.SYNC}
NEVER_FROM_A_CLIENT = {opcodes.CREATE_SESSION, opcodes.DELETE_CONTAINER}
ONLY_IN_A_MULTI = {opcodes.CHECK}


def test_every_opcode_has_exactly_one_handler() -> None:
    reads = set(ReadRequests(Replica(), WatchTable(), Namespaces()).handlers)
    tables = [reads, set(PLANNERS), IN_THE_DISPATCHER, NEVER_FROM_A_CLIENT, ONLY_IN_A_MULTI]
    for name, opcode in ALL.items():
        assert sum(opcode in table for table in tables) == 1, name
    assert set().union(*tables) == set(ALL.values())


def test_no_two_names_have_one_number() -> None:
    assert len(set(ALL.values())) == len(ALL)


def test_every_opcode_that_a_session_may_send_has_a_short_name() -> None:
    silent = {opcodes.AUTH, opcodes.SASL}
    assert set(ALL.values()) - silent == set(opcodes.SHORT_NAMES)

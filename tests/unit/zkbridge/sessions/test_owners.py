"""Tests which server expires a session when several servers are running."""

from zkbridge.sessions.owners import SessionOwners


def owners(own: str, *live: str) -> SessionOwners:
    found = SessionOwners()
    found.set_own_name(own)
    found.update_live(frozenset(live))
    return found


def test_an_unnamed_server_expires_sessions_that_name_no_server() -> None:
    assert SessionOwners().is_responsible_for("")


def test_a_server_expires_its_own_sessions_and_the_lowest_one_those_of_dead_servers() -> None:
    bridges = [owners(own, "3", "7") for own in ("3", "7")]
    assert [bridge.is_responsible_for("7") for bridge in bridges] == [False, True]
    assert [bridge.is_responsible_for("5") for bridge in bridges] == [True, False]


def test_updating_the_live_servers_returns_those_that_disappeared() -> None:
    bridge = owners("3", "3", "7")
    assert bridge.update_live(frozenset({"3", "8"})) == {"7"}
    assert bridge.update_live(frozenset({"3", "8"})) == set()

"""Checks which of zkCli's events a transcript omits and which it keeps."""

from integration.zkcli.transcript import MARKER, events_of

CONNECTED = "state:SyncConnected type:None path:null zxid: -1"
DISCONNECTED = "state:Disconnected type:None path:null zxid: -1"
REFUSED = "state:AuthFailed type:None path:null zxid: -1"
CLOSED = "state:Closed type:None path:null zxid: -1"
CHANGED = "state:SyncConnected type:NodeDataChanged path:/a zxid: 3"
COMMANDS = ["get -w /a", "connect ADDRESS", "ls /", "quit"]


def printed(*events: list[str]) -> str:
    """Builds zkCli output. Each argument lists the events that were printed during one command."""
    parts: list[str] = []
    for number, during_command in enumerate(events):
        parts += [f"\nWATCHER::\n\nWatchedEvent {event}\n" for event in during_command]
        if number < len(events) - 1:
            parts.append(MARKER.format(number) + "\n")
    return "".join(parts)


def test_the_end_of_a_client_is_left_out_with_and_without_a_disconnection() -> None:
    quiet = printed([CONNECTED, CHANGED], [CLOSED, CONNECTED], [], [])
    busy = printed([CONNECTED, CHANGED], [DISCONNECTED, CONNECTED], [CLOSED], [DISCONNECTED])
    assert events_of(quiet, COMMANDS) == events_of(busy, COMMANDS) == [CONNECTED, CHANGED, CONNECTED]


def test_a_disconnection_before_any_client_was_closed_is_kept() -> None:
    assert DISCONNECTED in events_of(printed([CONNECTED, DISCONNECTED, CONNECTED], [CLOSED], [], []), COMMANDS)


def test_a_closed_client_hides_one_disconnection_and_no_more() -> None:
    found = events_of(printed([CONNECTED], [DISCONNECTED, CONNECTED], [DISCONNECTED], []), COMMANDS)
    assert found.count(DISCONNECTED) == 1


def test_a_refusal_that_was_lost_with_its_connection_is_recorded_once() -> None:
    lost = [CONNECTED, CHANGED, DISCONNECTED, CONNECTED, DISCONNECTED, CONNECTED, REFUSED]
    assert events_of(printed(lost), ["addauth nosuchscheme x"]) == [CONNECTED, CHANGED, REFUSED]


def test_a_new_connection_that_no_refusal_follows_is_kept() -> None:
    events = [CONNECTED, DISCONNECTED, CONNECTED, CHANGED, REFUSED]
    assert events_of(printed(events), ["addauth nosuchscheme x"]) == events

"""A slow start is a warning; only a write that failed makes it an error."""

from zkbridge.server.start_report import report_wait


def test_merely_waiting_is_a_warning_that_blames_nothing() -> None:
    report = report_wait(is_out_of_space=False, unavailable_reason="")
    assert (report.level, report.event) == ("warning", "store_awaited")
    assert "none has failed" in report.reason
    assert "free some space" not in report.cure


def test_a_write_without_room_is_an_error_that_names_the_cure() -> None:
    report = report_wait(is_out_of_space=True, unavailable_reason="")
    assert (report.level, report.event) == ("error", "store_not_writable")
    assert "free some space" in report.cure


def test_a_store_that_cannot_be_reached_is_named_with_its_endpoints() -> None:
    report = report_wait(is_out_of_space=False, unavailable_reason="connection refused")
    assert (report.level, report.reason) == ("warning", "connection refused")
    assert "--etcd-endpoints" in report.cure


def test_a_member_that_gets_a_snapshot_says_so_and_blames_no_disk() -> None:
    report = report_wait(is_out_of_space=False, unavailable_reason="", is_catching_up=True)
    assert report.level == "info" and "snapshot" in report.reason and "disk" not in report.cure

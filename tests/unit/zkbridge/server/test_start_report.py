"""Tests that a slow start is logged as a warning, and as an error only if a write has failed."""

from zkbridge.server.start_report import report_wait


def test_waiting_without_a_failure_is_a_warning() -> None:
    report = report_wait(is_out_of_space=False, unavailable_reason="")
    assert (report.level, report.event) == ("warning", "store_awaited")
    assert "none has failed" in report.reason
    assert "free some space" not in report.remedy


def test_a_full_disk_is_an_error_with_a_remedy() -> None:
    report = report_wait(is_out_of_space=True, unavailable_reason="")
    assert (report.level, report.event) == ("error", "store_not_writable")
    assert "free some space" in report.remedy


def test_a_store_that_cannot_be_reached_is_named_with_its_endpoints() -> None:
    report = report_wait(is_out_of_space=False, unavailable_reason="connection refused")
    assert (report.level, report.reason) == ("warning", "connection refused")
    assert "--etcd-endpoints" in report.remedy


def test_a_member_that_receives_a_snapshot_reports_that_and_not_its_disk() -> None:
    report = report_wait(is_out_of_space=False, unavailable_reason="", is_catching_up=True)
    assert report.level == "info" and "snapshot" in report.reason and "disk" not in report.remedy

"""Tests that acknowledged writes survive kills, torn logs, full disks and failed syncs of real processes."""

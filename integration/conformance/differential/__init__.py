"""Plays seeded random scripts on zkbridge and on ZooKeeper and compares the replies. Start at `test_differential`."""

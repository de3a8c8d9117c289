"""Runs unmodified ZooKeeper clients (kazoo, Java, Curator, C, Go) and their own test suites against zkbridge."""

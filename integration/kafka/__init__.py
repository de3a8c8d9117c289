"""Runs real Kafka 3.9 brokers in ZooKeeper mode against the server under test."""

"""Compares how zkbridge and ZooKeeper read zoo.cfg files and JVM flags, and what the settings do."""

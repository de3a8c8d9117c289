"""Compares an ensemble of zkbridge servers with a ZooKeeper ensemble, as operators and clients see them."""

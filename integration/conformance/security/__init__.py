"""Compares TLS and SASL authentication on zkbridge and on ZooKeeper."""

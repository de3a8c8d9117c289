"""Compares the four-letter words and the AdminServer of zkbridge with those of ZooKeeper."""

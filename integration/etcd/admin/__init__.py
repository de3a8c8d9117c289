"""Tests administration and authentication by running the same script on etcdcore and on the real etcd.

The responses must be equal field by field, except for ids and tokens.
"""

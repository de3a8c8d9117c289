"""Scripted tests of one server on an in-memory store: reply order, flow control, and long work that must yield.

Start with `world`. `memory_backend` is the store, which applies a write only when the test asks it to.
"""

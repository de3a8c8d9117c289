"""Scripted tests of one bridge on an in-memory store: reply order, flow control and the slicing of long work.

Start with `world`. `memory_backend` is the store, which applies a write only when the test asks it to.
"""

"""Variants of the two ensemble scenarios. Each one injects a particular fault or measures a particular effect."""

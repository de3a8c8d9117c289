"""Turns flags, environment variables and a zoo.cfg into one validated `Config`. Start with `load`."""

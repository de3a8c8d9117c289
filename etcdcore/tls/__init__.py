"""Reads certificates and builds TLS contexts."""

"""Reads PEM files (`pem`), builds TLS contexts (`context`) and manages a port's certificates (`certificates`).

zkbridge shares `pem` and `context`. The package imports only `config`, `logs`, `storage` and `text_files`.
"""

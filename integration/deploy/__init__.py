"""Tests of the Kubernetes manifests and the systemd unit in docker/: they are valid, and what they start works.

A misspelt field, a probe of a closed port or a name that does not resolve fails a test here. `kubelet` runs pods as
local processes.
"""

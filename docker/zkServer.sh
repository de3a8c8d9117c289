#!/bin/sh
# Replaces ZooKeeper's script in health checks: `zkServer.sh status` prints the mode and exits with 0 or 1.
exec /opt/zkbridge/bin/python -P -m zkbridge.image zkServer.sh "$@"

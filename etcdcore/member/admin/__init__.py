"""Operators' requests to a member: alarms, membership changes and authentication."""

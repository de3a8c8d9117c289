"""Operators' requests to a member: alarms, membership changes and authentication.

Start with `administration`. May import `member.leader_calls`, `member.driver` and the layers below them.
"""

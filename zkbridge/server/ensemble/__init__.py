"""The ensemble mode: forwarding to the leader, quorum loss and reconfig.

Start with `mode`; `follower` forwards a write and `leader` plans it. Only `app` imports this package.
"""

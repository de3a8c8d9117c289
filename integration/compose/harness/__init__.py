"""Controls Docker for the compose tests.

`engine` finds or starts a Docker engine, `images` pulls or builds images, `project` runs one compose file, and
`container` runs one container. May import `integration.peers`.
"""

"""Reads the settings that launch scripts and container images pass to a ZooKeeper server outside its zoo.cfg.

- `jvm_flags`: the conversion of JVM flags into settings. Start reading there.
- `scripts`: the execution of shell scripts that set JVM flags, such as java.env.
- `image_variables`: the environment variables of ZooKeeper's container images.

This package must not import `config.load`.
"""

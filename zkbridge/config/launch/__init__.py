"""Reads the settings that launch scripts and container images pass to a ZooKeeper server outside its zoo.cfg.

`scripts` runs java.env and similar scripts, `jvm_flags` turns the resulting JVM flags into settings, and
`image_variables` reads the environment variables of container images. Start with `jvm_flags`. This package must not
import `config.load`.
"""

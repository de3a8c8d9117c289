"""The settings that reach a ZooKeeper server past its zoo.cfg, through the scripts and images that launch it.

`scripts` runs java.env and its relatives, `jvm_flags` turns the resulting JVM flags into settings, and
`image_variables` reads the variables of container images. They import the table of keys, never `config`.
"""

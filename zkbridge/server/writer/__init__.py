"""The writer role, which lets a server change the tree, and the tasks that run only on the writer.

In reading order: `role`, `format_mark`, `reaper`. The package imports no other subpackage of `server`.
"""

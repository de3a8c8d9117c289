"""Tests of the documents: links and citations resolve, and the commands in them run.

`pages` parses Markdown. `programs` provides the commands that pages call (etcdctl, zkCli.sh, Kafka's scripts) under
their usual names. `session` runs one page from top to bottom in its own network namespace.

Rules for a page:
1. A `sh` block holds commands. All blocks of a page share one shell, so later blocks can use what earlier ones start.
2. A `python` or `java` block is a program, run at that point. Java programs have Curator's jars.
3. `<!-- file: NAME -->` before a block writes the block to a file in the session's directory.
4. `<!-- not run: REASON -->` before a block keeps it from being run.
5. `<!-- listens: PORT PORT -->` must precede a block that starts servers with `&`. Later blocks wait for those ports.
6. Every other block is `text`, or a configuration language such as `yaml`.
"""

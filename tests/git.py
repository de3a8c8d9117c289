"""Runs git in the repositories that tests create, independently of the developer's own git settings."""

import os
import subprocess

SETTINGS = ("-c", "user.name=Test", "-c", "user.email=test@example.net")


def git(root, *arguments, date=None):
    """Runs a git command in `root`, with `date` as the commit date if given. Raises CalledProcessError."""
    environment = {**os.environ, "GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_NOSYSTEM": "1"}
    if date is not None:
        environment["GIT_COMMITTER_DATE"] = date
    subprocess.run(["git", *SETTINGS, *arguments], cwd=root, env=environment, check=True, capture_output=True)

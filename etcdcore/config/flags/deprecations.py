"""The warning for each flag that etcd 3.6 deprecates.

Each warning begins with `--<flag> is deprecated`, as in etcd, so the same log search works for etcd and etcdcore.
"""

from typing import Final

from etcdcore.config.flags.table import Flag

_GATE: Final = "feature-gates:"
_WITHOUT_SUCCESSOR: Final = frozenset({"max-snapshots", "v2-deprecation"})


def deprecation(flag: Flag) -> str:
    """Returns the warning to log when `flag` is set, or an empty string if the flag is not deprecated."""
    if flag.name in _WITHOUT_SUCCESSOR:
        return f"--{flag.name} is deprecated and has no effect here; remove it"
    if not flag.renamed:
        return ""
    if flag.renamed.startswith(_GATE):
        return f"--{flag.name} is deprecated; set {flag.renamed.removeprefix(_GATE)} in --feature-gates instead"
    return f"--{flag.name} is deprecated; its new name is --{flag.renamed}"

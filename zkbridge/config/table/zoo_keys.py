"""The index of all known zoo.cfg keys, derived from `settings` and `unused_keys`."""

import re
from typing import Any, Final

from etcdcore.masking import Masker
from zkbridge.config.table.key import Kind, Outcome, ZooKey
from zkbridge.config.table.setting import Choice, Setting
from zkbridge.config.table.settings import SETTINGS
from zkbridge.config.table.unused_keys import UNUSED_KEYS


def key_of(setting: Setting[Any]) -> ZooKey:
    """Builds the description of a setting's zoo.cfg key. The setting must have such a key."""
    return ZooKey(
        setting.key,
        Outcome.WORKS,
        setting.help,
        setting.kind,
        choices=setting.choices if isinstance(setting, Choice) and setting.kind is not Kind.TEXT else (),
        is_secret=setting.is_secret,
        is_lenient=setting.is_lenient,
        restricts=setting.restricts,
        grants=setting.grants,
        is_bare=setting.is_bare,
    )


KEYS: Final = (*(key_of(setting) for setting in SETTINGS if setting.key), *UNUSED_KEYS)
KEY_MASKER: Final = Masker({key.name: key.is_secret for key in KEYS})
_BY_NAME: Final = {key.name: key for key in KEYS}
_PATTERNS: Final = tuple(
    (re.compile(re.escape(key.name[:-1]) + r".+", re.DOTALL), key) for key in KEYS if key.name.endswith((".N", ".*"))
)


def find_key(name: str) -> ZooKey | None:
    """Looks up a zoo.cfg key by its name without the prefix `zookeeper.`. Returns None for an unknown key."""
    found = _BY_NAME.get(name)
    if found is not None:
        return found
    for pattern, key in _PATTERNS:
        if pattern.fullmatch(name):
            return key
    # ZooKeeper recognizes groups and weights by these prefixes, even without a dot.
    for prefix in ("group", "weight"):
        if name.startswith(prefix):
            return _BY_NAME[prefix + ".N"]
    return None


def restrictions_in(text: str) -> list[str]:
    """Returns the names of the access-restricting system properties that occur in `text`.

    The text may be shell code or JVM flags, and need not be well-formed.
    """
    names = re.findall(r"(?:-D(?!zookeeper\.)|zookeeper\.|(?=java\.security\.))(\w[\w.]{0,100})(?![\w./-])", text)
    return [name for name in dict.fromkeys(names) if (key := find_key(name)) is not None and key.restricts]

"""Masks secrets wherever zkbridge or etcdcore shows a setting: in web pages, logs, errors and reports.

A `Masker` is built from a program's list of settings, which marks the secret ones. An unknown setting counts as secret
if its name suggests a secret. Free text is searched for `password=...` and for credentials in URLs.
"""

import re
from collections.abc import Mapping, MutableMapping, Sequence
from typing import Final

from etcdcore.spelling import closest, fold

MASK: Final = "***"

_PASSWORD: Final = r"pas{1,3}w|passphrase|pwd|secret|credential|super[._-]?digest|storepass|keypass"
_SECRET_WORD: Final = re.compile(rf"{_PASSWORD}|token|(?:api|access|private)[._-]?key|(?<![a-z])pass(?![a-z])", re.I)
_NAMES_A_FILE: Final = re.compile(r"(?:path|file|location)\Z", re.I)
_ASSIGNMENT: Final = re.compile(
    rf"""((?:{_PASSWORD})[\w.-]{{0,64}})=(?:"[^"\n]*"|'[^'\n]*'|\S*?(?=['"][,:;]?(?:\s|\Z)|\s|\Z))""", re.I
)
_URL_CREDENTIALS: Final = re.compile(r"(?<=://)(?:(?!://)\S){1,512}@")
# Log fields can hold a client's text, so the few colons allowed here keep the search linear.
_ADDRESS_CREDENTIALS: Final = re.compile(
    r"(?<![\w.:/-])[\w.-]{1,128}+:(?!//)(?:[^\s,:]{0,256}+:){0,3}[^\s,:]{1,256}@(?=[\w.\[\]:-]{1,256}:\d)"
)


def resembles_secret(text: str) -> bool:
    """Returns whether a name or a comment contains a word such as `password`."""
    return _SECRET_WORD.search(text) is not None


def mask_text(text: str) -> str:
    """Masks the values of password assignments and the credentials of URLs in the text."""
    if "@" in text:
        text = _ADDRESS_CREDENTIALS.sub(f"{MASK}@", _URL_CREDENTIALS.sub(f"{MASK}@", text))
    if "=" in text:
        text = _ASSIGNMENT.sub(lambda found: found[0] if _NAMES_A_FILE.search(found[1]) else f"{found[1]}={MASK}", text)
    return text


def mask_log_event(_logger: object, _method: str, event: MutableMapping[str, object]) -> Mapping[str, object]:
    """A structlog processor that applies `mask_text` to every field. It goes right before the renderer."""
    return {name: _mask_field(value) for name, value in event.items()}


def _mask_field(value: object) -> object:
    if isinstance(value, str | BaseException):
        return mask_text(str(value))
    if isinstance(value, list | tuple):
        return [_mask_field(item) for item in value]
    if isinstance(value, dict):
        return {name: _mask_field(item) for name, item in value.items()}
    return value


class Masker:
    """Masks the values of a program's secret settings.

    `marks` maps each setting's name, without leading dashes, to True if the setting is secret.
    """

    def __init__(self, marks: Mapping[str, bool]) -> None:
        self._marks: Final = {fold(name): is_secret for name, is_secret in marks.items()}
        self._secret_names: Final = [name for name, is_secret in marks.items() if is_secret]
        self._secret_patterns: Final = ["(?i)" + re.sub("[._-]", "[._-]?", name) for name in self._secret_names]

    def is_secret(self, name: str) -> bool:
        """Returns whether the setting is marked as secret, or is unknown and resembles a secret."""
        marked = self._marks.get(fold(name))
        if marked is not None:
            return marked
        if resembles_secret(name):
            return _NAMES_A_FILE.search(name) is None
        # The first test is cheaper. The second exempts a name that is closer to a public setting.
        return closest(name, self._secret_names) is not None and self._marks.get(
            closest(name, self._marks) or "", False
        )

    def name(self, name: str) -> str:
        """Returns a setting's name, as the user typed it, in a form that is safe to display.

        A user who forgets the `=` types the secret as part of the name, as in `--passwordabc`. So any text that follows
        the name of a secret setting is masked.
        """
        if fold(name) not in self._marks:
            for pattern in self._secret_patterns:
                found = re.search(pattern, name)
                if found is not None and found.end() < len(name):
                    return name[: found.end()] + MASK
        return mask_text(name)

    def value(self, name: str, value: str) -> str:
        """Returns a setting's value for display, with secrets masked."""
        if value and self.is_secret(name):
            return MASK
        # A password inside another value may contain spaces, so everything after it is dropped too.
        masked = mask_text(value)
        start, found, _ = masked.partition(f"={MASK}")
        return start + found if found and masked != value else masked

    def arguments(self, arguments: Sequence[str]) -> list[str]:
        """Returns a command line for display, with secrets masked.

        All words between a secret flag and the next flag are masked, since the secret may contain unquoted spaces.
        """
        shown: list[str] = []
        is_value_next = is_after_secret = False
        for word in arguments:
            name, equals, value = word.partition("=")
            if is_value_next or (is_after_secret and not word.startswith("-")):
                shown.append(MASK)
                is_value_next = False
            elif word.startswith("-") or equals:
                is_after_secret = self.is_secret(name)
                is_value_next = is_after_secret and not equals
                shown.append(self.name(name) + equals + self.value(name, value))
            else:
                shown.append(self.name(word))
                is_after_secret = fold(word) in map(fold, self._secret_names)
        return shown

    def message(self, text: str, arguments: Sequence[str]) -> str:
        """Masks the secrets of the command line `arguments` in an error message that may quote them."""
        for word, shown in zip(arguments, self.arguments(arguments), strict=True):
            if word != shown and word.strip("-"):
                text = shown.join(re.split(rf"(?<![\w-]){re.escape(word)}(?![\w-])", text))
        return mask_text(text)

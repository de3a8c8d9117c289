"""Finds the words that this project does not use. `python -m tests.tidy.words [PATH...]` lists each occurrence.

The search covers names, comments, docstrings, messages and documents. A name is split into its words first.
"""

import re
import sys
from pathlib import Path

from tests.tidy.files import ROOT, text_files

REPLACEMENTS = {
    "rooms?": "package or module; space or capacity",
    "walls?": "boundary",
    "doors?": "listener, port or public API",
    "desks?": "handler",
    "tells?|telling|told": "notify, report, log, distinguish",
    "hears?|hearing|heard|unheard": "receive, touch (a session)",
    "places?|placed|placing|unplaced": "submit (a write); position, slot, location",
    "fates?": "outcome",
    "turns?": "event-loop iteration",
    "looks?|looked": "poll, check",
    "cuts?|cutting": "disconnect, truncate (a log), partition (a network), split",
    "anew": "again, reload, retry",
    "on (?:its|their) way": "in flight",
    "(?:comes?|came|coming) back": "reconnects, rejoins, returns",
    "carriers?": "transport",
    "newcomers?": "joining member",
    "founders?": "initial member",
    "cures?|mends?|mended": "remedy, repair",
    "facts": "status, statistics",
    "audiences?|witness(?:es)?": "listener, observer",
    "duty|duties": "task",
    "whoever|somebody|nobody": "the actor's name: the client, the leader, the caller",
}

ORDINARY_PHRASES = (
    r"wall[ _-]?(?:clock|time|ms|s\b)|in[ -]place|takes? place|in turn|turn(?:s|ed)? (?:\S+ ){0,6}?(?:on|off|into)\b"
    r"|look(?:s|ed)?[ -](?:\S+ )?up\b|looks? like|cut-?off"
)
"""Uses of the same words that every reader understands."""

RELEASED_LIST = Path(__file__).with_name("released_words.txt")

_NOT_IN_A_WORD = r"(?:(?<![A-Za-z0-9])|(?![A-Za-z0-9]))"
_WORD_GAP = re.compile(r"_|(?<=[a-z0-9])(?=[A-Z])")
_ORDINARY = re.compile(rf"\b(?:{ORDINARY_PHRASES})", re.IGNORECASE)
_PRIVATE = re.compile(rf"\b(?:{'|'.join(REPLACEMENTS)})\b", re.IGNORECASE)


def released_texts():
    """Returns the names and texts that must stay as they are, longest first."""
    lines = RELEASED_LIST.read_text(encoding="utf-8").splitlines()
    return sorted({line for line in lines if line and not line.startswith("#")}, key=len, reverse=True)


def private_words(text, released=()):
    """Yields the line number, the word and its replacement for each private word in `text`."""
    if released:
        text = re.sub(rf"{_NOT_IN_A_WORD}(?:{'|'.join(map(re.escape, released))}){_NOT_IN_A_WORD}", "-", text)
    text = _ORDINARY.sub("-", _WORD_GAP.sub(" ", text))
    for match in _PRIVATE.finditer(text):
        better = next(better for words, better in REPLACEMENTS.items() if re.fullmatch(words, match[0], re.IGNORECASE))
        yield text.count("\n", 0, match.start()) + 1, match[0], better


def findings(paths):
    released = released_texts()
    for path in paths:
        if path.parent != Path(__file__).parent:
            name = path.relative_to(ROOT)
            for number, word, better in private_words(f"{name} {path.read_text(encoding='utf-8')}", released):
                yield f'{name}:{number}: "{word}": write {better}'


if __name__ == "__main__":
    wanted = [Path(argument).resolve() for argument in sys.argv[1:]] or [ROOT]
    for finding in findings(path for path in text_files() if any(map(path.is_relative_to, wanted))):
        print(finding)

"""Compares how zkbridge and a real JVM format and validate X.500 names, on thousands of random ones."""

from __future__ import annotations

import random
import subprocess
from collections.abc import Sequence
from pathlib import Path

from cryptography import x509

from integration.peers.requirements import require_java
from zkbridge.tree.x500 import is_x500_name, name_of_subject

NAMES = 2_000
TEXTS = 5_000
_TYPES = (
    *("2.5.4.3", "2.5.4.6", "2.5.4.7", "2.5.4.8", "2.5.4.9", "2.5.4.10", "2.5.4.11", "2.5.4.12", "2.5.4.5", "2.5.4.17"),
    *("0.9.2342.19200300.100.1.25", "0.9.2342.19200300.100.1.1", "1.2.840.113549.1.9.1", "1.3.6.1.4.1.99999.1"),
)
_ASCII = ("2.5.4.6", "2.5.4.5", "0.9.2342.19200300.100.1.25", "1.2.840.113549.1.9.1")
"""The attribute types that allow only ASCII: country, serial number, domain component and email address."""
_LETTERS = 'ab ,=+<>#;"\\\r\n\t\0é中😀*/'
_PIECES = ("CN", "o", "1.2.3", "OID.1.2", "foo", *'==,+;" aé', "a#", "#0c0161", "\\,", "\\41")
"""Fragments from which random X.500 names are built.

There is no invalid DER among them. There is no lone backslash either, which Java treats specially before a separator.
"""


def _verdicts(lines: Sequence[str]) -> list[str]:
    source = Path(__file__).with_name("X500Names.java")
    text = "".join(f"{line}\n" for line in lines)
    command = [require_java(), str(source)]
    done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr[-2000:]
    return done.stdout.splitlines()


def _subject(source: random.Random) -> bytes:
    groups = []
    for _ in range(source.randrange(4)):
        kinds = source.sample(_TYPES, source.choice((1, 1, 1, 2)))
        texts = ["".join(source.choice(_LETTERS) for _ in range(source.choice((2, 2, 5)))) for _ in kinds]
        parts = [
            x509.NameAttribute(x509.ObjectIdentifier(kind), "DE" if kind in _ASCII else text)
            for kind, text in zip(kinds, texts, strict=True)
        ]
        groups.append(x509.RelativeDistinguishedName(parts))
    return x509.Name(groups).public_bytes()


def test_names_are_formatted_and_validated_as_in_java() -> None:
    source = random.Random(7)
    names = [_subject(source) for _ in range(NAMES)]
    texts = ["".join(source.choice(_PIECES) for _ in range(source.randrange(9))) for _ in range(TEXTS)]
    texts += [f"CN={text}" for text in texts]
    verdicts = _verdicts([f"n{name.hex()}" for name in names] + [f"t{text.encode().hex()}" for text in texts])
    printed, are_names = verdicts[:NAMES], verdicts[NAMES:]
    assert [name_of_subject(name) for name in names] == [bytes.fromhex(one).decode() for one in printed]
    wrong = [text for text, is_name in zip(texts, are_names, strict=True) if is_x500_name(text) != (is_name == "true")]
    assert wrong == []
    assert are_names.count("true") > TEXTS // 10

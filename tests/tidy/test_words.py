"""Keeps the words of `words.REPLACEMENTS` out of the code and the documents."""

import pytest

from tests.tidy.files import text_files
from tests.tidy.words import findings, private_words, released_texts


def test_no_file_uses_a_private_word():
    assert list(findings(text_files())) == []


@pytest.mark.parametrize(
    ("text", "word"),
    [
        ("class WriteDesk:", "Desk"),
        ("self._heard_s = 0", "heard"),
        ("NO_ROOM = 1", "ROOM"),
        ("# A request that is on its way.", "on its way"),
        ('raise Error("nobody listens")', "nobody"),
    ],
)
def test_a_private_word_is_found_in_names_comments_and_messages(text, word):
    assert [(number, found) for number, found, _ in private_words(f"\n{text}")] == [(2, word)]


def test_ordinary_phrases_and_released_names_are_allowed():
    assert not list(private_words("The wall clock. It returns in place of a look-up. find_place()", ["find_place"]))
    assert list(private_words("find_places()", ["find_place"]))


def test_every_released_text_is_still_in_use():
    everything = "".join(path.read_text(encoding="utf-8") for path in text_files())
    assert [text for text in released_texts() if text not in everything] == []

"""Reads the text files that operators write for zkbridge and etcdcore: configuration, passwords, certificates.

Editors and shells save the same text in many ways. All of these decode to the same string:

    UTF-8, UTF-16, UTF-32    with or without a byte-order mark, in either byte order
    line ends                LF, CRLF or CR; the result has LF
    concatenated files       a byte-order mark at the start of a later line is dropped too

Every failure is an `OSError` whose `strerror` states the cause, so a caller can report any failure in the same way as a
missing file.
"""

import codecs
import errno
import os
import re
from typing import Final, Literal

FILE_BYTES_MAX: Final = 16 << 20

NotUtf8 = Literal["latin-1", "replace", "surrogateescape"]
"""How to decode a file with an 8-bit encoding that is not valid UTF-8.

- `latin-1` decodes the whole file as Latin-1, like java.util.Properties.
- `replace` decodes UTF-8 and turns each invalid byte into U+FFFD, like Java's readers.
- `surrogateescape` decodes UTF-8 and preserves the invalid bytes, like `os.environ`.
"""

# The little-endian mark of UTF-32 begins with that of UTF-16, so it is tried first.
_MARKS: Final = (
    (codecs.BOM_UTF32_LE, "UTF-32LE"),
    (codecs.BOM_UTF32_BE, "UTF-32BE"),
    (codecs.BOM_UTF16_LE, "UTF-16LE"),
    (codecs.BOM_UTF16_BE, "UTF-16BE"),
)
# Without a mark, the zero bytes of a first character in ASCII show the encoding (YAML 1.2, section 5.2).
_FIRST_CHARACTERS: Final = (
    (re.compile(rb"[^\0]\0\0\0"), "UTF-32LE"),
    (re.compile(rb"\0\0\0[^\0]"), "UTF-32BE"),
    (re.compile(rb"[^\0]\0"), "UTF-16LE"),
    (re.compile(rb"\0[^\0]"), "UTF-16BE"),
)
_UTF8_MARKS: Final = re.compile(rb"(?:\A|(?<=[\r\n]))(?:\xef\xbb\xbf)+")
_DECODED_MARKS: Final = re.compile("^\ufeff+", re.MULTILINE)


def read_text(path: str | os.PathLike[str], *, not_utf8: NotUtf8 = "latin-1", bytes_max: int = FILE_BYTES_MAX) -> str:
    """Reads and decodes a text file. Raises OSError."""
    return decode_text(read_bytes(path, bytes_max=bytes_max), not_utf8=not_utf8)


def read_bytes(path: str | os.PathLike[str], *, bytes_max: int = FILE_BYTES_MAX) -> bytes:
    """Reads a whole file or pipe. Raises OSError if reading fails or the content exceeds `bytes_max`."""
    chunks: list[bytes] = []
    size = 0
    with open(path, "rb") as file:
        # One read of `bytes_max` would allocate that much for a file of a few bytes.
        while chunk := file.read(1 << 16):
            size += len(chunk)
            if size > bytes_max:
                raise OSError(errno.EFBIG, f"larger than the limit of {bytes_max / (1 << 20):g} MiB", os.fspath(path))
            chunks.append(chunk)
    return b"".join(chunks)


def decode_text(data: bytes, *, not_utf8: NotUtf8 = "latin-1") -> str:
    """Decodes the content of a text file. Raises OSError for damaged UTF-16 or UTF-32."""
    encoding = _wide_encoding(data)
    text = _decode_narrow(_UTF8_MARKS.sub(b"", data), not_utf8) if encoding is None else _decode_wide(data, encoding)
    return _DECODED_MARKS.sub("", text.replace("\r\n", "\n").replace("\r", "\n"))


def _wide_encoding(data: bytes) -> str | None:
    for mark, encoding in _MARKS:
        if data.startswith(mark):
            return encoding
    return next((encoding for pattern, encoding in _FIRST_CHARACTERS if pattern.match(data)), None)


def _decode_narrow(data: bytes, not_utf8: NotUtf8) -> str:
    try:
        return data.decode("utf-8")
    except UnicodeDecodeError:
        return data.decode("latin-1") if not_utf8 == "latin-1" else data.decode("utf-8", not_utf8)


def _decode_wide(data: bytes, encoding: str) -> str:
    try:
        text = data.decode(encoding)
    except UnicodeDecodeError as error:
        reason = f"it begins as {encoding}, but byte {error.start} is not valid there; save it as UTF-8"
        raise OSError(errno.EILSEQ, reason) from error
    # `echo key=value >> file` appends 8-bit text, which can decode as UTF-16 without an error. The line would be lost.
    # Its line feed then shares a code unit with the letter before it.
    if encoding.startswith("UTF-16") and re.search(rb"[\t\r -~]{3}\n\Z", data):
        raise OSError(errno.EILSEQ, f"it begins as {encoding}, but ends with 8-bit text; save it as UTF-8")
    return text

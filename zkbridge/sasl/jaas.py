"""Parses a JAAS configuration file, which lists Java login modules, and extracts the SASL users from it.

The syntax is `Section { module.Class required option="value" ...; ... };`. Unlike the JDK, this parser rejects two
likely typos: a string that is not closed on its line, and a single slash.

Source: the JDK's sun.security.provider.ConfigFile.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

__all__ = ["JaasError", "LoginModule", "parse_jaas", "users_of"]

DIGEST_MODULE: Final = "org.apache.zookeeper.server.auth.DigestLoginModule"
_KERBEROS: Final = re.compile("krb5|kerberos", re.IGNORECASE)
USER_PREFIX: Final = "user_"
FLAGS: Final = ("required", "requisite", "sufficient", "optional")

_TOKEN: Final = re.compile(
    r"""(?P<blank>[\x00-\x20]+|//[^\r\n]*|/\*.*?\*/)
    |"(?P<string>(?:[^"\\\r\n]|\\[^\r\n])*)"
    |(?P<word>[A-Za-z_$*\u00a0-\U0010ffff][A-Za-z0-9_$*.\-\u00a0-\U0010ffff]*)
    |(?P<sign>[{}=;])""",
    re.VERBOSE | re.DOTALL,
)
_ESCAPE: Final = re.compile(r"\\([0-3][0-7]{0,2}|[4-7][0-7]?|.)")
_LETTERS: Final = {"a": "\a", "b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}


class JaasError(ValueError):
    """A JAAS file is invalid. The message gives the line and never quotes a value, which could be a password."""


@dataclass(frozen=True, slots=True)
class LoginModule:
    """One login module in a JAAS section, with the number of the line on which it starts."""

    line: int
    name: str
    options: dict[str, str] = field(repr=False)


@dataclass(frozen=True, slots=True)
class _Token:
    """A lexical token of a JAAS file.

    `sign` is set for one of the characters `{}=;`, and `text` for a word or string. The end-of-file token has neither.
    """

    line: int
    sign: str
    text: str | None = field(default=None, repr=False)


def users_of(text: str, section: str) -> dict[str, str]:
    """Returns each user's password, from the `user_NAME="password"` options in a JAAS section. Raises JaasError.

    Like ZooKeeper's SaslServerCallbackHandler, it reads every login module in the section, regardless of class and
    control flag. A Kerberos module is an error, because ZooKeeper would then use GSSAPI instead of DIGEST-MD5.
    """
    modules = parse_jaas(text).get(section)
    if modules is None:
        raise JaasError(f"no section {section}; add it, or select another one with sasl.serverconfig")
    users: dict[str, str] = {}
    for module in modules:
        if _KERBEROS.search(module.name):
            raise JaasError(
                f"line {module.line}: {module.name} is not supported (there is no Kerberos here); use {DIGEST_MODULE}"
            )
        for option, password in module.options.items():
            if option.startswith(USER_PREFIX):
                if "${" in password:
                    raise JaasError(
                        f"line {module.line}: {option}: ${{...}} is not expanded; write the password itself"
                    )
                users[option.removeprefix(USER_PREFIX)] = password
    if not users:
        raise JaasError(f'section {section} has no users; add lines user_NAME="password"')
    return users


def parse_jaas(text: str) -> dict[str, list[LoginModule]]:
    """Parses a JAAS file into the login modules of each section. Raises JaasError."""
    tokens = _tokens(text)
    sections: dict[str, list[LoginModule]] = {}
    token = next(tokens)
    while token.sign or token.text is not None:
        name = _text(token, "the name of a section")
        if name in sections:
            raise JaasError(f"line {token.line}: section {name} appears twice")
        _sign(next(tokens), "{")
        sections[name] = modules = []
        while (token := next(tokens)).sign != "}":
            modules.append(_module(token, tokens))
        _sign(next(tokens), ";")
        token = next(tokens)
    return sections


def _module(first: _Token, tokens: Iterator[_Token]) -> LoginModule:
    # No message quotes a word: after a misplaced quote, any word may be part of a password.
    name = _text(first, "a login module or }")
    flag = next(tokens)
    if _text(flag, " or ".join(FLAGS)).lower() not in FLAGS:
        raise JaasError(f"line {flag.line}: expected {' or '.join(FLAGS)} after the login module")
    options: dict[str, str] = {}
    while (token := next(tokens)).sign != ";":
        option = _text(token, "an option or ;")
        _sign(next(tokens), "=")
        options[option] = _text(next(tokens), "a value, in quotes unless it is a plain word")
    return LoginModule(first.line, name, options)


def _text(token: _Token, expected: str) -> str:
    if token.text is None:
        raise JaasError(f"line {token.line}: {token.sign or 'the end of the file'}, expected {expected}")
    return token.text


def _sign(token: _Token, expected: str) -> None:
    if token.sign != expected:
        found = token.sign or ("the end of the file" if token.text is None else "a word")
        raise JaasError(f"line {token.line}: {found}, expected {expected}")


def _tokens(text: str) -> Iterator[_Token]:
    """Yields the lexical tokens of a JAAS file. After the last one, it yields the end-of-file token indefinitely."""
    offset, line = 0, 1
    while offset < len(text):
        match = _TOKEN.match(text, offset)
        if match is None:
            raise JaasError(f"line {line}: expected a word, a string in double quotes on one line, or one of {{}}=;")
        if match["sign"]:
            yield _Token(line, match["sign"])
        elif match["blank"] is None:
            yield _Token(line, "", match["word"] or _ESCAPE.sub(_unescape, match["string"] or ""))
        line += match[0].count("\n")
        offset = match.end()
    while True:
        yield _Token(line, "")


def _unescape(match: re.Match[str]) -> str:
    escaped = match[1]
    return chr(int(escaped, 8)) if escaped[0] in "01234567" else _LETTERS.get(escaped, escaped)

"""Parses Markdown pages into their code blocks, links and heading anchors."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path

from markdown_it import MarkdownIt
from markdown_it.token import Token

ROOT = Path(__file__).parents[2]
RUN_LANGUAGES = frozenset({"sh", "python", "java"})
TEXT_LANGUAGES = frozenset({"text", "yaml", "properties", "json", "toml", "proto", "ini", "dockerfile"})
NOT_RUN = re.compile(r"<!-- not run: (.+) -->")
FILE = re.compile(r"<!-- file: (\S+) -->")
LISTENS = re.compile(r"<!-- listens: (\d+(?: \d+)*) -->")


class PageError(Exception):
    """A page breaks a rule in this package's docstring. The message has the file and line."""


@dataclass(frozen=True, slots=True)
class Block:
    """A fenced code block. `line` is the line number of its opening fence, from 1."""

    language: str
    text: str
    line: int
    file_name: str = ""
    """The file to which the block is written before later blocks run. Empty if the block is not a file."""
    reason_not_run: str = ""
    ports: tuple[int, ...] = ()
    """The ports that the block's servers open. Later blocks wait for them."""

    @property
    def is_run(self) -> bool:
        """True if the tests execute this block."""
        return self.language in RUN_LANGUAGES and not self.file_name and not self.reason_not_run


@dataclass(frozen=True, slots=True)
class Page:
    """One Markdown document, with its link targets and their line numbers, and the anchors of its headings."""

    path: Path
    blocks: tuple[Block, ...]
    links: tuple[tuple[str, int], ...]
    anchors: frozenset[str]

    @property
    def name(self) -> str:
        """The path in the repository."""
        return str(self.path.relative_to(ROOT))

    @property
    def is_run(self) -> bool:
        """True if the page has a block that the tests execute."""
        return any(block.is_run for block in self.blocks)


def page_paths() -> list[Path]:
    """Returns the Markdown files at the top of the repository and in docs/."""
    return sorted([*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")])


def read_page(path: Path) -> Page:
    """Parses a page. Raises PageError."""
    tokens = MarkdownIt("commonmark").enable("table").parse(path.read_text(encoding="utf-8"))
    blocks: list[Block] = []
    links: list[tuple[str, int]] = []
    anchors: list[str] = []
    comment = ""
    for position, token in enumerate(tokens):
        line = token.map[0] + 1 if token.map else 0
        if token.type == "fence":
            blocks.append(_block(token, comment, f"{path.name}:{line}"))
        elif token.type == "code_block":
            raise PageError(f"{path.name}:{line}: an indented block has no language; fence it")
        elif token.type == "heading_open":
            anchors.append(_anchor(tokens[position + 1].content, anchors))
        links += [(str(child.attrs["href"]), line) for child in token.children or () if child.type == "link_open"]
        comment = token.content.strip() if token.type == "html_block" else ""
    return Page(path, tuple(blocks), tuple(links), frozenset(anchors))


def _block(token: Token, comment: str, location: str) -> Block:
    language = token.info.strip()
    if language not in RUN_LANGUAGES | TEXT_LANGUAGES:
        known = ", ".join(sorted(RUN_LANGUAGES | TEXT_LANGUAGES))
        raise PageError(f"{location}: language {language!r}; expected one of {known}")
    assert token.map is not None, "a block has lines"
    not_run, file, listens = (pattern.fullmatch(comment) for pattern in (NOT_RUN, FILE, LISTENS))
    block = Block(
        language,
        token.content,
        token.map[0] + 1,
        file[1] if file else "",
        not_run[1] if not_run else "",
        tuple(int(port) for port in listens[1].split()) if listens else (),
    )
    starts_server = block.is_run and any(line.rstrip().endswith("&") for line in block.text.splitlines())
    if starts_server != bool(block.ports):
        raise PageError(f"{location}: exactly the blocks that start servers with & need a `listens` comment")
    return block


def _anchor(heading: str, taken: list[str]) -> str:
    """Returns GitHub's anchor for a heading. A repeated heading gets a number."""
    plain = re.sub(r"[`*]|\[([^\]]*)\]\([^)]*\)", r"\1", heading).strip().lower()
    anchor = re.sub(r"\s", "-", re.sub(r"[^\w\s-]", "", plain))
    count = sum(1 for other in taken if other == anchor or re.fullmatch(rf"{re.escape(anchor)}-\d+", other))
    return f"{anchor}-{count}" if count else anchor

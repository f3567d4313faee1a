"""The Markdown pages of the project, and the parts of them that tests check."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from pathlib import Path

from markdown_it import MarkdownIt
from markdown_it.token import Token

ROOT = Path(__file__).parents[2]
GENERATED = ("docs/reference/", "docs/zalando/compatibility.md", "docs/index.md")
DETAILS = "-details.md"
"""Ending of the reference pages that are not generated."""
SPECIFICATION = "docs/specification/"


def pages(*excluded: str) -> dict[str, str]:
    """Return the text of each page by its path, except for paths with one of the given prefixes."""
    files = [*ROOT.glob("*.md"), ROOT / "benchmarks/README.md", *(ROOT / "docs").rglob("*.md")]
    names = sorted(str(file.relative_to(ROOT)) for file in files)
    return {name: (ROOT / name).read_text() for name in names if not name.startswith(excluded)}


@cache
def _parsed_pages() -> dict[str, list[Token]]:
    parser = MarkdownIt("commonmark").enable("table")
    details = {name: text for name, text in pages().items() if name.endswith(DETAILS)}
    written = pages(*GENERATED, SPECIFICATION) | details
    return {name: parser.parse(text) for name, text in written.items()}


def tokens(*kinds: str) -> Iterator[tuple[str, Token]]:
    """Yield the page and the token for each Markdown element of these kinds, in the manual and the runbooks."""
    for name, blocks in _parsed_pages().items():
        for block in blocks:
            yield from ((name, token) for token in (block, *(block.children or ())) if token.type in kinds)


def examples(language: str) -> list[tuple[str, str]]:
    """Return the page and the content of each code block in this language."""
    found = [(name, token.content) for name, token in tokens("fence") if token.info == language]
    assert found, f"no page has a {language} block"
    return found

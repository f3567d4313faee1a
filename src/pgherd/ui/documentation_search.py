"""Full-text search of the documentation, section by section, in an SQLite table in memory.

A section that has all words answers a question better than a long page that has them far apart, so sections are
ranked, not pages. A word in a title or heading weighs more than one in the text.
"""

from __future__ import annotations

import itertools
import sqlite3
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from markdown_it.token import Token

REFERENCE = ("reference/", "zalando/compatibility")
"""Pages that name everything. Guides come before them."""
BACKGROUND = ("specification/", "develop/")
"""Folders for people who work on pgherd itself. They come last."""
TABLE = "CREATE VIRTUAL TABLE sections USING fts5(path, anchor, rank_of_page, title, heading, text, tokenize='porter')"
QUERY = """
    SELECT path, anchor, title, heading, snippet(sections, 5, '', '', '…', 30) FROM sections
    WHERE sections MATCH ? ORDER BY CAST(rank_of_page AS int), bm25(sections, 0, 0, 0, 8, 8, 1), path, rowid
"""
END = Token("end", "", 0)
SEARCHED = "{title heading text}"
BEGINNING = 3
"""Minimum length of a term for prefix matching."""


@dataclass(frozen=True)
class Section:
    """``anchor`` and ``heading`` are empty for the text before the first heading below the title. ``text`` is plain."""

    path: str
    title: str
    anchor: str
    heading: str
    text: str


@dataclass(frozen=True)
class Hit:
    """The best section of a page. ``around`` is the text near the first words found."""

    title: str
    path: str
    anchor: str
    heading: str
    around: str


class Index:
    """All sections. Building it parses the whole documentation, so it is built for the first search."""

    def __init__(self, sections: Iterable[Section]) -> None:
        self._tables = sqlite3.connect(":memory:", check_same_thread=False)
        self._tables.execute(TABLE)
        self._tables.executemany(
            "INSERT INTO sections VALUES (?, ?, ?, ?, ?, ?)",
            ((one.path, one.anchor, _rank(one.path), one.title, one.heading, one.text) for one in sections),
        )

    def search(self, words: str) -> list[Hit]:
        """One hit per page, the best first. A word also finds its other endings; a longer one is a prefix."""
        terms = [word for word in words.replace('"', " ").replace("\0", " ").split() if _has_letters(word)]
        if not terms:
            return []
        each = " AND ".join(f'"{term}"{"*" if len(term) >= BEGINNING else ""}' for term in terms)
        query = f'{SEARCHED} : (({each}) OR "{" ".join(terms)}")'  # the whole phrase raises the rank
        hits: dict[str, Hit] = {}
        for path, anchor, title, heading, around in self._tables.execute(QUERY, (query,)):
            hits.setdefault(path, Hit(title, path, anchor, heading, around))
        return list(hits.values())


def sections(path: str, tokens: Sequence[Token]) -> Iterator[Section]:
    """The plain text of a parsed page, divided at its headings, which have their ids already."""
    title, anchor, heading, parts = "", "", "", list[str]()
    for before, token in itertools.pairwise((*tokens, END)):
        if before.type == "heading_open" and not title:
            title = _plain(token)
        elif before.type == "heading_open" or token is END:
            if parts:
                yield Section(path, title, anchor, heading, " ".join(parts))
            anchor, heading, parts = str(before.attrs.get("id", "")), _plain(token), []
        elif token.type in ("inline", "fence", "code_block"):
            parts += _plain(token).split()


def _plain(token: Token) -> str:
    """Return the text without markup. Images are replaced by their description."""
    if not token.children:
        return token.content
    return "".join(" " if part.type in ("softbreak", "hardbreak") else part.content for part in token.children)


def _rank(path: str) -> int:
    return 2 if path.startswith(BACKGROUND) else 1 if path.startswith(REFERENCE) else 0


def _has_letters(word: str) -> bool:
    return any(character.isalnum() for character in word)

"""Serves the manual in the console, so that it is available offline.

The pages are the Markdown files of ``docs``, which come along with the package; nothing has to be built. Their order is
that of the site (``zensical.toml``).
"""

from __future__ import annotations

import itertools
import posixpath
import re
import tomllib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

from markdown_it import MarkdownIt
from markdown_it.token import Token
from markupsafe import Markup

import pgherd
from pgherd.errors import NotFound
from pgherd.ui.documentation_search import Hit, Index, sections

HERE, FILES = "/docs/", "/static/docs/"
"""URL prefixes of pages and of the files that they link to."""
START = "index"
PARSER = MarkdownIt("commonmark", {"html": False}).enable("table")


@dataclass(frozen=True)
class Group:
    """A part of the navigation: title and path of each page."""

    title: str
    pages: Sequence[tuple[str, str]]


@dataclass(frozen=True)
class Document:
    """A rendered page. ``body`` is safe because raw HTML is disabled in the Markdown parser."""

    title: str
    body: Markup


class Documentation:
    """The manual. ``root`` contains ``docs`` and the navigation file."""

    def __init__(self, root: Path) -> None:
        self.directory = root / "docs"
        self._navigation = root / "zensical.toml"

    @cached_property
    def groups(self) -> Sequence[Group]:
        """Pages without a group are groups of one."""
        entries = tomllib.loads(self._navigation.read_text())["project"]["nav"]
        return tuple(_group(title, below) for entry in entries for title, below in entry.items())

    def page(self, path: str) -> Document:
        """Raises NotFound."""
        text = self._texts.get(path.removesuffix(".md").strip("/") or START)
        if text is None:
            raise NotFound(f"the documentation has no page {path}", code=404)
        tokens = _parsed(text)
        self._place_links(tokens, posixpath.dirname(path))
        return Document(_title(text), Markup(PARSER.renderer.render(tokens, PARSER.options, {})))

    def search(self, words: str) -> list[Hit]:
        """Return the best section of each page for users that has the words, the best page first."""
        return self._index.search(words)

    @cached_property
    def _index(self) -> Index:
        return Index(section for path, text in self._texts.items() for section in sections(path, _parsed(text)))

    @cached_property
    def _texts(self) -> dict[str, str]:
        """Path without its ending → Markdown."""
        files = sorted(self.directory.rglob("*.md"))
        return {str(file.relative_to(self.directory).with_suffix("")): file.read_text() for file in files}

    def _place_links(self, tokens: Sequence[Token], directory: str) -> None:
        """Rewrite relative links to console URLs, and disable those that leave the documentation."""
        for token in _all(tokens):
            name = {"link_open": "href", "image": "src"}.get(token.type, "")
            target = str(token.attrs.get(name, ""))
            if not target or re.match(r"[a-z]+:|#", target):
                continue
            path, mark, fragment = target.partition("#")
            place = posixpath.normpath(posixpath.join(directory, path))
            if place.removesuffix(".md") in self._texts:
                token.attrs[name] = f"{HERE}{place.removesuffix('.md')}{mark}{fragment}"
            elif not place.startswith("..") and (self.directory / place).is_file():
                token.attrs[name] = f"{FILES}{place}"
            else:
                del token.attrs[name]


def documentation() -> Documentation:
    """Locate the manual in the installed package or the source checkout."""
    package = Path(pgherd.__file__).parent
    return Documentation(package if (package / "docs").is_dir() else package.parents[1])


def _group(title: str, below: Any) -> Group:
    pages = [(title, below)] if isinstance(below, str) else [entry for one in below for entry in one.items()]
    return Group(title, tuple((name, path.removesuffix(".md")) for name, path in pages))


def _all(tokens: Sequence[Token]) -> Iterator[Token]:
    for token in tokens:
        yield token
        yield from _all(token.children or ())


def _parsed(text: str) -> list[Token]:
    tokens = PARSER.parse(text)
    _mark_headings(tokens)
    return tokens


def _mark_headings(tokens: Sequence[Token]) -> None:
    """Give headings the same anchors as the site and GitHub do."""
    for opening, content in itertools.pairwise(tokens):
        if opening.type == "heading_open":
            words = re.sub(r"[^\w\s-]", "", "".join(part.content for part in content.children or ())).strip().lower()
            opening.attrs["id"] = re.sub(r"\s+", "-", words)


def _title(text: str) -> str:
    return text.partition("\n")[0].lstrip("# ")

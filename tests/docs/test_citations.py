"""Citations of the specification have an existing target (docs/specification/README.md)."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SPECIFICATION = ROOT / "docs/specification"
DOCUMENTS = sorted(folder.name for folder in SPECIFICATION.iterdir() if folder.is_dir())
FOLDERS = ("src", "tests", "docs", "hack", "images", "benchmarks")
SUFFIXES = {".py", ".md", ".sh", ".yaml"}

# A citation may span two lines of a comment.
GAP = r"\s+(?:[#]:?\s+)?"
NUMBER = r"(?:\d+(?:\.\d+)*|Q\d+|W-\d+)\b"
CITATION = re.compile(rf"\b[Ss]pec{GAP}([a-z-]+){GAP}({NUMBER}(?:(?:,|{GAP}and|{GAP}to){GAP}{NUMBER})*)")
ADDRESS = re.compile(r"^(?:#+ (\d+(?:\.\d+)*) |\| (Q\d+) \||\*\*(W-\d+) )", re.MULTILINE)


@cache
def addresses(document: str) -> set[str]:
    """The numbers that can be cited: of headings, of rows in a register of quirks, of weaknesses."""
    pages = (SPECIFICATION / document).glob("*.md")
    return {next(filter(None, match)) for page in pages for match in ADDRESS.findall(page.read_text())}


def complaints(text: str) -> Iterator[tuple[int, str]]:
    """Line number and complaint for each citation that leads nowhere."""
    existing = {document: addresses(document) for document in DOCUMENTS}
    for match in CITATION.finditer(text):
        for number in re.findall(NUMBER, match[2]):
            if number not in existing.get(match[1], ()):
                yield text.count("\n", 0, match.start()) + 1, f"there is no spec {match[1]} {number}"


def citing_files() -> Iterator[Path]:
    """Return all files except the specification, the table of its quirks, and this file."""
    for folder in FOLDERS:
        for path in sorted((ROOT / folder).rglob("*")):
            if path.suffix in SUFFIXES and SPECIFICATION not in path.parents:
                yield path


def test_each_citation_has_a_target() -> None:
    wrong = [
        f"{path.relative_to(ROOT)}:{line}: {complaint}"
        for path in citing_files()
        if path not in {Path(__file__), ROOT / "docs/zalando/quirks.md"}
        for line, complaint in complaints(path.read_text())
    ]
    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize(
    "text",
    ["spec lifecycle 4.99", "spec objects 5.5,\n# 99", "spec objects Q99", "spec lifecycle W-99", "spec nothing 1.2"],
)
def test_a_citation_without_a_target_is_noticed(text: str) -> None:
    assert [complaint for _, complaint in complaints(text) if complaint.startswith("there is no")]


def test_a_citation_in_its_form_is_accepted() -> None:
    assert not list(complaints("# Why (spec lifecycle 4.6, W-21; spec objects 17 to 19,\n# Q13 and 2)"))


@pytest.mark.parametrize("document", DOCUMENTS)
def test_pages_name_only_quirks_and_weaknesses_that_exist(document: str) -> None:
    known = addresses(document) | addresses("lifecycle")
    for page in (SPECIFICATION / document).glob("*.md"):
        assert set(re.findall(r"\b(?:Q\d+|W-\d+)\b", page.read_text())) <= known, page


def test_the_index_names_every_page() -> None:
    linked = set(re.findall(r"\]\(([a-z]+/[^)]+\.md)\)", (SPECIFICATION / "README.md").read_text()))
    assert linked == {str(page.relative_to(SPECIFICATION)) for page in SPECIFICATION.glob("*/*.md")}

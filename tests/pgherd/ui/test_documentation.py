"""The documentation in the console: the pages of the site, with links that lead somewhere."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import yaml

from pgherd.errors import NotFound
from pgherd.ui.documentation import Documentation, documentation
from pgherd.ui.documentation_search import TOPICS

BOOK = documentation()


def test_every_link_leads_to_a_page_and_a_heading() -> None:
    paths = [str(file.relative_to(BOOK.directory).with_suffix("")) for file in BOOK.directory.rglob("*.md")]
    bodies = {path: str(BOOK.page(path).body) for path in paths}
    assert len(bodies) > 40
    for path, body in bodies.items():
        for place, fragment in re.findall(r'href="/docs/([^"#]*)(?:#([^"]+))?"', body):
            assert place in bodies, (path, place)
            assert not fragment or f'id="{fragment}"' in bodies[place], (path, place, fragment)
        for file in re.findall(r'"/static/docs/([^"]+)"', body):
            assert (BOOK.directory / file).is_file(), (path, file)
        assert not re.search(r'href="(?!https?:|/docs/|/static/docs/|#|mailto:)', body), path


def test_every_page_of_the_navigation_exists() -> None:
    for group in BOOK.groups:
        for _, path in group.pages:
            assert BOOK.page(path).title


def test_pages_are_found_by_their_words() -> None:
    assert BOOK.search("forecast")[0].path == "changes"
    assert BOOK.search("xyzzy-plugh") == BOOK.search(" ") == []
    with pytest.raises(NotFound):
        BOOK.page("../pyproject.toml")


@pytest.mark.parametrize(
    ("words", "path", "anchor"),
    [
        ("connection string", "connect", "connection-strings"),
        ("connection strings", "connect", "connection-strings"),
        ("rotate password", "access", "rotate-a-password"),
        ("uninstall", "install", "uninstalling"),
    ],
)
def test_the_section_that_answers_comes_first(words: str, path: str, anchor: str) -> None:
    hit = BOOK.search(words)[0]
    assert (hit.path, hit.anchor) == (path, anchor)
    assert f'id="{anchor}"' in BOOK.page(path).body


QUESTIONS = Path(__file__).with_name("search_questions.tsv")
"""Questions with the pages that answer them. Both are model-labelled, and the questions were written blind."""


def test_questions_of_users_find_their_page() -> None:
    expected = dict(line.split("\t") for line in QUESTIONS.read_text().splitlines())
    found = {words: [hit.path for hit in BOOK.search(words)] for words in expected}
    missed = {words: pages[:2] for words, pages in found.items() if pages[0] not in expected[words].split(",")}
    assert len(missed) <= len(expected) / 10, missed
    assert not [page for pages in found.values() for page in pages if page.startswith(("develop/", "specification/"))]


def test_each_topic_belongs_to_a_section() -> None:
    for address in yaml.safe_load(TOPICS.read_text()):
        path, _, anchor = address.partition("#")
        assert not anchor or f'id="{anchor}"' in BOOK.page(path).body, address
        assert BOOK.page(path).title


def test_guides_come_before_lists_of_all_options() -> None:
    kinds = [hit.path.startswith("reference/") for hit in BOOK.search("wal_s3_bucket")]
    assert kinds[0] is False
    assert True in kinds


def test_results_are_plain_text() -> None:
    """The text has no markup for links, code, tables or headings."""
    for words in ("password", "console", "backup", "upgrade"):
        for hit in BOOK.search(words):
            assert not re.search(r"\]\(\w|`\w|\| ?-{3}|\*\*\w", hit.around), (hit.path, hit.around)


@pytest.mark.parametrize("words", ['"', '""', "*", "-", "NEAR(", "{title} : x", "x\0y", "NOT"])
def test_a_search_has_no_syntax(words: str) -> None:
    assert isinstance(BOOK.search(words), list)


def test_markup_in_a_page_is_text(tmp_path: Path) -> None:
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/index.md").write_text("# A\n\n<script>alert(1)</script> [x](javascript:alert(1))\n")
    body = str(Documentation(tmp_path).page("").body)
    assert "<script" not in body
    assert 'href="javascript' not in body

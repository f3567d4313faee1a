"""The manual and the source name versions before 0.4.0 only for stored data. The changelog may name any."""

from __future__ import annotations

import re

import pytest

from tests.docs.pages import ROOT, pages

EARLY_VERSION = re.compile(r"(?<![\d.])0\.[1-3]\.0(?!\.?\d)")
EXCEPTIONS = {
    # Data that such a version has stored, and that today's code still meets.
    ("docs/reference/access-details.md", "Removing the `search_path` of a prepared role"),
    ("docs/reference/access-details.md", "keep acting in their own name"),
    ("docs/reference/backup-details.md", "wrote no such record"),
    ("docs/reference/minor-update-details.md", "name only the version that took each backup"),
    ("docs/zalando/adoption.md", "keep only the earlier defaults"),
    ("docs/zalando/migrate.md", "Spilo's setup stops at one of its functions"),
    # Stored formats: archives, volumes, and records in Kubernetes objects and in databases.
    ("src/pgarchive/expiry/earlier_versions.py", "keep them forever"),
    ("src/pgherd/facts/records/inheritance.py", "records nothing"),
    ("src/pgherd/plan/context.py", "wrote such templates"),
    ("src/pgherd/plan/databases/login_limits.py", "has no record"),
    ("src/pgherd/plan/members/store_move.py", "left them behind"),
    ("src/pgherd/plan/previous_data/records.py", "has no mark"),
    ("src/pgherd_instance/postgres/older_server.py", "do not name their last server"),
}
"""The file, and words of the line that may name a version."""


def mentions() -> list[tuple[str, str]]:
    """Return the file and the text of each line that names an early version."""
    sources = {str(file.relative_to(ROOT)): file.read_text() for file in (ROOT / "src").rglob("*.py")}
    lines = ((page, line) for page, text in (pages("CHANGELOG.md") | sources).items() for line in text.splitlines())
    return [(page, line) for page, line in lines if EARLY_VERSION.search(line)]


def exceptions_for(page: str, line: str) -> set[tuple[str, str]]:
    return {(name, words) for name, words in EXCEPTIONS if name == page and words in line}


def test_no_page_or_comment_names_an_early_version() -> None:
    unexpected = [(page, line) for page, line in mentions() if not exceptions_for(page, line)]
    assert unexpected == [], "Describe today's behavior, and move risks and upgrade steps to CHANGELOG.md."


def test_each_exception_is_needed() -> None:
    used = {exception for page, line in mentions() for exception in exceptions_for(page, line)}
    assert EXCEPTIONS - used == set(), "Remove these from EXCEPTIONS."


@pytest.mark.parametrize("text", ["up to 0.3.0.", "git tag v0.2.0", "pgherd/postgres:0.1.0-r2"])
def test_an_early_version_is_noticed(text: str) -> None:
    assert EARLY_VERSION.search(text)


@pytest.mark.parametrize("text", ["0.4.0", "10.1.0.0/16", "0.2.0.0/16", "2.0.3.0", "0.3 s"])
def test_other_numbers_are_ignored(text: str) -> None:
    assert not EARLY_VERSION.search(text)

"""The site builds, every page is reachable, and the troubleshooting page covers every alert."""

from __future__ import annotations

import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from pgherd.conditions.table import CONDITIONS, Severity
from tests.pgherd.api.scripts import script

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
HELP = (DOCS / "troubleshooting.md").read_text()


def pages(entries: list[dict[str, Any]]) -> Iterator[str]:
    for entry in entries:
        for value in entry.values():
            yield from [value] if isinstance(value, str) else pages(value)


def test_every_page_is_in_the_navigation() -> None:
    """Runbooks, decisions and the specification have their own index pages."""
    navigation = tomllib.loads((ROOT / "zensical.toml").read_text())["project"]["nav"]
    there = {str(page.relative_to(DOCS)) for page in (*DOCS.glob("*.md"), *DOCS.glob("*/*.md"))}
    there = {page for page in there if not page.startswith(("runbooks/", "specification/"))}
    assert there | {"develop/decisions/README.md"} == set(pages(navigation))


def test_troubleshooting_lists_every_runbook_and_every_reason_that_needs_action() -> None:
    runbooks = {f"runbooks/{page.name}" for page in (DOCS / "runbooks").glob("*.md")}
    assert [page for page in runbooks if page not in HELP] == []
    reasons = (pair for one in CONDITIONS.values() for pair in one.reasons.items())
    needing_action = {reason for reason, meaning in reasons if meaning.severity is Severity.ACTION}
    assert {reason for reason in needing_action if f"`{reason}`" not in HELP} == set()


def test_the_site_starts_with_the_readme() -> None:
    assert (DOCS / "index.md").read_text() == script("front_page").front_page(), "run hack/generators/front_page.py"


def test_decisions_are_listed() -> None:
    index = (DOCS / "develop/decisions/README.md").read_text()
    assert [page.name for page in DOCS.glob("develop/decisions/0*.md") if f"({page.name})" not in index] == []


def test_the_production_checklist_shows_its_example() -> None:
    manifest = (ROOT / "examples/production.yaml").read_text().partition("\n")[2]
    assert manifest in (DOCS / "production.md").read_text()


@pytest.mark.system
def test_it_builds_without_warnings() -> None:
    program = Path(sys.executable).with_name("zensical")
    built = subprocess.run([program, "build", "--strict"], cwd=ROOT, capture_output=True, text=True, check=False)
    assert built.returncode == 0, built.stdout + built.stderr

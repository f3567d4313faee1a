"""The documentation as a site: every page is reachable, and whoever is in trouble finds the page for it."""

from __future__ import annotations

import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from pgherd.api.conditions import LASTS_UNTIL_SOMEBODY_ACTS

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
HELP = (DOCS / "troubleshooting.md").read_text()


def pages(entries: list[dict[str, Any]]) -> Iterator[str]:
    for entry in entries:
        for value in entry.values():
            yield from [value] if isinstance(value, str) else pages(value)


def test_every_page_is_in_the_navigation() -> None:
    """But for those that others lead to: a folder of its own with a page that lists them."""
    navigation = tomllib.loads((ROOT / "zensical.toml").read_text())["project"]["nav"]
    there = {str(page.relative_to(DOCS)) for page in (*DOCS.glob("*.md"), *DOCS.glob("*/*.md"))}
    there = {page for page in there if not page.startswith(("runbooks/", "specification/"))}
    assert there == set(pages(navigation))


def test_whoever_has_to_act_finds_what_to_do() -> None:
    runbooks = {f"runbooks/{page.name}" for page in (DOCS / "runbooks").glob("*.md")}
    assert [page for page in runbooks if page not in HELP] == []
    assert [reason for reason in LASTS_UNTIL_SOMEBODY_ACTS if f"`{reason}`" not in HELP] == []


def test_it_builds_without_a_complaint() -> None:
    program = Path(sys.executable).with_name("zensical")
    built = subprocess.run([program, "build", "--strict"], cwd=ROOT, capture_output=True, text=True, check=False)
    assert built.returncode == 0, built.stdout + built.stderr

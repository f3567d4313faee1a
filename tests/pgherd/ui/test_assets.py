"""The browser's assets: third-party files are unchanged, and the total stays small."""

from __future__ import annotations

import gzip
import hashlib
import json
import re
from pathlib import Path

from pgherd.ui.assets import STATIC

VENDOR = STATIC / "vendor"
TEMPLATES = STATIC.parent / "templates"
REFUSED = re.compile(r"<style|\sstyle=|<script>|\son[a-z]+=|hx-on|js:|javascript:|https?://")
BUDGET = 60_000
"""Compressed bytes of a first visit without fonts and without the page itself."""
EDITOR_BUDGET = 130_000
"""Compressed bytes that only the manifest editor loads."""


def test_third_party_files_are_unchanged() -> None:
    files = {
        Path(path).name: checksum
        for it in json.loads((VENDOR / "list.json").read_text())
        for path, checksum in it["files"].items()
    }
    assert {path.name for path in VENDOR.iterdir()} == {"list.json", *files}
    assert {name: hashlib.sha256((VENDOR / name).read_bytes()).hexdigest() for name in files} == files


def test_a_first_visit_stays_small() -> None:
    loaded = [path for path in STATIC.rglob("*") if path.suffix in (".js", ".css", ".svg")]
    sizes = {path.name: len(gzip.compress(path.read_bytes())) for path in loaded}
    assert sizes.pop("codemirror.min.js") + sizes.pop("editor.js") < EDITOR_BUDGET
    assert sum(sizes.values()) < BUDGET


def test_templates_hold_nothing_that_the_policy_refuses() -> None:
    """Styles and scripts in pages, and attributes of htmx that evaluate text."""
    for template in TEMPLATES.glob("*.html"):
        text = template.read_text()
        assert not re.search(r"<style|\sstyle=|<script>|\son[a-z]+=|hx-on|js:|javascript:|https?://", text), (
            template.name
        )
        assert "|safe" not in text, template.name

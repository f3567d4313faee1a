"""Render the page "What each way carries" from the expectations of the inventory's judge, for ``reference_docs.py``."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[2]))

from tests.system.inventory.expectations import Way
from tests.system.inventory.parts import PARTS
from tests.system.inventory.ways import all_ways

PAGE = """\
# What each way carries

<!-- Generated from tests/system/inventory/ways by reference_docs.py. Do not edit. -->

Each restore, copy and upgrade carries [everything](#everything), except for what its row lists. The command names each
difference before it begins, or before it asks. A sequence can skip values, as it does after a crash.

| Way | Differs afterwards | Refused before it begins |
|---|---|---|
{rows}

## Everything

A test sends a database with these objects along each way, and compares both sides:

{parts}

No test has security labels, or a tablespace outside the data directory.
"""


def carried_page() -> str:
    parts = "\n".join(f"* {part.title}" for part in PARTS.values() if not part.on_request)
    return PAGE.format(rows="\n".join(map(_row, all_ways())), parts=parts)


def _row(way: Way) -> str:
    untested = ", ".join(PARTS[part].title for part in way.untested)
    differs = [*(one.manual for one in way.differs), *([f"Not tested: {untested}."] if untested else [])]
    refused = [one.manual or PARTS[one.part].title for one in way.refuses]
    return f"| [{way.title}](../{way.page}) | {_cell(differs, '<br>')} | {_cell(refused, '; ')} |"


def _cell(texts: Iterable[str], separator: str) -> str:
    return separator.join(dict.fromkeys(texts)) or "nothing"

"""Shows PostgreSQL's ``csvlog`` as text."""

from __future__ import annotations

import contextlib
import csv
from collections.abc import Iterator

PIECE = 4 << 20
"""Maximum number of bytes read from the end of a file."""


def entries(text: str) -> Iterator[str]:
    """Yield each message, detail and hint. Incomplete rows are skipped."""
    # With Python's default limit, a long statement would hide all entries after it.
    csv.field_size_limit(max(csv.field_size_limit(), len(text)))
    with contextlib.suppress(csv.Error):
        for row in csv.reader(text.splitlines(keepends=True)):
            if len(row) > 15:
                yield f"{row[0]} [{row[3]}] {row[11]}:  {row[13]}"
                yield from (f"\t{title}:  {row[at]}" for title, at in (("DETAIL", 14), ("HINT", 15)) if row[at])

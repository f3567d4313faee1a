"""Recognizes extensions with which a statement can commit in another session.

A rollback does not undo such a commit, and PostgreSQL has no record of it. Any function or trigger could cause one. So
nothing is retried if the database has such an extension, or if the migration names one and may have created it.
"""

from __future__ import annotations

import re

INSTALLED = "SELECT extname FROM pg_catalog.pg_extension"
_EXTENSION = re.compile("dblink|pg_background", re.IGNORECASE)


def danger_in(text: str) -> str:
    """Return the reason against a retry if a statement or a list of extensions names one, or ''."""
    found = _EXTENSION.search(text)
    return f"{found[0].lower()} may have committed in another session" if found else ""

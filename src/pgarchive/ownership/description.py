"""The owner's description of itself: a JSON object beside its record. pgherd stores the cluster's manifest there.

It is not encrypted, because it names the Secret with the archive's key. So it must not contain a secret.
"""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

from pgarchive.errors import Damaged, Missing
from pgarchive.ownership import record
from pgarchive.store import Store

OBJECT = f"{record.DIRECTORY}/manifest.json"


def read(root: Store) -> dict[str, Any] | None:
    """Return the description, or None if there is none. Raises Unavailable, Damaged."""
    try:
        document = json.loads(b"".join(root.read(OBJECT)))
    except Missing:
        return None
    except ValueError:
        document = None
    if not isinstance(document, dict):
        raise Damaged(f"{OBJECT} in {root} is not a JSON object")
    return document


def store(root: Store, document: dict[str, Any]) -> None:
    """Write the description if it differs from the stored one. The caller must be the owner. Raises Unavailable."""
    with suppress(Damaged):
        if read(root) == document:
            return
    root.write(OBJECT, [json.dumps(document, indent=1).encode()])

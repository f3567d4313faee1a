"""Keeps Patroni's pause from outliving a deleted cluster.

Patroni starts from a cached copy of its dynamic configuration, until the DCS replaces it. If the cluster was deleted
and its volumes were kept, the DCS is empty. Members of a paused cluster would then never start PostgreSQL, and could
not be resumed, because there is no configuration to patch. So each start removes the pause from the cache. A cluster
that is really paused has the setting in its DCS.
"""

from __future__ import annotations

import json
from pathlib import Path

from pgherd_instance.system import whole_files

COPY = "patroni.dynamic.json"


def remove_from_cache(data: Path) -> bool:
    """Remove ``pause`` from the cache and return True if it was set. An unreadable cache is left to Patroni."""
    file = data / COPY
    try:
        copy = json.loads(file.read_text())
    except (OSError, ValueError):
        return False
    if not isinstance(copy, dict) or copy.pop("pause", None) is None:
        return False
    whole_files.write(file, json.dumps(copy), 0o600)
    return True

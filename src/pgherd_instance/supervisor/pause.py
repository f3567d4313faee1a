"""Keeps Patroni's pause from outliving a deleted cluster.

Patroni starts from a cached copy of its dynamic configuration, until the DCS replaces it. If the cluster was deleted
and its volumes were kept, the DCS is empty. Members of a paused cluster would then never start PostgreSQL, and could
not be resumed, because there is no configuration to patch. So each start removes the pause from the cache. A cluster
that is really paused has the setting in its DCS.
"""

from __future__ import annotations

from pathlib import Path

from pgherd_instance.system import cached_configuration


def remove_from_cache(data: Path) -> bool:
    """Remove ``pause`` from the cache and return True if it was set. An unreadable cache is left to Patroni."""
    cached = cached_configuration.read(data)
    if cached is None or cached.pop("pause", None) is None:
        return False
    cached_configuration.write(data, cached)
    return True

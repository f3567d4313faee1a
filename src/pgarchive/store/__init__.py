"""Object stores: a directory, S3, Google Cloud Storage or Azure. ``interface`` has their invariants."""

from __future__ import annotations

from collections.abc import Mapping

from pgarchive.location import locate
from pgarchive.protection import require_support
from pgarchive.store.interface import CHUNK, PATIENCE, SHORT_PATIENCE, Listing, Store, StoredObject

__all__ = ["CHUNK", "PATIENCE", "SHORT_PATIENCE", "Listing", "Store", "StoredObject", "open_store"]


def open_store(variables: Mapping[str, str], patience: float = PATIENCE) -> Store:
    """Open the store that a ``WALG_*_PREFIX`` variable names, without contacting it. Raises ConfigurationError.

    ``patience``: seconds for which a remote store may be unavailable.
    """
    location = locate(variables)
    require_support(variables, location.kind)
    if location.kind == "file":
        from pgarchive.store.directory import DirectoryStore

        return DirectoryStore(location.path)
    # Imported lazily because it takes 50 MB of memory.
    from pgarchive.store.remote import RemoteStore

    return RemoteStore(location, patience)

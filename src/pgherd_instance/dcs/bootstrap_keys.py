"""The keys that record a bootstrap, in either store."""

from __future__ import annotations

INITIALIZE = "initialize"
"""The key with the system identifier of the cluster's data. It is empty during a bootstrap."""

"""Keeps the workers of subscriptions from starting, without a restart or a write.

They start at the instant of a promotion, and ignore the read-only mode. Before it, a replica can neither disable them
nor take a lock that they need, and ``max_logical_replication_workers`` would cost two restarts.

So an empty file hides the library that each worker loads first. The worker exits before it has read its subscription,
so ``disable_on_error`` does not apply and the slot keeps all changes. PostgreSQL starts another one every five seconds.
A replica needs the same library to stream.
"""

from __future__ import annotations

import re
from pathlib import Path

DIRECTORY = "pgherd.subscriptions-wait-for-index-check"
"""Its name explains the workers' error in the log."""
IS_BYPASSED = f"""
SELECT FROM pg_catalog.pg_subscription
WHERE subenabled AND pg_catalog.strpos(pg_catalog.current_setting('dynamic_library_path'), '{DIRECTORY}') = 0
"""
"""Returns a row if a worker would start, because the server has not taken :func:`setting`."""
_LIBRARY = "libpqwalreceiver"
_SEARCH_PATH = re.compile(r"^\s*dynamic_library_path[\s=]*'((?:[^'\n]|'')+)'", re.MULTILINE | re.IGNORECASE)


def setting(data: Path, configuration: str) -> str:
    """Return the line that puts :data:`DIRECTORY` first in the search path of this ``postgresql.conf``."""
    base = data / "postgresql.base.conf"
    included = base.read_text(errors="replace") if base.exists() else ""
    configured = _SEARCH_PATH.findall(f"{included}\n{configuration}") or ["$libdir"]
    directory = str(data.absolute() / DIRECTORY).replace("'", "''")
    return f"dynamic_library_path = '{directory}:{configured[-1]}'"


def begin(data: Path) -> None:
    """Raises OSError."""
    (data / DIRECTORY).mkdir(exist_ok=True)
    (data / DIRECTORY / _LIBRARY).touch()


def end(data: Path) -> None:
    """Takes effect without a reload. Raises OSError."""
    if (data / DIRECTORY).exists():
        (data / DIRECTORY / _LIBRARY).unlink(missing_ok=True)
        (data / DIRECTORY).rmdir()

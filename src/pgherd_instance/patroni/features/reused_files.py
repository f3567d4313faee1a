"""Keeps the files of a member that is reinitialized, so that only changed pages are copied.

Patroni would delete them before it runs the first method.
"""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import Any

from pgherd_instance.postgres import local_files
from pgherd_instance.system.patching import Original

OWN_METHOD = "basebackup_fast_xlog"
"""The method that uses the files, or deletes them."""


def keep_files(create_replica: Original, bootstrap: Any, source: Any, *arguments: Any, **options: Any) -> Any:
    postgresql = bootstrap._postgresql
    if source and source.conn_url and OWN_METHOD in postgresql.create_replica_methods:
        with contextlib.suppress(OSError):
            local_files.keep(Path(postgresql.data_dir))
        if not Path(postgresql.data_dir).exists():
            postgresql.remove_data_directory()  # this resets the member's role
    return create_replica(bootstrap, source, *arguments, **options)

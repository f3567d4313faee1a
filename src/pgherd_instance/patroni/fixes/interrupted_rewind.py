"""Keeps PostgreSQL from starting on partly rewound data.

``pg_rewind`` truncates files before it fetches their content, and updates the control file last. If it stops in
between, because the leader or this pod dies, the damaged data looks like a cleanly stopped server. Patroni keeps the
failure only in memory (``Rewind._state``). Without a leader, ``Ha.recover`` starts the server, which can then be
promoted. The intact members would be rewound from the damaged one.

So a fingerprint of the data is stored before ``pg_rewind`` runs. If the databases' files have changed afterwards, but
the control file has not, the control file is renamed. PostgreSQL then cannot start, and the member is reinitialized
once there is a better copy (``reinitialize``). If ``pg_rewind`` stopped before its first change, the data stays usable.

Standby clusters are left to Patroni, which repeats the rewind. Their members cannot be reinitialized automatically.
"""

from __future__ import annotations

import hashlib
import logging
import os
from pathlib import Path
from typing import Any

from patroni import global_config

from pgarchive.control_file import control_digest
from pgarchive.system.durability import sync
from pgherd_instance.postgres.data_directory import CONTROL
from pgherd_instance.system.patching import Original, wrap
from pgherd_instance.system.volume import VolumeLayout
from pgherd_instance.system.whole_files import write_durably

logger = logging.getLogger(__name__)

DISABLED_CONTROL = f"{CONTROL}.partly_rewound"


def install() -> None:
    wrap("patroni.postgresql.rewind.Rewind.pg_rewind", _store_fingerprint_first)


def _store_fingerprint_first(pg_rewind: Original, rewind: Any, connection: Any) -> Any:
    try:
        if not global_config.is_standby_cluster:
            store_fingerprint(Path(rewind._postgresql.data_dir))
    except OSError as error:
        logger.error("cannot prepare pg_rewind: %s", error)
        return False
    return pg_rewind(rewind, connection)


def check_data_first(cycle: Original, ha: Any) -> Any:
    if not ha._async_executor.busy and disable_if_damaged(Path(ha.state_handler.data_dir)):
        logger.error("pg_rewind did not finish and has damaged the data; renamed its control file")
        ha.state_handler._sysid = ""  # with the cached value, Patroni would keep trying to start PostgreSQL
    return cycle(ha)


def store_fingerprint(data: Path) -> None:
    """Record the state of the data before ``pg_rewind`` runs."""
    write_durably(VolumeLayout(data).rewind_fingerprint, f"{control_digest(data)} {_files_digest(data)}")


def disable_if_damaged(data: Path) -> bool:
    """Rename the control file and return True if the last ``pg_rewind`` changed the data without finishing."""
    fingerprint = VolumeLayout(data).rewind_fingerprint
    if not os.path.exists(fingerprint):  # unlike Path.exists, it leaves a failed volume to Patroni
        return False
    control, _, files = fingerprint.read_text().partition(" ")
    # Another control file means that the rewind finished, or that the directory was replaced.
    is_damaged = (data / CONTROL).exists() and control == control_digest(data) and files != _files_digest(data)
    if is_damaged:
        (data / CONTROL).rename(data / DISABLED_CONTROL)
        sync((data / CONTROL).parent)
    fingerprint.unlink()
    return is_damaged


def _files_digest(data: Path) -> str:
    """Hash the names, sizes and modification times in ``base``, where ``pg_rewind`` makes its first changes."""
    digest = 0  # XOR needs no sorted list, which could have millions of files
    for database in filter(Path.is_dir, data.glob("base/*")):
        with os.scandir(database) as files:
            for file in files:
                status = file.stat(follow_symlinks=False)
                text = f"{database.name}/{file.name} {status.st_size} {status.st_mtime_ns}"
                digest ^= int.from_bytes(hashlib.sha256(os.fsencode(text)).digest(), "big")
    return f"{digest:x}"

"""``/scripts/postgres_backup.sh PGDATA``: Spilo's command for a base backup (spec instance 1.13).

Scripts run it in every pod, so a member with the wrong role succeeds without a backup. ``--now`` ignores the role.
With ``--environment``, the arguments are those of :func:`base_backups.main`.
"""

from __future__ import annotations

import argparse
import logging
import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

import psycopg
from psycopg.conninfo import make_conninfo

from pgarchive.errors import ConfigurationError
from pgarchive.system import environment
from pgherd_instance.config.environment import is_on
from pgherd_instance.jobs import caller
from pgherd_instance.postgres import connection
from pgherd_instance.system import supervision
from pgherd_instance.system.errors import FixableError, InstanceError

logger = logging.getLogger(__name__)


def main(arguments: Sequence[str]) -> int:
    """Replace this process with the backup, which the memory guard knows by its command line. Raises InstanceError."""
    parser = argparse.ArgumentParser(prog="postgres_backup.sh", description="Take a full base backup.")
    parser.add_argument("--environment", help=argparse.SUPPRESS)
    parser.add_argument("--now", action="store_true", help="take it whatever the role of this member is")
    options, _ = parser.parse_known_args(arguments)
    caller.become_owner()
    if not options.environment:
        own = supervision.patroni_file().parent / "etc/wal-e.d/env"
        from_replica = is_on(_variables(own).get("WALG_BACKUP_FROM_REPLICA", ""))
        if not options.now and _is_in_recovery() != from_replica:
            member = "a replica" if from_replica else "the primary"
            logger.warning("no backup was taken. Run this command on %s, or pass --now", member)
            return 0
        arguments = ["--environment", str(own), "--now"]
    return os.execv(sys.executable, [sys.executable, "-m", "pgherd_instance", "base-backup", *arguments])


def _variables(own: Path) -> Mapping[str, str]:
    """Return the archive's variables with the caller's. Raises InstanceError if the caller means another archive."""
    try:
        variables = environment.read(own)
    except ConfigurationError as error:
        raise InstanceError(str(error)) from None
    for name, value in variables.items():
        if name.endswith("_PREFIX") and os.environ.get(name, value) != value:
            raise FixableError(f"{name} names another archive than the cluster's", f"begin with envdir {own}")
    return {**variables, **os.environ}


def _is_in_recovery() -> bool:
    try:
        with psycopg.connect(make_conninfo(**connection.local())) as session:
            return session.execute("SELECT pg_is_in_recovery()").fetchone() == (True,)
    except psycopg.Error as error:
        raise FixableError(f"cannot connect to PostgreSQL: {error}", "wait until this member runs") from None

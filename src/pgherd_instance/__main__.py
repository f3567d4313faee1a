"""``python -m pgherd_instance [COMMAND]``: the container's main process, or one of its helper programs."""

from __future__ import annotations

import importlib
import logging
import os
import sys
from collections.abc import Sequence

from pgherd_instance import LOG_FORMAT, imports, program, signals
from pgherd_instance.errors import InstanceError
from pgherd_instance.main import termination_log

# Imported on demand: the main process needs no database driver, so the pod starts sooner.
COMMANDS = {
    "run": "pgherd_instance.main.entry:main",
    "configure": "pgherd_instance.main.entry:show",
    "scripts": "pgherd_instance.main.layout:main",
    "post-init": "pgherd_instance.bootstrap.post_init:main",
    "on-role-change": "pgherd_instance.server.callbacks:on_role_change",
    "checkpoint": "pgherd_instance.server.checkpoint:main",
    "analyze": "pgherd_instance.server.statistics:main",
    "mend-indexes": "pgherd_instance.server.collations:main",
    "basebackup": "pgherd_instance.data.basebackup:main",
    "base-backup": "pgherd_instance.archive.backup_start:main",
    "request-backup": "pgherd_instance.archive.archive_status:request_backup",
    "clone-from-archive": "pgherd_instance.data.clone:from_archive",
    "clone-from-primary": "pgherd_instance.data.clone:from_primary",
    "from-archive": "pgherd_instance.data.from_archive:main",
    "begin-timeline": "pgherd_instance.upgrade.timelines:main",
    "upgrade": "pgherd_instance.upgrade.prepare:main",
    "name-data": "pgherd_instance.store.name_data:main",
    "finish-upgrade": "pgherd_instance.upgrade.finish:main",
    "follow-upgrade": "pgherd_instance.logical_upgrade.rollback:main",
    "forget-upgrade": "pgherd_instance.logical_upgrade.preparation:clean_up",
    "prove-backup": "pgherd_instance.archive.prove_backup:main",
    "check-image": "pgherd_instance.extensions.check:main",
    "check-extensions": "pgherd_instance.extensions.check:main",
    "postgres-log": "pgherd_instance.server.postgres_log:main",
    "read-archive": "pgherd_instance.archive.read_archive:main",
    "logical-backup": "pgherd_instance.dumps.logical_backup:main",
    "ship-logs": "pgherd_instance.log_shipping.main:main",
    "sampler": "pgherd_instance.sampler.main:main",
    "slow": "pgherd_instance.sampler.slow:main",
    "transfer": "pgherd_instance.transfer.main:main",
}
FATAL_COMMANDS = (
    "run", "clone-from-archive", "clone-from-primary", "from-archive", "post-init", "check-image", "check-extensions",
)  # fmt: skip
"""If one of these commands fails, the container exits, and the error becomes its termination message."""
SESSION_OPTIONS = "-c search_path=pg_catalog -c statement_timeout=0 -c lock_timeout=0"
"""Overrides ``ALTER DATABASE … SET`` in our sessions and in those of the PostgreSQL tools that we run. A timeout would
abort a check that takes hours. A search path would let a database owner inject operators into a superuser's queries."""


def main(arguments: Sequence[str]) -> int:
    """Run the command and return its exit status."""
    logging.basicConfig(level=logging.INFO, format=LOG_FORMAT)
    name, rest = (arguments[0], arguments[1:]) if arguments else ("run", [])
    if name not in COMMANDS:
        logging.error("unknown command %s. Use one of: %s", name, ", ".join(COMMANDS))
        return 2
    if name == "run":
        # Do this first: PID 1 of a container drops a stop signal that arrives earlier.
        signals.hold()
    else:
        os.environ.setdefault("PGOPTIONS", SESSION_OPTIONS)
    module, _, function = COMMANDS[name].partition(":")
    try:
        with imports.fast():
            command = getattr(importlib.import_module(module), function)
        return int(command(rest))
    except InstanceError as error:
        logging.error("%s", error)
        if name in FATAL_COMMANDS:
            termination_log.write(termination_log.one_line([str(error)]))
        return 1


if __name__ == "__main__":
    program.run(lambda: main(sys.argv[1:]))

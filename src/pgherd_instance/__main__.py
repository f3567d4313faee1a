"""``python -m pgherd_instance [COMMAND]``: the container's main process, or one of its helper programs."""

from __future__ import annotations

import importlib
import logging
import os
import sys
from collections.abc import Sequence

from pgherd_instance import LOG_FORMAT
from pgherd_instance.system import imports, program, signals, termination_log
from pgherd_instance.system.errors import InstanceError

# Imported on demand: the main process needs no database driver, so the pod starts sooner.
COMMANDS = {
    "run": "pgherd_instance.supervisor.entry:main",
    "configure": "pgherd_instance.supervisor.entry:show",
    "scripts": "pgherd_instance.supervisor.contract_files:main",
    "job": "pgherd_instance.jobs.main:main",
    "publish-reports": "pgherd_instance.jobs.main:publish_reports",
    "post-init": "pgherd_instance.jobs.bootstrap.post_init:main",
    "on-role-change": "pgherd_instance.jobs.callbacks:on_role_change",
    "checkpoint": "pgherd_instance.postgres.checkpoint:main",
    "analyze": "pgherd_instance.jobs.upkeep.analyze:main",
    "mend-indexes": "pgherd_instance.jobs.upkeep.indexes:main",
    "compare-order": "pgherd_instance.jobs.upkeep.indexes:compare",
    "update-extensions": "pgherd_instance.jobs.upkeep.extensions:main",
    "publish-findings": "pgherd_instance.jobs.main:publish_findings",
    "basebackup": "pgherd_instance.jobs.copy.basebackup:main",
    "base-backup": "pgherd_instance.jobs.backup.backup_start:main",
    "catch-up-archive": "pgherd_instance.jobs.backup.catch_up:main",
    "copy-archive": "pgherd_instance.jobs.backup.copy_archive:main",
    "record-archived-end": "pgherd_instance.jobs.backup.archived_end:main",
    "manual-backup": "pgherd_instance.jobs.backup.manual_backup:main",
    "request-backup": "pgherd_instance.jobs.backup.archive_status:request_backup",
    "clone-from-archive": "pgherd_instance.jobs.copy.clone:from_archive",
    "clone-from-primary": "pgherd_instance.jobs.copy.clone:from_primary",
    "from-archive": "pgherd_instance.jobs.copy.from_archive:main",
    "recover": "pgherd_instance.jobs.copy.recover:main",
    "replay-tail": "pgherd_instance.jobs.promotion:main",
    "delayed-fetch": "pgherd_instance.jobs.delayed_fetch:main",
    "find-stop": "pgherd_instance.jobs.find_stop:main",
    "begin-timeline": "pgherd_instance.generations.timelines:main",
    "upgrade": "pgherd_instance.jobs.spilo_command:upgrade",
    "finish-upgrade": "pgherd_instance.jobs.upgrade.finish:main",
    "follow-upgrade": "pgherd_instance.jobs.logical_upgrade.rollback:main",
    "forget-upgrade": "pgherd_instance.jobs.logical_upgrade.preparation:clean_up",
    "delete-restore": "pgherd_instance.jobs.restore.job:delete_unfinished",
    "prove-backup": "pgherd_instance.jobs.backup.prove_backup:main",
    "check-image": "pgherd_instance.supervisor.image_check:main",
    "read-archive": "pgherd_instance.jobs.backup.read_archive:main",
    "read-diverged": "pgherd_instance.jobs.read_diverged:main",
    "logical-backup": "pgherd_instance.jobs.dumps.logical_backup:main",
    "ship-logs": "pgherd_instance.jobs.log_shipping.main:main",
    "sampler": "pgherd_instance.sampler.main:main",
    "archive-offer": "pgherd_instance.sampler.replication.archive:main",
}
FATAL_COMMANDS = (
    "run", "clone-from-archive", "clone-from-primary", "from-archive", "post-init", "check-image",
    "recover", "basebackup", "logical-backup",
)  # fmt: skip
"""If one of these commands fails, the container exits, and the error becomes its termination message."""
SESSION_OPTIONS = (
    "-c search_path=pg_catalog -c statement_timeout=0 -c lock_timeout=0"
    r" -c default_transaction_isolation=read\ committed"
)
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

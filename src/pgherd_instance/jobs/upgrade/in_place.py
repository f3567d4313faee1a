"""The steps of an in-place upgrade while no server runs."""

from __future__ import annotations

import logging
from pathlib import Path

from pgarchive.archiver.wal_directory import WalDirectory
from pgherd_instance.generations import snapshot, unused_data
from pgherd_instance.generations.journal import Journal
from pgherd_instance.generations.switch import Steps
from pgherd_instance.jobs.copy.new_cluster import altered
from pgherd_instance.postgres.data_directory import CONTROL, delete_scratch
from pgherd_instance.postgres.pg_upgrade import pg_upgrade
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import tablespaces
from pgherd_instance.system.errors import InstanceError

logger = logging.getLogger(__name__)


def complete(layout: InstanceLayout, entry: Journal) -> None:
    """Run ``pg_upgrade --link``. Raises InstanceError."""
    (layout.new / "postgresql.auto.conf").write_text("".join(f"{line}\n" for line in altered(layout, entry.target)))
    logger.info("pg_upgrade begins: PostgreSQL %s → %s", entry.source, entry.target)
    has_unsent_wal = bool(WalDirectory(layout.data, "").waiting())
    if failure := pg_upgrade(layout, entry.source, entry.target, keeps_wal=has_unsent_wal):
        raise InstanceError(failure)
    logger.info("pg_upgrade has finished")


def before_swap(layout: InstanceLayout, entry: Journal) -> Path:
    """Write the snapshot for the replicas. The old data shares its files, so it lasts only until the first start."""
    unused_data.record(layout)
    if entry.members > 1:
        snapshot.write(layout, entry)
    return layout.old


def abort(layout: InstanceLayout, entry: Journal) -> None:
    """Undo ``pg_upgrade``. Its documentation says that restoring the name of the control file is enough."""
    renamed = layout.data / f"{CONTROL}.old"
    if renamed.exists():
        renamed.replace(layout.data / CONTROL)
    delete_scratch(layout.new)
    tablespaces.remove(layout.data, entry.target)


STEPS = Steps(complete, before_swap, abort)

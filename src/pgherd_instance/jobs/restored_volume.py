"""Separates a new primary from the cluster whose volume it has a copy of, and reports the commits that it lacks.

Invariant: no subscription runs before :func:`separate`, because it would take changes from the original's slot. The
gate is closed until then (:mod:`pgherd_instance.postgres.gate`).
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from pathlib import Path

from pgarchive.control_file import stored_identifier
from pgarchive.errors import ArchiveError
from pgarchive.names import Timeline
from pgarchive.succession.kept_data import continues
from pgarchive.succession.namesakes import Namesakes
from pgherd_instance.jobs import promotion_report
from pgherd_instance.postgres import recovery_report, remote_access
from pgherd_instance.replication import subscriptions
from pgherd_instance.system import supervision, whole_files
from pgherd_instance.system.volume import VolumeLayout
from pgherd_instance.system.volume_owner import VolumeOwner

logger = logging.getLogger(__name__)

_UNKNOWN, _LATER, _NONE = "may have later commits", "has later commits", "has no later commits"


def separate(layout: VolumeLayout, conninfo: str) -> None:
    """Cut restored data off from other servers, and report its origin. Raises InstanceError, psycopg.Error."""
    original, owner = VolumeOwner.read(layout.original), VolumeOwner.read(layout.owner)
    if original is None or owner is None:
        return
    is_successor = original.namespace == owner.namespace
    if not is_successor:
        remote_access.disable(conninfo)
    subscriptions.disable(conninfo, own_slots=is_successor)
    source = f"the cluster with uid {original.uid} in namespace {original.namespace}"
    message = f"started on restored volumes of {source}: {promotion_report.last_commit(conninfo)}"
    has_left_archive = original.archive not in ("", owner.archive)
    if has_left_archive:
        message += f"; its archive {original.archive} {_UNKNOWN}"
    # A copy beside its original is meant to lack the later commits.
    recovery_report.write(layout.data, message, is_complete=not (has_left_archive and is_successor))
    if has_left_archive and is_successor:
        whole_files.write(layout.original_archive, original.uid)
        supervision.schedule_backup_check()
    layout.original.unlink()


def compare(variables: Mapping[str, str], data: Path, timeline: Timeline) -> None:
    """Complete the report of :func:`separate`. If the archive cannot be read, the warning stays until the next try."""
    request = VolumeLayout(data).original_archive
    if not request.exists():
        return
    message, namesakes = str(recovery_report.read(data).get("message", "")), Namesakes(variables)
    try:
        uid = request.read_text()
        if message.endswith(_UNKNOWN) and namesakes.root(uid).listing("").directories:
            is_complete = continues(namesakes.variables(uid), data, str(stored_identifier(data)), timeline)
            message = message.removesuffix(_UNKNOWN) + (_NONE if is_complete else _LATER)
            recovery_report.write(data, message, is_complete=is_complete)
        request.unlink()
    except (ArchiveError, OSError) as error:
        logger.warning("cannot compare the restored data with its previous archive: %s", error)

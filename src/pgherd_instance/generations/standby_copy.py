"""The copy of the new version that a replica has made in a logical upgrade.

The copy stops streaming before the old primary stops, so it lacks the last commits and the values of all sequences.
Patroni cannot know that, and would promote it. So it replaces the member's data only after it has caught up with a
leader of the new version. Until then, the member keeps its old data, to which the user can roll back.
"""

from __future__ import annotations

import contextlib
import logging
import os
import secrets
import signal
import time
from pathlib import Path

import psycopg
from psycopg.conninfo import make_conninfo

from pgherd_instance.config.environment import Role
from pgherd_instance.dcs.client import wait
from pgherd_instance.generations.deletion import Cause, delete_generation
from pgherd_instance.postgres import postmaster, replay, sessions
from pgherd_instance.postgres.data_directory import identifier
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.postgres.sessions import Session
from pgherd_instance.system import lock
from pgherd_instance.system.volume import major_of

logger = logging.getLogger(__name__)

STALLED_AFTER = 60.0
"""Seconds without progress after which the copy is given up. The leader may have removed the WAL that it needs."""
LAST_CHECKPOINT = "SELECT checkpoint_lsn::text FROM pg_catalog.pg_control_checkpoint()"
HAS_REPLAYED = "SELECT replay_lsn > %s::pg_lsn FROM pg_catalog.pg_stat_replication WHERE application_name = %s"


def find(layout: InstanceLayout, desired: str, own: str) -> Path | None:
    """Return the copy if the DCS names its system identifier as ``desired``, instead of this member's ``own``.

    A copy that does not match is deleted. While the DCS has no identifier, it is kept.
    """
    note = layout.directory / lock.COPY
    if not note.exists() or not desired.isdigit():
        return None
    copy = layout.beside(note.read_text())
    _stop_job(layout, copy)
    if own != desired and identifier(layout, copy) == desired:
        return copy
    delete(layout, copy)
    return None


def _stop_job(layout: InstanceLayout, copy: Path) -> None:
    """Kill the job that runs the copy, and would delete it. The supervisor ends only the jobs that it has adopted."""
    if lock.is_held(layout.directory):
        with contextlib.suppress(ProcessLookupError):
            os.kill(lock.holder(layout.directory), signal.SIGKILL)
    postmaster.stop(copy, gently=True)


def delete(layout: InstanceLayout, copy: Path) -> None:
    """Delete the copy, unless it was swapped in, and the note that names it."""
    delete_generation(copy, Cause.UNFINISHED)  # earlier releases gave it the name of previous data
    (layout.directory / lock.COPY).unlink(missing_ok=True)


def catch_up(layout: InstanceLayout, copy: Path, leader: Session, replication: Role) -> bool:
    """Stream from the leader into the copy, and return True once it has every row of the old version.

    Each checkpoint of a leader is at or after the one that ended the switch.
    """
    name = f"pgherd_copy_{secrets.token_hex(4)}"
    source = make_conninfo(host=leader.info.host, port=leader.info.port, user=replication.name, application_name=name)
    environment = {**layout.environment(), "PGPASSWORD": replication.password}
    try:
        checkpoint = sessions.value(leader, LAST_CHECKPOINT)
        settings = {
            "primary_conninfo": source,
            "max_prepared_transactions": sessions.value(leader, "SHOW max_prepared_transactions"),
        }
        with replay.standby(copy, layout.bin_dir(major_of(copy)), settings, environment):
            return _await_replay(copy, leader, name, checkpoint)
    except psycopg.Error as error:
        logger.warning("the local copy has lost the leader: %s", sessions.message(error))
        return False


def _await_replay(copy: Path, leader: Session, name: str, position: str) -> bool:
    segment, advanced = None, time.monotonic()
    while time.monotonic() < advanced + STALLED_AFTER:
        if sessions.value(leader, HAS_REPLAYED, position, name):
            return True
        if (current := replay.current_segment(copy)) not in (None, segment):
            segment, advanced = current, time.monotonic()
        wait()
    logger.warning("the local copy has not advanced for %.0f s", STALLED_AFTER)
    return False

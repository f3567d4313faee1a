"""Delays the deletion of a replica's old data while only the leader's volume has the new data.

This concerns members without space for both. One of them waits, and the others copy the leader meanwhile. They choose
it with an advisory lock on the leader. So a member deletes its data early only while another one is known to keep its
own.

The wait ends when a replica streams. It also ends if no member is copying and the leader's first backup is not pending,
as in a cluster of two, and at a deadline. Waiting longer would only delay the second copy.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from dataclasses import dataclass

from pgherd_instance.dcs.client import Dcs, wait
from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.sessions import Session

logger = logging.getLogger(__name__)

OTHERS_BEGIN_WITHIN = 30.0
"""Seconds in which the other replicas notice the switch, and begin their copies."""
LEAST_PATIENCE = 600.0
SLOWEST_COPY = 10 * 2**20
"""Bytes per second. A copy or backup that is slower counts as stuck."""
COPYING = ("creating replica", "starting")
"""Patroni's states from the start of a copy until it is consistent."""
LOCK = "SELECT pg_catalog.pg_try_advisory_lock(pg_catalog.hashtextextended('pgherd keeps the old data', 0))"
STREAMS = """
SELECT count(*) > 0 FROM pg_catalog.pg_stat_replication WHERE state = 'streaming' AND application_name = ANY(%s)"""
COMMITS_WAIT = "SELECT pg_catalog.current_setting('synchronous_standby_names') <> ''"


@dataclass(frozen=True)
class Situation:
    """What the waiting member knows. ``size`` is that of the new data, in bytes."""

    waited: float
    idle: float
    """Seconds of that wait since another member was last seen copying."""
    size: int
    has_second_copy: bool = False
    backup_is_pending: bool = False
    commits_wait: bool = False
    """True in strict synchronous mode. No commit is at risk then, but clients wait for the first replica."""


def why_wait(now: Situation) -> str:
    """Return why the member must still keep its old data, or '' if it may delete it. Pure."""
    if now.has_second_copy or now.waited > LEAST_PATIENCE + now.size / SLOWEST_COPY:
        return ""
    if now.idle < OTHERS_BEGIN_WITHIN:
        return "another member may copy the leader"
    return "the new data has no backup" if now.backup_is_pending and not now.commits_wait else ""


def exists(leader: Session, dcs: Dcs) -> bool:
    """True if a member streams from the leader. Raises psycopg.Error."""
    return bool(sessions.value(leader, STREAMS, [member.name for member in dcs.read().members]))


def await_turn(leader: Session, dcs: Dcs, size: int, backup_is_pending: Callable[[], bool]) -> None:
    """Return once this member may delete its old data. Raises psycopg.Error if the leader is gone."""
    if not sessions.value(leader, LOCK):
        return
    began = copied = time.monotonic()
    logged = ""
    while True:
        now = time.monotonic()
        copied = now if _another_copies(dcs) else copied
        facts = exists(leader, dcs), backup_is_pending(), sessions.value(leader, COMMITS_WAIT)
        if not (reason := why_wait(Situation(now - began, now - copied, size, *facts))):
            return
        if reason != logged:
            logger.warning("the volume has no space for a second copy; keeping the old data while %s", reason)
        logged = reason
        wait()


def _another_copies(dcs: Dcs) -> bool:
    return any(member.data.get("state") in COPYING for member in dcs.read().members if member.name != dcs.name)

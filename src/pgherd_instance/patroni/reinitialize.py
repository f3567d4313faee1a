"""A member whose data cannot follow the leader any more is copied anew.

That is so when

* ``pg_rewind`` failed: after a full disk the folder may be half rewound;
* the data belong to another history (``divergence``);
* the WAL is gone that leads from them to the leader's (``missing_wal``);
* they have no control file, without which PostgreSQL does not start.

Patroni by itself goes on starting such a folder for ever; its own option for it
(``remove_data_directory_on_rewind_failure``) deletes first and looks for room afterwards.

Invariant: data are deleted only when there is a better copy **and** room for it. So each time the leader is asked
first: it must take writes, hold the leader lock, and its databases must fit into the free space and what the old data
leave. ``pg_rewind`` would have removed the same rows: those that were written after the leader's history went another
way.

Until then the member is not started: pages of both histories may be mixed in it. Its tag ``waits_for_copy`` says what
is missing, in the member's entry of Patroni's ``/cluster`` and in the annotation ``status`` of its pod. Without a
leader Patroni decides as ever.
"""

from __future__ import annotations

import logging
import os
import re
import shlex
import shutil
from functools import partial
from pathlib import Path
from typing import Any

import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works
from patroni.dcs import Leader
from patroni.ha import Ha
from patroni.postgresql.connection import get_connection_cursor
from patroni.postgresql.rewind import REWIND_STATUS, Rewind

from pgherd_instance.patroni.divergence import divergence
from pgherd_instance.patroni.missing_wal import missing_wal

logger = logging.getLogger(__name__)

OBSTACLE = "waits_for_copy"
"""The tag that tells others what is missing; also the attribute of ``Ha`` that holds it."""
DATABASES = "SELECT pg_catalog.sum(pg_catalog.pg_database_size(oid))::bigint FROM pg_catalog.pg_database"
WAL = 64 * 1024 * 1024
"""Bytes that a copy needs beside its databases: WAL that is written meanwhile."""


def install() -> None:
    """Before Patroni starts."""
    cycle, check = Ha._run_cycle, Rewind._check_timeline_and_lsn
    handle, tags = Ha._handle_rewind_or_reinitialize, Ha.get_effective_tags

    def check_history(self: Any, leader: Any) -> None:
        check(self, leader)
        if self._state == REWIND_STATUS.NOT_NEED and isinstance(leader, Leader):
            self._state = compare(self, leader)

    def handle_or_renew(self: Any) -> Any:
        return handle(self) or (renew(self) if self._rewind.failed else None)

    def tags_with_obstacle(self: Any) -> dict[str, Any]:
        obstacle = getattr(self, OBSTACLE, "") if self._rewind.failed else ""
        return {**tags(self), **({OBSTACLE: obstacle} if obstacle else {})}

    def run_cycle(self: Any) -> Any:
        message = cycle(self)
        is_at_work = self._async_executor.busy or self.state_handler.is_running()
        if is_at_work or not is_torn(Path(self.state_handler.data_dir)):
            return message
        self._rewind._state = REWIND_STATUS.FAILED
        return renew(self) or message

    Ha._run_cycle = run_cycle
    Rewind._check_timeline_and_lsn = check_history
    Ha._handle_rewind_or_reinitialize = handle_or_renew
    Ha.get_effective_tags = tags_with_obstacle


def is_torn(data: Path) -> bool:
    """Whether a copy ended before its last file, or somebody deleted it: PostgreSQL never starts without."""
    return (data / "PG_VERSION").exists() and not (data / "global/pg_control").exists()


def compare(rewind: Any, leader: Any) -> REWIND_STATUS:
    """FAILED when the histories differ, CHECK (again) when the leader does not answer."""
    postgresql = rewind._postgresql
    try:
        with _connected(rewind, leader) as cursor:
            control, wal = postgresql.controldata(), Path(postgresql.wal_dir)
            reason = divergence(control, wal, cursor)
            command = postgresql.get_guc_value("restore_command")
            archive = partial(is_archived, postgresql, command) if command else None
            if not reason and (missing := missing_wal(wal, control, cursor, archive)):
                logger.error("leader %s has removed the WAL that is needed to follow it: %s", leader.name, missing)
                return REWIND_STATUS.FAILED
    except Exception as error:  # as Patroni does at this place: nothing may end its loop
        logger.warning("the history of leader %s could not be compared with ours: %s", leader.name, error)
        return REWIND_STATUS.CHECK
    if not reason:
        return REWIND_STATUS.NOT_NEED
    logger.error("the data here belong to another history than those of leader %s: %s", leader.name, reason)
    return REWIND_STATUS.FAILED


def is_archived(postgresql: Any, command: str, name: str) -> bool:
    """Whether ``restore_command`` gives this segment. It is put beside the others, under a name that nobody reads."""
    file = Path(postgresql.wal_dir) / "pgherd-is-it-archived"
    words = {"%p": shlex.quote(str(file)), "%f": name, "%r": name, "%%": "%"}
    text = re.sub("%[pfr%]", lambda place: words[place[0]], command)
    status = postgresql.cancellable.call(["sh", "-c", text])
    file.unlink(missing_ok=True)
    return bool(status == 0)


def renew(ha: Any) -> str | None:
    """What Patroni logs about this pass; None when this is not ours to decide."""
    leader = ha.cluster.leader
    if ha.is_paused() or ha.is_standby_cluster() or not (leader and leader.conn_url) or ha.has_lock(False):
        return None
    obstacle = find_obstacle(ha, leader)
    setattr(ha, OBSTACLE, obstacle)
    if obstacle:
        return f"these data cannot follow {leader.name} and wait for a new copy: {obstacle}"
    action = f"these data cannot follow {leader.name}; copying anew"
    return ha._async_executor.try_run_async(action, ha._do_reinitialize, args=(ha.cluster,)) or action


def find_obstacle(ha: Any, leader: Any) -> str:
    """Why the data here may not be exchanged for a copy of the leader's yet; '' when they may."""
    try:
        with _connected(ha._rewind, leader) as cursor:
            cursor.execute(DATABASES)
            needed = int(cursor.fetchone()[0]) + WAL
    except Exception as error:  # as above
        logger.warning("leader %s cannot be copied: %s", leader.name, error)
        return f"{leader.name} does not take writes"
    available = room(Path(ha.state_handler.data_dir))
    if available >= needed:
        return ""
    return f"it needs {needed >> 20} MiB, and without the old data {available >> 20} MiB would be free"


def room(data: Path) -> int:
    """Bytes that would be free without this folder."""
    used = 0
    for folder, _, files in os.walk(data):
        for name in files:
            try:
                used += os.lstat(os.path.join(folder, name)).st_blocks * 512
            except FileNotFoundError:
                continue
    return shutil.disk_usage(data).free + used


def _connected(rewind: Any, leader: Any) -> Any:
    """A cursor at the leader, which has to take writes; with the rights that ``pg_rewind`` has."""
    return get_connection_cursor(**rewind._conn_kwargs(leader, rewind._postgresql.config.rewind_credentials))

"""Reinitializes a member that can no longer follow the leader.

The causes are:

* ``pg_rewind`` failed, or was interrupted (``interrupted_rewind``).
* The data belongs to another history (``divergence``).
* The WAL needed to catch up is gone (:func:`missing_wal`).
* The control file is missing, so PostgreSQL cannot start.

Patroni would retry forever. Its option ``remove_data_directory_on_rewind_failure`` deletes the data without checking
that a new copy fits.

Invariant: data is deleted only if there is a better copy **and** disk space for it. The leader must accept writes and
hold the leader lock, and its databases must fit on the volume once the old data is gone. Commits that the leader lacks
are set aside first, as before a rewind (``diverged_commits``).

Data that lacks only WAL is sound. If no other replica streams and there is space, it stays until the copy is complete
(:mod:`pgherd_instance.generations.fallback`).

Until then the member is not started, because it may mix pages of both histories. Its tag ``waits_for_copy`` gives the
reason, in Patroni's ``/cluster`` and in the pod annotation ``status``. Without a leader, Patroni starts the member as
usual if it has a control file.

A leader with another system identifier is never a better copy. At the start of a rollback, it serves the abandoned data
until its next cycle. The member that has swapped in the previous data has the only copy, and must not rewind or delete
it.
"""

from __future__ import annotations

import logging
import re
import shlex
import shutil
import struct
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from patroni.dcs import Leader
from patroni.postgresql.connection import get_connection_cursor
from patroni.postgresql.rewind import REWIND_STATUS

from pgarchive.names import Segment, is_segment
from pgherd_instance.generations import fallback
from pgherd_instance.patroni.features.divergence import divergence
from pgherd_instance.postgres.sessions import TOTAL_SIZE
from pgherd_instance.system import disk_space, tablespaces
from pgherd_instance.system.patching import Original, wrap
from pgherd_instance.system.volume import VolumeLayout, major_of

logger = logging.getLogger(__name__)

OBSTACLE = "waits_for_copy"
"""Name of the tag with the reason for waiting, and of the ``Ha`` attribute that stores it."""
IS_SOUND = "lacks_only_wal"
"""Name of the ``Rewind`` attribute that is true if the last comparison has found nothing worse."""
IDENTIFIER = "SELECT system_identifier FROM pg_catalog.pg_control_system()"
WAL = 64 * 1024 * 1024
"""Extra bytes for the WAL that is written during the copy."""

OLDEST_SEGMENT = """
SELECT pg_catalog.min(pg_catalog.right(name, 16)) FROM pg_catalog.pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'
"""
WAL_PAGE = struct.Struct("<HHIQ")
"""Start of each WAL page: magic, flags, timeline and page address (`XLogPageHeaderData`)."""


def install() -> None:
    wrap("patroni.postgresql.rewind.Rewind._check_timeline_and_lsn", _check_history)
    wrap("patroni.ha.Ha._handle_rewind_or_reinitialize", _after_failed_rewind)


def _check_history(check: Original, rewind: Any, leader: Any) -> None:
    setattr(rewind, IS_SOUND, False)
    check(rewind, leader)
    if rewind._state == REWIND_STATUS.CHECK or not isinstance(leader, Leader):
        return
    if not runs_data(rewind, leader, rewind._postgresql.sysid):
        rewind._state = REWIND_STATUS.CHECK
    elif rewind._state == REWIND_STATUS.NOT_NEED:
        rewind._state = compare(rewind, leader)


def _after_failed_rewind(handle: Original, ha: Any) -> Any:
    return handle(ha) or (reinitialize(ha) if ha._rewind.failed else None)


def without_control_file(cycle: Original, ha: Any) -> Any:
    message = cycle(ha)
    is_at_work = ha._async_executor.busy or ha.state_handler.is_running()
    if is_at_work or not lacks_control_file(Path(ha.state_handler.data_dir)):
        return message
    ha._rewind._state = REWIND_STATUS.FAILED
    return reinitialize(ha) or message


def tags(ha: Any) -> dict[str, str]:
    return {OBSTACLE: getattr(ha, OBSTACLE, "")} if ha._rewind.failed else {}


def lacks_control_file(data: Path) -> bool:
    """Return True if the control file is missing, because a copy was interrupted or the file was deleted."""
    return (data / "PG_VERSION").exists() and not (data / "global/pg_control").exists()


def runs_data(rewind: Any, leader: Any, identifier: str) -> bool:
    """Return True if the leader is reachable and its data has this system identifier."""
    try:
        with _connected(rewind, leader) as cursor:
            cursor.execute(IDENTIFIER)
            found = str(cursor.fetchone()[0])
    except Exception as error:  # as in Patroni: nothing may break its loop
        logger.warning("cannot read the system identifier of leader %s: %s", leader.name, error)
        return False
    if found != identifier:
        logger.warning("leader %s runs other data (system identifier %s); keeping the local data", leader.name, found)
    return found == identifier


def compare(rewind: Any, leader: Any) -> REWIND_STATUS:
    """Return FAILED if the member cannot follow, or CHECK to retry if the leader is unreachable."""
    postgresql = rewind._postgresql
    try:
        with _connected(rewind, leader) as cursor:
            control, wal = postgresql.controldata(), Path(postgresql.wal_dir)
            reason = divergence(control, wal, cursor)
            command = postgresql.get_guc_value("restore_command")
            archive = partial(is_archived, postgresql, command) if command else None
            if not reason and (missing := missing_wal(wal, control, cursor, archive)):
                logger.error("leader %s has removed the WAL that is needed to follow it: %s", leader.name, missing)
                setattr(rewind, IS_SOUND, True)
                return REWIND_STATUS.FAILED
    except Exception as error:  # as above
        logger.warning("the history of leader %s could not be compared with ours: %s", leader.name, error)
        return REWIND_STATUS.CHECK
    if not reason:
        return REWIND_STATUS.NOT_NEED
    logger.error("the local data belongs to another history than that of leader %s: %s", leader.name, reason)
    return REWIND_STATUS.FAILED


def is_archived(postgresql: Any, command: str, name: str) -> bool:
    """Return True if ``restore_command`` can fetch the segment. The download goes to an unused name in ``pg_wal``."""
    file = Path(postgresql.wal_dir) / "pgherd-is-it-archived"
    placeholders = {"%p": shlex.quote(str(file)), "%f": name, "%r": name, "%%": "%"}
    text = re.sub("%[pfr%]", lambda place: placeholders[place[0]], command)
    status = postgresql.cancellable.call(["sh", "-c", text])
    file.unlink(missing_ok=True)
    return bool(status == 0)


def reinitialize(ha: Any) -> str | None:
    """Reinitialize if that is safe. Return the cycle's log message, or None to leave the decision to Patroni."""
    leader = ha.cluster.leader
    if ha.is_paused() or ha.is_standby_cluster() or ha.has_lock(False):
        return None
    if not (leader and leader.conn_url):
        if lacks_control_file(Path(ha.state_handler.data_dir)):
            setattr(ha, OBSTACLE, "its data is incomplete, and there is no leader to copy")
        return None
    obstacle = find_obstacle(ha, leader)
    setattr(ha, OBSTACLE, obstacle)
    if obstacle:
        return f"cannot follow {leader.name}; waiting to reinitialize: {obstacle}"
    action = f"cannot follow {leader.name}; reinitializing"
    return ha._async_executor.try_run_async(action, _replace_data, args=(ha, ha.cluster)) or action


def _replace_data(ha: Any, cluster: Any) -> Any:
    """Run Patroni's reinitialization, after setting sound data aside if only the leader has another copy."""
    postgresql, layout = ha.state_handler, VolumeLayout(Path(ha.state_handler.data_dir))
    others = (member for member in cluster.members if member.name != postgresql.name)
    is_needed = not any(member.data.get("replication_state") == "streaming" for member in others)
    is_sound = getattr(ha._rewind, IS_SOUND, False) and not lacks_control_file(layout.data)
    if is_needed and is_sound and major_of(layout.data) and _fits_twice(ha, cluster.leader, layout):
        postgresql.stop("immediate", stop_timeout=ha.patroni.config["retry_timeout"])
        fallback.set_aside(layout, fallback.Fallback(layout.fallback, cluster.initialize, major_of(layout.data)))
    return ha._do_reinitialize(cluster)


def _fits_twice(ha: Any, leader: Any, layout: VolumeLayout) -> bool:
    """True if a new copy fits next to the present data.

    Raises the errors of the connection, which end this attempt before anything is deleted.
    """
    if tablespaces.exist(layout.data) or layout.data.is_symlink():
        return False
    with _connected(ha._rewind, leader) as cursor:
        cursor.execute(TOTAL_SIZE)
        return disk_space.measure(layout.root).has_space_for(int(cursor.fetchone()[0]) + WAL)


def find_obstacle(ha: Any, leader: Any) -> str:
    """Return why the member cannot be reinitialized yet, or ''."""
    try:
        with _connected(ha._rewind, leader) as cursor:
            cursor.execute(TOTAL_SIZE)
            needed = int(cursor.fetchone()[0]) + WAL
    except Exception as error:  # as above
        logger.warning("leader %s cannot be copied: %s", leader.name, error)
        return f"{leader.name} does not accept writes"
    if ha.sysid_valid(ha.cluster.initialize) and not runs_data(ha._rewind, leader, ha.cluster.initialize):
        return f"{leader.name} does not run the cluster's data"
    available = free_space_without(Path(ha.state_handler.data_dir))
    if available >= needed:
        return ""
    return f"a new copy needs {needed >> 20} MiB, but only {available >> 20} MiB would be free without the old data"


def free_space_without(data: Path) -> int:
    """Return the number of bytes that would be free without this directory."""
    return shutil.disk_usage(data).free + disk_space.used_by(data)


def _connected(rewind: Any, leader: Any) -> Any:
    """Open a cursor on the leader, which must accept writes, with the credentials of ``pg_rewind``."""
    return get_connection_cursor(**rewind._conn_kwargs(leader, rewind._postgresql.config.rewind_credentials))


def missing_wal(wal: Path, control: dict[str, str], leader: Any, is_archived: Callable[[str], bool] | None) -> str:
    """Return the name of the missing segment, or '' if none is missing or this cannot be determined.

    ``control`` is the local pg_controldata output and ``leader`` is a cursor. ``is_archived`` is None without an
    archive.

    If a member was down for longer than its slot was kept, the leader may have removed that WAL. PostgreSQL then
    requests it every five seconds, forever. Patroni does not notice, because the histories match.

    The member needs the segment in which its own WAL ends. It is missing if neither the leader nor the archive has it.
    To rule out an archive outage, the archive must be able to return the leader's latest archived segment.
    """
    size, page = int(control["Bytes per WAL segment"]), int(control["WAL block size"])
    newest = _newest_segment(wal, size)
    leader.execute(OLDEST_SEGMENT)
    oldest = leader.fetchone()[0]
    if newest is None or not oldest:
        return ""
    is_full = _position(wal / str(newest), size - page) == newest.end - page
    name = str(newest.plus(1) if is_full else newest)
    if name[8:] >= oldest:
        return ""
    if is_archived is None:
        return name
    leader.execute("SELECT last_archived_wal FROM pg_catalog.pg_stat_archiver")
    latest = leader.fetchone()[0]
    if not latest or is_archived(name):
        return ""
    # The segment in which the leader's timeline begins is archived under that timeline only.
    return "" if is_archived(latest[:8] + name[8:]) or not is_archived(latest) else name


def _newest_segment(wal: Path, size: int) -> Segment | None:
    """Return the last segment whose content matches its name. Recycled segments still have old content."""
    segments = [Segment.parse(file.name, size) for file in wal.iterdir() if is_segment(file.name)]
    segments.sort(key=lambda segment: (segment.number, segment.timeline), reverse=True)
    return next((segment for segment in segments if _position(wal / str(segment), 0) == segment.start), None)


def _position(file: Path, offset: int) -> int:
    """Return the address in the header of the page at ``offset``, or -1 if there is no such page."""
    with file.open("rb") as content:
        content.seek(offset)
        head = content.read(WAL_PAGE.size)
    return int(WAL_PAGE.unpack(head)[3]) if len(head) == WAL_PAGE.size else -1

"""Sets the data aside before a rewind or a reinitialization would overwrite acknowledged commits.

Invariant: if the member has WAL beyond the *fork*, where its history leaves the leader's, it is overwritten only if:

* that WAL has no commit that changes a user's data (:mod:`pgherd_instance.postgres.later_commits`); or
* its commits were still waiting for a synchronous standby; or
* the user has discarded them with ``pgherd demote --force``, or has given up their copy; or
* the volume has a complete copy (:mod:`pgherd_instance.generations.diverged`).

Otherwise the member stays down, and tries again in each cycle.

The WAL does not tell whether a commit was acknowledged. But a synchronous standby, when it is promoted, has every
acknowledged commit that has waited for it. So it notes its position in its data directory, where other members and
standby clusters read it. That leaves the commits of sessions that did not wait, which the primary notes
(:mod:`pgherd_instance.postgres.finished_transactions`). Patroni has no callback before a rewind.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import logging
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from patroni.exceptions import PostgresConnectionException
from patroni.postgresql.connection import get_connection_cursor
from patroni.postgresql.misc import PostgresqlRole, PostgresqlState
from patroni.psycopg import Error as QueryError

from pgarchive.names import Segment
from pgherd_instance.generations import diverged
from pgherd_instance.patroni.features import divergence
from pgherd_instance.patroni.features.reinitialize import OBSTACLE
from pgherd_instance.patroni.features.right_to_lead import CANDIDACY
from pgherd_instance.patroni.features.right_to_write import current_record, local_history, position_at
from pgherd_instance.postgres import finished_transactions
from pgherd_instance.postgres.data_directory import CONTROL
from pgherd_instance.postgres.later_commits import LocalWal, UnreadableWal
from pgherd_instance.system import wal_volume, whole_files
from pgherd_instance.system.patching import Original, wrap
from pgherd_instance.system.volume import ACKNOWLEDGED, VolumeLayout, major_of
from pgjobs.diverged import TAG, Diverged
from pgjobs.values import format_lsn, format_time
from pgjobs.writer import End, Position, fork_of

logger = logging.getLogger(__name__)

NOTES_KEPT = 100
FIRST_RECORD = 64
"""Bytes at the beginning of a timeline that include the time of its promotion."""
WAITING_LEVELS = ("on", "true", "yes", "1", "remote_apply")
"""The values of ``synchronous_commit`` with which a standby has flushed each acknowledged commit."""
LEVELS = """
SELECT reset_val FROM pg_catalog.pg_settings WHERE name = 'synchronous_commit'
UNION
SELECT pg_catalog.lower(pg_catalog.split_part(setting, '=', 2))
FROM pg_catalog.pg_db_role_setting, pg_catalog.unnest(setconfig) AS setting
WHERE setting LIKE 'synchronous_commit=%'
"""


class Guard:
    """Decides whether this member's data may be overwritten."""

    def __init__(self) -> None:
        self._ha: Any = None
        self._obstacle = ""
        self._reports: list[dict[str, Any]] = []
        self._judged: tuple[object, Diverged] | None = None
        """The last report with the state that it describes. A member that waits would read its WAL in each cycle."""

    def before_rewind(self, execute: Original, rewind: Any, leader: Any) -> Any:
        server = rewind._postgresql
        is_stopped = not server.is_running() or server.stop(checkpoint=False)
        return execute(rewind, leader) if is_stopped and self._may_overwrite(rewind, leader) else None

    def before_reinitialization(self, reinitialize: Original, ha: Any, cluster: Any, *more: Any) -> Any:
        ha.state_handler.stop("immediate", stop_timeout=ha.patroni.config["retry_timeout"])
        leader = ha.get_remote_member() if ha.is_standby_cluster() else cluster.leader
        is_free = not (leader and leader.conn_url) or self._may_overwrite(ha._rewind, leader)
        return reinitialize(ha, cluster, *more) if is_free else None

    def tags(self, ha: Any) -> dict[str, Any]:
        self._ha, server = ha, ha.state_handler
        layout = VolumeLayout(Path(server.data_dir))
        with contextlib.suppress(OSError):
            self._reports = [report._asdict() for report in diverged.reports(layout)]
        return {TAG: self._reports, OBSTACLE: "" if server.state == PostgresqlState.RUNNING else self._obstacle}

    def end_wait(self, ha: Any) -> None:
        """Withdraw the report of commits that serve again. Runs after each cycle, and raises nothing."""
        server = ha.state_handler
        if server.state != PostgresqlState.RUNNING or ha._async_executor.busy:
            return
        self._obstacle = ""
        with contextlib.suppress(OSError, QueryError, PostgresConnectionException):
            if self._reports and (server.role == PostgresqlRole.PRIMARY or server.replication_state() == "streaming"):
                diverged.withdraw(VolumeLayout(Path(server.data_dir)))

    def _may_overwrite(self, rewind: Any, leader: Any) -> bool:
        try:
            self._obstacle = self._protect(rewind, leader)
        except Exception as error:  # as in Patroni: nothing may break its loop
            logger.warning("cannot protect the commits that %s may lack: %s", leader.name, error)
            cause = error.strerror if isinstance(error, OSError) and error.strerror else "see the pod's log"
            self._obstacle = f"it cannot check or copy its last commits before it follows {leader.name}: {cause}"
        return not self._obstacle

    def _protect(self, rewind: Any, leader: Any) -> str:
        """Make the copy if one is needed. Return why the data must stay as it is; empty if it need not."""
        server = rewind._postgresql
        layout = VolumeLayout(Path(server.data_dir))
        can_start = (layout.data / CONTROL).exists() and not wal_volume.is_lost(layout.data)
        control = server.controldata() if can_start else {}
        report = self._report(rewind, leader, control) if control else None
        if report is None or diverged.is_settled(layout, report.name):
            diverged.withdraw(layout)
            return ""
        redo = control["Latest checkpoint's REDO WAL file"]
        if lacks := diverged.set_aside(layout, report, redo, lambda: not server.cancellable.is_cancelled):
            logger.error("waiting for %d MiB of space, because the data has %s", lacks, report.commits)
            return f"it waits for {lacks} MiB of space to keep commits that {leader.name} lacks; see Recovered"
        return ""

    def _report(self, rewind: Any, leader: Any, control: dict[str, str]) -> Diverged | None:
        """Describe the commits that the leader lacks; None if none of them needs a copy."""
        server = rewind._postgresql
        theirs = position_at(server, **leader.conn_kwargs())
        if control.get("Database system identifier") != str(theirs.identifier):
            return None  # Patroni does not rewind such data, and only the user reinitializes it
        own = _own_history(server, control, theirs)
        fork = _fork(rewind, leader, control, own, theirs)
        if fork is None:
            return None
        record = current_record()
        state = (own, fork, control, record.forced_at if record else 0)
        if self._judged is None or self._judged[0] != state:
            was_waiting = fork[0] == own.timeline and self._was_waiting(rewind, leader, own.end._replace(lsn=fork[1]))
            report = _examine(server, control, own, fork, was_waiting=was_waiting)
            self._judged = report and (state, report)
        return self._judged[1] if self._judged else None

    def _was_waiting(self, rewind: Any, leader: Any, fork: End) -> bool:
        """True if every commit beyond the fork had to wait for a standby that never got it."""
        server = rewind._postgresql
        try:
            with _connected(rewind, leader) as cursor:
                cursor.execute(LEVELS)
                levels = {server.get_guc_value("synchronous_commit"), *(row[0] for row in cursor.fetchall())}
        except QueryError as error:
            logger.warning("cannot ask %s whether commits wait for a standby: %s", leader.name, error)
            return False
        # Replicas do not stream the note, and another member may lead by now.
        members = self._ha.cluster.members if self._ha and self._ha.cluster else ()
        asked = (leader, *(one for one in members if one.conn_url and one.name not in (server.name, leader.name)))
        return levels <= {*WAITING_LEVELS} and any(_vouches(rewind, member, fork) for member in asked)


GUARD = Guard()


def install() -> None:
    wrap("patroni.postgresql.rewind.Rewind.execute", GUARD.before_rewind)
    wrap("patroni.ha.Ha._do_reinitialize", GUARD.before_reinitialization)


def note_promotion(prepare: Original, server: Any) -> bool:
    """Note where the acknowledged commits of its timeline end, if this member has them all."""
    may_promote = bool(prepare(server))
    if may_promote and CANDIDACY.was_synchronous:
        file = Path(server.data_dir, ACKNOWLEDGED)
        try:
            end = position_at(server, **server.config.local_replication_address).end
            known = _parse_notes(file.read_bytes() if file.exists() else b"")
            whole_files.write_durably(file, json.dumps([*known[-NOTES_KEPT:], end]))
        except Exception as error:  # it must not prevent the promotion. Without the note, more is kept.
            logger.warning("cannot note the end of the acknowledged commits: %s", error)
    return may_promote


def _own_history(server: Any, control: dict[str, str], theirs: Position) -> Position:
    """Return the local history. If its file is lost, the leader's stands in for it."""
    timeline = max(int(control["Latest checkpoint's TimeLineID"]), int(control["Min recovery ending loc's timeline"]))
    try:
        return local_history(server, timeline)
    except FileNotFoundError:
        ancestors = tuple(one for one in theirs.ancestors if one[0] < timeline)
        return local_history(server, 1)._replace(timeline=timeline, ancestors=ancestors)


def _fork(rewind: Any, leader: Any, control: dict[str, str], own: Position, theirs: Position) -> tuple[int, int] | None:
    """Return the timeline and LSN at which the histories part; None if the leader is on this member's timeline.

    Two promotions at the same position give equal histories, so the WAL of the last common timeline is compared too.
    """
    common, wal = fork_of(own, theirs), Path(rewind._postgresql.wal_dir)
    is_same = own.timeline == theirs.timeline == common.timeline
    segment = Segment.at(common.began, common.timeline, int(control["Bytes per WAL segment"]))
    # A standby cluster may have only the replication login.
    with contextlib.suppress(QueryError), _connected(rewind, leader) as cursor:
        has_twin = common.began and divergence.differs(wal, cursor, segment, common.began, FIRST_RECORD)
        if has_twin or (is_same and _is_primary(cursor) and divergence.divergence(control, wal, cursor)):
            return 0, common.began
    return None if is_same else (common.timeline, common.lsn)


def _examine(
    server: Any, control: dict[str, str], own: Position, fork: tuple[int, int], *, was_waiting: bool
) -> Diverged | None:
    """Read the WAL beyond the fork, and describe the commits that need a copy."""
    place, record = f"after {format_lsn(fork[1])}", current_record()
    finished = finished_transactions.read(Path(server.data_dir))
    wal = LocalWal(server.pgcommand("pg_waldump"), Path(server.wal_dir), own, control)
    try:
        found = wal.commits_after(fork[1], finished)
    except UnreadableWal as error:
        if was_waiting:
            return None
        logger.warning("the local commits are unknown: %s", error)
        commits, last = (
            f"WAL {place} that can no longer be read, and may have commits",
            control["Latest checkpoint location"],
        )
    else:
        # A session waits for one commit at a time. More commits show that sessions have turned the wait off.
        was_waiting = was_waiting and not found.has_finished and found.count <= int(control["max_connections setting"])
        if found.last is None or was_waiting or (record and found.last.time.timestamp() <= record.forced_at):
            logger.info("no acknowledged commit needs a copy; commits %s: %d", place, found.count)
            return None
        count = "1 commit" if found.count == 1 else f"{found.count} commits"
        commits, last = f"{count} {place}, the last at {format_time(found.last.time)}", str(found.last)
    name = hashlib.sha256(f"{own.identifier} {own.timeline} {last}".encode()).hexdigest()[:8]
    return Diverged(name, format_time(datetime.now(UTC)), commits, major_of(Path(server.data_dir)))


def _is_primary(cursor: Any) -> bool:
    cursor.execute("SELECT NOT pg_catalog.pg_is_in_recovery()")
    return bool(cursor.fetchone()[0])


def _vouches(rewind: Any, member: Any, fork: End) -> bool:
    """True if this member has a note that no acknowledged commit lies beyond the fork.

    The noted position may be within a record that was received in part. The promotion then begins before that record.
    """
    with contextlib.suppress(QueryError, TypeError, ValueError), _connected(rewind, member) as cursor:
        cursor.execute(divergence.READ, (ACKNOWLEDGED, 0, divergence.LONGEST_HISTORY))
        ends = [note.lsn for note in _parse_notes(bytes(cursor.fetchone()[0] or b"")) if note[:3] == fork[:3]]
        ancestors = position_at(rewind._postgresql, **member.conn_kwargs()).ancestors if ends else ()
        return (fork.timeline, fork.lsn) in ancestors or any(end <= fork.lsn for end in ends)
    return False


def _parse_notes(content: bytes) -> list[End]:
    return [End(*note) for note in json.loads(content or b"[]")]


def _connected(rewind: Any, member: Any) -> Any:
    """Open a cursor on a member of any role, with the credentials of ``pg_rewind``."""
    address = rewind._conn_kwargs(member, rewind._postgresql.config.rewind_credentials)
    return get_connection_cursor(**{**address, "target_session_attrs": "any"})

"""Stops the replay of a standby leader before the time that the operator names (:mod:`pgjobs.member_settings`).

PostgreSQL takes a recovery target only at its start, and does not notice one that it has already passed: it stops at
the next commit. So the replay is paused and compared with the time first. An accepted time is written to the volume,
and Patroni restarts the server with it.

Like a restore, the server gets the position of the last transaction before the time, because ``DROP DATABASE`` acts
before its commit. It gets the time itself only if the WAL does not reach that far yet.
"""

from __future__ import annotations

import logging
import subprocess
import sys
import time
from datetime import datetime
from pathlib import Path
from typing import Any

from patroni.postgresql.misc import PostgresqlRole, PostgresqlState

from pgherd_instance.system import whole_files
from pgherd_instance.system.patching import Original, wrap
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.member_settings import SECTION, STOP_AT, STOP_TAG, StopState
from pgjobs.values import format_lsn

logger = logging.getLogger(__name__)

STATE = """
SELECT pg_catalog.current_setting('recovery_target_time') || pg_catalog.current_setting('recovery_target_lsn'),
       pg_catalog.pg_is_wal_replay_paused()
WHERE pg_catalog.pg_is_in_recovery()
"""
# If the server has replayed no commit since its start, all of them are older than the checkpoint at which it began.
REPLAYED = """
SELECT coalesce(pg_catalog.pg_last_xact_replay_timestamp(), checkpoint_time),
       (pg_catalog.pg_last_wal_replay_lsn() - '0/0')::bigint
FROM pg_catalog.pg_control_checkpoint()
"""
HALF_DROPPED = "SELECT datname FROM pg_catalog.pg_database WHERE datconnlimit = -2 ORDER BY 1 LIMIT 5"
PAUSE_TAKES = 0.5
"""Seconds for the record that is being replayed. A server that waits for its delay never confirms a pause."""


def install() -> None:
    wrap("patroni.postgresql.Postgresql.handle_parameter_change", _stay_paused)


def add_target(build: Original, handler: Any, member: Any) -> Any:
    """Replace the delay with the target, and the empty targets of a standby, which PostgreSQL refuses beside it."""
    parameters = build(handler, member)
    if accepted := _accepted(handler._postgresql.data_dir):
        position = _position(handler._postgresql.data_dir)
        target = {"lsn" if position else "time": position or accepted, "inclusive": "off", "action": "pause"}
        kept = {name: value for name, value in parameters.items() if value or not name.startswith("recovery_target")}
        kept.pop("recovery_min_apply_delay", None)
        return type(parameters)(kept | {f"recovery_target_{name}": value for name, value in target.items()})
    return parameters


def _stay_paused(resume: Original, server: Any) -> None:
    """Patroni resumes any paused replay. At a recovery target, that would promote the server."""
    if _accepted(server.data_dir):
        return
    # A target that was withdrawn stays in effect until the restart.
    if server.is_starting() or not server.replay_paused() or not server.query(STATE, retry=False)[0][0]:
        resume(server)


def _file(data: str) -> Path:
    return VolumeLayout(Path(data)).replay_stop


def _accepted(data: str) -> str:
    return _file(data).read_text() if _file(data).exists() else ""


def _position(data: str) -> str:
    """Return the LSN that stands for the accepted time, or ''."""
    file = VolumeLayout(Path(data)).replay_stop_position
    position, _, stop = (file.read_text() if file.exists() else "").partition(" ")
    return position if stop == _accepted(data) else ""


class _Search:
    """Runs :mod:`pgherd_instance.jobs.find_stop`, which can take longer than a cycle of Patroni."""

    def __init__(self, stop: str) -> None:
        command = [sys.executable, "-m", "pgherd_instance", "find-stop", stop]
        self.stop = stop
        self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)

    def is_running(self) -> bool:
        return self._process.poll() is None

    def end(self) -> int:
        """Return the position, or 0 if none was found."""
        self._process.kill()
        return int(self._process.communicate()[0] or 0)


class ReplayStop:
    def __init__(self) -> None:
        self._tag: dict[str, str] = {}
        self._search: _Search | None = None

    def tags(self, _ha: Any) -> dict[str, Any]:
        return {STOP_TAG: self._tag}

    def apply(self, ha: Any) -> None:
        """Runs after each cycle of Patroni, and raises nothing."""
        server = ha.state_handler
        desired = str((server.config.get(SECTION) or {}).get(STOP_AT) or "")
        try:
            if desired or self._tag or self._search or _accepted(server.data_dir):
                self._apply(ha, desired)
        except Exception as error:
            logger.warning("cannot stop the replay before %s: %s", desired, error)

    def _apply(self, ha: Any, desired: str) -> None:
        server = ha.state_handler
        if self._search and self._search.stop != desired:
            self._search.end()
            self._search = None
        if not desired and ha.cluster is not None and ha.cluster.config is not None:
            _file(server.data_dir).unlink(missing_ok=True)
        if server.state != PostgresqlState.RUNNING:
            return
        rows = server.query(STATE, retry=False)
        running, is_paused = rows[0] if rows else ("", False)
        if running and running == _position(server.data_dir):
            running = _accepted(server.data_dir)
        if server.role == PostgresqlRole.PROMOTED:
            if running and is_paused:
                server.query("SELECT pg_catalog.pg_wal_replay_resume()", retry=False)  # for PostgreSQL 12
        elif not rows or running == desired:
            state = StopState.STOPPED if is_paused else StopState.REPLAYING
            self._tag = {"time": running, "state": state.value} if running else {}
            if running and is_paused and (dropped := server.query(HALF_DROPPED, retry=False)):
                self._tag["dropped"] = ", ".join(name for (name,) in dropped)
        elif desired and desired != _accepted(server.data_dir) and not ha._async_executor.busy:
            self._judge(server, desired, is_paused=is_paused)

    def _judge(self, server: Any, desired: str, *, is_paused: bool) -> None:
        """Record the time if the replay has not passed it. The replay then stays paused until Patroni restarts it."""
        if self._tag.get("time") == desired and self._tag["state"] == StopState.TOO_LATE:
            return
        self._search = self._search or _Search(desired)
        if self._search.is_running():
            return
        found, self._search = self._search.end(), None
        stop = datetime.fromisoformat(desired)
        server.query("SELECT pg_catalog.pg_wal_replay_pause()", retry=False)
        time.sleep(PAUSE_TAKES)
        ((replayed, reached),) = server.query(REPLAYED, retry=False)
        if replayed < stop:
            position = format_lsn(max(found, reached)) if found else ""
            whole_files.write(VolumeLayout(Path(server.data_dir)).replay_stop_position, f"{position} {desired}")
            whole_files.write(_file(server.data_dir), desired)
            return
        self._tag = {"time": desired, "state": StopState.TOO_LATE.value, "replayed": replayed.isoformat()}
        # At an earlier stop, resuming would promote the server.
        if not is_paused and not _accepted(server.data_dir):
            server.query("SELECT pg_catalog.pg_wal_replay_resume()", retry=False)


REPLAY_STOP = ReplayStop()

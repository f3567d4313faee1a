"""Reports a promotion that has used the archive, or should have.

Invariant: a promotion during which the archive did not answer is compared with it later. That either finds commits
which were left behind, or ends the warning.
"""

from __future__ import annotations

import logging
from datetime import UTC, datetime
from pathlib import Path

import psycopg

from pgarchive.archiver.promotion import left_behind
from pgarchive.control_file import ControlFile
from pgarchive.errors import ArchiveError
from pgarchive.wal import WalArchive
from pgherd_instance.postgres import recovery_report, sessions
from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import VolumeLayout

logger = logging.getLogger(__name__)

HAS_STREAMED = "SELECT pg_last_wal_receive_lsn() >= pg_last_wal_replay_lsn()"
LAST_COMMIT = "SELECT extract(epoch FROM pg_last_xact_replay_timestamp())::float"


def report(data: Path, member: str, conninfo: str) -> None:
    """Report the promotion that has just ended, and request a comparison if it had none. Errors are logged."""
    layout = VolumeLayout(data)
    try:
        message = _report_last_commit(layout, member, conninfo) if layout.from_archive.exists() else ""
        if layout.not_compared.exists():
            timeline = ControlFile.read(data).timeline
            whole_files.write(layout.comparisons / str(timeline), message)
            layout.not_compared.unlink()
            layout.check_needed.touch()
    except (OSError, psycopg.Error) as error:
        logger.warning("cannot report the recovery: %s", error)


def _report_last_commit(layout: VolumeLayout, member: str, conninfo: str) -> str:
    """Return the message; empty if the last WAL came from a stream, and nothing is missing."""
    problem, message = layout.from_archive.read_text(), ""
    with sessions.connect(conninfo) as server:
        has_streamed = sessions.value(server, HAS_STREAMED)
    if problem or not has_streamed:
        message = f"{_promoted(member, problem)}: {last_commit(conninfo)}"
        recovery_report.write(layout.data, message, is_complete=not problem)
    layout.from_archive.unlink()
    return message


def last_commit(conninfo: str) -> str:
    """Describe the last commit that the server has replayed before its promotion. Raises psycopg.Error."""
    with sessions.connect(conninfo) as server:
        seconds = sessions.value(server, LAST_COMMIT)
    when = f"at {datetime.fromtimestamp(seconds, UTC).isoformat()}" if seconds else "before the replayed WAL"
    return f"last commit {when}"


def compare(archive: WalArchive, data: Path, member: str) -> None:
    """Make the requested comparisons. One that fails is logged, and stays requested."""
    for request in _requests(data):
        try:
            problem = left_behind(archive, data, int(request.name))
            has_warned = recovery_report.read(data).get("message") == request.read_text()
            if problem or has_warned:
                recovery_report.write(data, _promoted(member, problem), is_complete=not problem)
            request.unlink()
        except (ArchiveError, OSError, ValueError) as error:
            logger.warning("cannot compare the promotion to timeline %s with the archive: %s", request.name, error)


def is_pending(data: Path) -> bool:
    """True if a comparison waits for the store."""
    return bool(_requests(data))


def _requests(data: Path) -> list[Path]:
    return sorted(VolumeLayout(data).comparisons.glob("[0-9]*"))


def _promoted(member: str, problem: str) -> str:
    where = f"without the end of the archive ({problem})" if problem else "at the end of the archive"
    return f"{member} was promoted {where}"

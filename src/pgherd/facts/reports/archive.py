"""Archive status that members report in the Patroni tag ``archive``.

Only pgherd's image reports it. Times are UTC strings in Kubernetes' format.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.facts.members import Member

TAG = "archive"
NEVER = "never"


@dataclass(frozen=True)
class ArchiveCopy:
    """The leader's report on the copy in a second store. Fields that :class:`Archive` has too mean the same."""

    since: str = ""
    gaps: tuple[tuple[str, str], ...] = ()
    broken: str = ""
    within: int = 0
    behind: str = ""
    files: bool = False
    """True if the copy gets no tails, and keeps up with the complete WAL files."""
    late: bool = False
    """True if the copy has been behind for five minutes."""
    problem: str = ""
    """Reason why something is not copied, and the fix."""


@dataclass(frozen=True)
class Archive:
    """Status of the archive. An empty string means unknown or not applicable."""

    since: str = ""
    """Earliest point in time that can be restored."""
    gaps: tuple[tuple[str, str], ...] = ()
    """Spans since then that cannot be restored. The oldest may stand for several."""
    broken: str = ""
    """Reason why no backup leads to the latest data."""
    corrupt: str = ""
    """Corrupt pages of the newest backup, and their member."""
    unverified: str = ""
    """Reason why the newest backup's page checksums were not verified."""
    kept: str = ""
    """Reason why expired backups were not deleted."""
    overdue: bool = False
    """True if no member has checked the backups recently."""
    off: bool = False
    """The parameter ``archive_mode`` of the leader is off."""
    backup: str = ""
    """When the newest base backup was finished."""
    permanent: str = ""
    """Name of the newest backup that is exempt from the retention."""
    tested: str = ""
    """When the backup of the last stored proof was finished."""
    test_failed: str = ""
    """Time of that proof, if it has failed or could not run."""
    restore: int = 0
    """Expected seconds of its restore; 0 if they are few or unknown."""
    progress: str = ""
    """Progress of the running base backup."""
    settings: str = ""
    """Which variables for backups cannot be used, and what is done instead."""
    unsaved: str = ""
    """Error of the last failed base backup."""
    tried: str = ""
    """Time of that failure."""
    full_because: str = ""
    """Reason why the newest backup is full although an incremental one was due."""
    backup_pending: bool = False
    """True if a member reports that a backup is due."""
    requests: frozenset[str] = frozenset()
    """Names of the requests that members are working on."""
    answered: frozenset[str] = frozenset()
    """Names of the last request that each member has ended."""
    problem: str = ""
    """Reason why WAL is not archived."""
    failing: str = ""
    """Time since which archiving has failed."""
    full: str = ""
    """Predicted time at which the primary's volume fills up if archiving keeps failing."""
    within: int = 0
    """Seconds that the archive is at most behind the primary; 0 if it lags more, or if that is unknown."""
    behind: str = ""
    """Time up to which a lagging archive has all WAL."""
    unconfirmed: bool = False
    """True if no leader reports, or the archive has not answered it recently."""
    without_leader: bool = False
    """True if only replicas report. A new one may not have listed the backups yet."""
    key: str = ""
    """Digest of the variable with the leader's encryption key."""
    key_expires: str = ""
    """Time at which the encryption key expires, or :data:`NEVER`."""
    conflict: str = ""
    """Reason and fix if the archive belongs to another cluster."""
    warning: str = ""
    """Reason and fix if another cluster can write to the archive too."""
    copy: ArchiveCopy | None = None
    """None unless the leader has a copy, or a replica has one while no member leads."""


def archive_of(members: Iterable[Member]) -> Archive | None:
    """Combine the members' reports. Return None if there are none.

    WAL status comes from the leader. Backup status may come from any member, since any of them can take a backup.
    """
    tags = [(member.is_leader, member.tags.get(TAG)) for member in members]
    said = [(leads, tag) for leads, tag in tags if isinstance(tag, Mapping)]
    if not said:
        return None
    reports = [tag for _, tag in said]
    # A member that saw the newest backup before its WAL was archived reports nothing as restorable.
    newest = max(reports, key=lambda tag: (_found(tag), _text(tag, "backup"), "since" in tag))
    current = [tag for tag in reports if _text(tag, "backup") == _text(newest, "backup")]
    attempt = max(current, key=lambda tag: _text(tag, "tried"))
    leader: Mapping[str, Any] = next((tag for leads, tag in said if leads), {})
    return Archive(
        since=_text(newest, "since"),
        gaps=_gaps(newest),
        # Only the leader notices missing WAL.
        broken=_text(newest, "broken") or (_text(leader, "broken") if leader in current else ""),
        corrupt=_text(newest, "corrupt"),
        unverified=_text(newest, "unverified"),
        kept=max(_text(tag, "kept") for tag in current),
        overdue=all(tag.get("overdue") is True for tag in reports),
        off=leader.get("off") is True,
        backup=_text(newest, "backup"),
        permanent=_text(newest, "permanent"),
        tested=_text(newest, "tested"),
        test_failed=_text(newest, "test_failed"),
        restore=restore if isinstance(restore := newest.get("restore"), int) else 0,
        progress=next(filter(None, (_text(tag, "progress") for _, tag in said)), ""),
        settings=_text(newest, "settings"),
        unsaved=_text(attempt, "unsaved"),
        tried=max(_text(tag, "tried") for _, tag in said),
        full_because=_text(newest, "full_because"),
        backup_pending=any(tag.get("wanted") is True for _, tag in said),
        requests=frozenset(filter(None, (_text(tag, "requested") for _, tag in said))),
        answered=frozenset(filter(None, (_text(tag, "answered") for _, tag in said))),
        problem=_text(leader, "problem"),
        # A new primary notices an outage long after its beginning.
        failing=min(_text(leader, "failing"), _text(leader, "behind") or _text(leader, "failing")),
        full=_text(leader, "full"),
        within=within if isinstance(within := leader.get("within"), int) else 0,
        behind=_text(leader, "behind"),
        unconfirmed=not leader or leader.get("unconfirmed") is True,
        without_leader=not leader,
        key=_text(leader, "key"),
        key_expires=_text(newest, "key_expires") or max(_text(tag, "key_expires") for tag in reports),
        conflict=_text(leader, "conflict"),
        warning=_text(leader, "warning"),
        copy=_copy([leader] if leader else reports),
    )


def _copy(tags: Iterable[Mapping[str, Any]]) -> ArchiveCopy | None:
    report = next((tag["copy"] for tag in tags if isinstance(tag.get("copy"), Mapping)), None)
    if report is None:
        return None
    return ArchiveCopy(
        since=_text(report, "since"),
        gaps=_gaps(report),
        broken=_text(report, "broken"),
        within=within if isinstance(within := report.get("within"), int) else 0,
        behind=_text(report, "behind"),
        files=report.get("files") is True,
        late=report.get("late") is True,
        problem=_text(report, "problem"),
    )


def _found(tag: Mapping[str, Any]) -> str:
    """Return the time of a member's report. Older images report only that of the newest backup."""
    return max(_text(tag, "found"), _text(tag, "backup"))


def _gaps(tag: Mapping[str, Any]) -> tuple[tuple[str, str], ...]:
    gaps = tag.get("gaps")
    pairs = gaps if isinstance(gaps, list) else []
    return tuple((str(pair[0]), str(pair[1])) for pair in pairs if isinstance(pair, list) and len(pair) == 2)


def _text(tag: Mapping[str, Any], key: str) -> str:
    value = tag.get(key)
    return value if isinstance(value, str) else ""

"""The archive status that a member publishes in its Patroni tag ``archive``.

``backup``
    when the newest base backup finished
``restore``
    the expected seconds of its restore, if they are many
``since``
    the earliest point in time that can be restored, apart from older permanent backups
``permanent``
    the name of the newest permanent backup
``gaps``
    the most recent ranges that cannot be restored, each as ``[begin, end]``
``broken``, ``corrupt``, ``unverified``
    why the latest data cannot be restored; the newest backup's corrupt pages, or why they were not checked
``tested``, ``test_failed``
    when the backup of the last stored proof finished; and the time of that proof, unless it has passed
``found``
    when this member first found the facts above. A check that finds the same changes nothing
``overdue``
    true if this member has not checked them recently
``key``, ``key_expires``
    a digest of the variable with the encryption key; the time at which that key expires, or ``never``
``kept``
    why expired backups were not deleted
``off``
    true if ``archive_mode`` is off
``problem``, ``failing``, ``full``
    why WAL archiving fails, since when, and when the volume will be full
``within``, ``behind``
    on a primary that uploads tails: the seconds that the archive lags at most, or else the time up to which it reaches
``unconfirmed``
    true if the archive has not answered this member recently
``conflict``, ``warning``
    why the archive refuses this cluster, or why another cluster can write there too
``full_because``
    why the newest base backup is full although an incremental one was due
``settings``
    invalid backup variables, and the fallback for each; an encryption key that expires
``progress``
    progress of the base backup that this member is taking
``unsaved``, ``tried``
    why the last base backup failed, and when
``wanted``
    true while a required or requested base backup is incomplete
``copy``
    with a copy in a second store: the report of :mod:`pgarchive.copy.state`
``requested``, ``answered``
    the current backup request, and the last one that succeeded or failed

Times are strings in UTC. Patroni writes the tag to the member's DCS entry. On Kubernetes that is a pod annotation, so
the operator sees each change without polling.
"""

from __future__ import annotations

import json
import time
from collections.abc import Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from itertools import pairwise
from pathlib import Path
from typing import Any

from pgarchive.archiver import trouble
from pgarchive.archiver.archived_until import archived_until, has_recent_answer
from pgarchive.choose import Choice, Target, all_windows, choose
from pgarchive.codec.key_variables import KEYS, key_digest
from pgarchive.contents import Contents
from pgarchive.ownership.notes import read_verdict
from pgherd_instance.postgres import connection
from pgherd_instance.system import progress_file, supervision, whole_files
from pgherd_instance.system.volume import VolumeLayout
from pgjobs import REQUEST_BACKUP, Request
from pgjobs.queries import BackupArguments
from pgjobs.values import format_time

TAG = "archive"
BACKUPS = "backups.json"
PROGRESS = "backup-progress"
UNNAMED = "a user"
"""Name of a request that was made without one."""
GAPS = 3
"""Maximum number of reported gaps. The tag is part of every member's DCS entry, so it must stay small.

The oldest ones are joined, so that no time is wrongly reported as restorable."""
USUAL_LAG = 30
"""Seconds up to which the lag is not reported as a time. Each change of the tag is a write to the DCS."""
QUICK_RESTORE = 10
"""Seconds up to which the duration of a restore is not reported."""
OVERDUE = 3 * 3600
"""Seconds after which the last hourly check no longer counts."""
_OUTCOME = ("unsaved", "tried", "answered", "settings", "kept", "key_expires")
"""The recorded facts that are about this member's last run, and not about the archive."""

switched_off = False
"""True if ``archive_mode`` is off. Set only in Patroni's process, which computes the parameters."""


@dataclass(frozen=True)
class Check:
    """Surveyed ``contents``, and why the latest data is ``broken``. It may lack backups from after it ``began``."""

    contents: Contents
    broken: str = ""
    began: datetime = field(default_factory=lambda: datetime.now(UTC))


def tag(data: Path) -> dict[str, Any]:
    """Return the tag's value for a member that has an archive. It is never empty."""
    return {**read(data), "unconfirmed": not has_recent_answer(data), "overdue": _is_overdue(data)}


def key_in(variables: Path) -> dict[str, str]:
    """Return the tag's part about the key in this directory of variables."""
    for name in KEYS:
        with suppress(OSError, UnicodeError):
            if text := (variables / name).read_bytes().decode():
                return {"key": key_digest(text)}
    return {}


def _is_overdue(data: Path) -> bool:
    """A long backup delays the next check."""
    layout = VolumeLayout(data)
    try:
        return (
            time.time() > (layout.archiver / BACKUPS).stat().st_mtime + OVERDUE and not layout.backup_attempt.exists()
        )
    except OSError:
        return True


def read(data: Path) -> dict[str, Any]:
    """Return the recorded facts; none if the member archives nothing or has nothing to report yet."""
    noted = trouble.read(data)
    renamed = {"problem": noted.get("problem"), "failing": noted.get("since"), "full": noted.get("full")}
    request = requested(data)
    pending = bool(request) or VolumeLayout(data).backup_needed.exists()
    facts = {
        **renamed,
        **_lag(data),
        "progress": progress_file.read(VolumeLayout(data).archiver / PROGRESS),
        "wanted": pending,
        "requested": request,
        "off": switched_off,
    }
    return {**_backups(data), **read_verdict(data), **{key: value for key, value in facts.items() if value}}


def _lag(data: Path) -> dict[str, Any]:
    if (until := archived_until(data)) is None:
        return {}
    is_recent = time.time() < until + USUAL_LAG
    return {"within": USUAL_LAG} if is_recent else {"behind": format_time(datetime.fromtimestamp(until, UTC))}


def awaits_first_attempt(data: Path) -> bool:
    """Return True if a backup is needed or requested, and no failure of it has been recorded."""
    status = read(data)
    return "unsaved" not in status and ("wanted" in status or "backup" not in status)


def _backups(data: Path) -> dict[str, Any]:
    try:
        facts = json.loads((VolumeLayout(data).archiver / BACKUPS).read_text())
    except (OSError, ValueError):
        return {}
    return facts if isinstance(facts, dict) else {}


def record_backups(
    data: Path, check: Check, request: str = "", *, settings: str = "", kept: str = "", key_expires: str = ""
) -> None:
    """Record the surveyed contents after a successful run, and mark ``request`` as answered."""
    previous = _backups(data)
    facts = _dated(check, previous)
    if facts.get("backup") == previous.get("backup"):
        kept = kept or previous.get("kept", "")
    outcome = {"settings": settings, "kept": kept, "key_expires": key_expires, **_answered(data, request)}
    _write(data, facts | {key: value for key, value in outcome.items() if value})
    _delete_request(data, request)


def record_check(data: Path, check: Check) -> None:
    """Record the surveyed contents before a backup, which can take hours. A full volume must not prevent it."""
    previous = _backups(data)
    outcome = {key: value for key, value in previous.items() if key in _OUTCOME}
    with suppress(OSError):
        _write(data, _dated(check, previous) | outcome)


def _dated(check: Check, previous: dict[str, Any]) -> dict[str, Any]:
    present = summary_of(check.contents, check.broken)
    earlier = {key: value for key, value in previous.items() if key not in _OUTCOME}
    is_unchanged = present == {key: value for key, value in earlier.items() if key != "found"}
    return earlier if is_unchanged else {**present, "found": format_time(check.began)}


def summary_of(contents: Contents, broken: str) -> dict[str, Any]:
    """Return the facts about surveyed contents."""
    possible = [window for window in all_windows(contents) if not window.kept]
    facts: dict[str, Any] = {"broken": broken} if broken else {}
    if contents.backups:
        newest = max(contents.backups, key=lambda backup: backup.finished)
        facts |= {"backup": format_time(newest.finished)}
        permanent = [backup.name for backup in contents.backups if backup.permanent]
        facts |= {"permanent": permanent[-1]} if permanent else {}
        facts |= {"since": format_time(possible[0].start)} if possible else {}
        gaps = [(previous.end, later.start) for previous, later in pairwise(possible) if previous.end < later.start]
        if len(gaps) > GAPS:
            gaps[: 1 - GAPS] = [(gaps[0][0], gaps[-GAPS][1])]
        facts |= {"gaps": [[format_time(edge) for edge in gap] for gap in gaps]} if gaps else {}
        choice = choose(contents, Target())
        seconds = round(replace(choice, wal_size=0).seconds) if isinstance(choice, Choice) else 0
        facts |= {"restore": seconds} if seconds > QUICK_RESTORE else {}
        facts |= {"full_because": newest.no_increment} if newest.no_increment else {}
        facts |= {"corrupt": f"{', '.join(newest.corrupt_pages)} on {newest.hostname}"} if newest.corrupt_pages else {}
        facts |= {"unverified": newest.unchecked} if newest.unchecked else {}
    if attempt := contents.last_proof:
        facts |= {"tested": format_time(attempt.backup)}
        facts |= {} if attempt.passed else {"test_failed": format_time(attempt.stored)}
    return facts


def record_failure(data: Path, problem: object, request: str = "") -> None:
    """Record a failed base backup. A request counts as answered: the user decides whether to retry."""
    failure = {"unsaved": str(problem), "tried": format_time(datetime.now(UTC))}
    _write(data, {**_backups(data), **failure, **_answered(data, request)})
    _delete_request(data, request)


def _answered(data: Path, request: str) -> dict[str, Any]:
    last = request or _backups(data).get("answered")
    return {"answered": last} if last else {}


def _delete_request(data: Path, request: str) -> None:
    """Write the answer first: if the operator sees neither, it repeats the request."""
    if request and requested(data) == request:
        VolumeLayout(data).backup_request.unlink(missing_ok=True)


def requested(data: Path) -> str:
    """Return the name of the pending request for a full backup, or ''."""
    return _text(VolumeLayout(data).backup_request)


def is_to_keep(data: Path, request: str) -> bool:
    """True if this request asks for a permanent backup."""
    return bool(request) and _text(VolumeLayout(data).kept_request) == request


def _text(file: Path) -> str:
    """Return the content of a state file, or '' if it is missing."""
    try:
        return file.read_text().strip()
    except OSError:
        return ""


def reporting_progress(data: Path) -> AbstractContextManager[None]:
    """Publish the progress of the backup that runs in this block."""
    return progress_file.publishing(VolumeLayout(data).archiver / PROGRESS)


def request_backup(arguments: Sequence[str]) -> int:
    """``[NAME]``: the command for users."""
    answer(Request(kind=REQUEST_BACKUP, id=arguments[0] if arguments else ""))
    return 0


def answer(request: Request) -> None:
    """Ask the supervisor to start a full base backup now.

    The operator repeats a request until it sees an effect, so requests with the same id cause only one backup.
    """
    data = connection.data()
    if not request.id or request.id not in (requested(data), _backups(data).get("answered")):
        if request.id and request.arguments_as(BackupArguments).keep:
            whole_files.write_durably(VolumeLayout(data).kept_request, request.id)
        whole_files.write(VolumeLayout(data).backup_request, request.id or UNNAMED)
        supervision.wake(supervision.patroni_file())


def _write(data: Path, facts: dict[str, Any]) -> None:
    whole_files.write(VolumeLayout(data).archiver / BACKUPS, json.dumps(facts))

"""``pgherd backups``: the base backups and recovery windows in the archive."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC
from typing import Any

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.objects import Object, conditions_of
from pgherd.client.recovery.archive import ArchiveContent, Window, archive_content, archives_of_deleted
from pgherd.client.recovery.sizes import shown_data_size
from pgherd.client.views.members import readable
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError


async def show(invocation: Invocation, name: str, form: Format) -> None:
    """Print base backups and recovery windows. Raises PgherdError if there is no archive."""
    async with invocation.session() as session:
        resource = await find(session, name)
        content = replace(await archive_content(session, name), uid=resource["metadata"]["uid"])
    if form.for_programs:
        others = [{"version": other.major, "restorable": _windows(other)} for other in content.others]
        output.data({**_described(content), "otherVersions": others}, form)
        return
    _print(content, conditions_of(resource))
    for other in content.others:
        for window in other.windows or ():
            output.say(f"PostgreSQL {other.major}: {_range(window)} can be restored to a new cluster")
    output.say(f"uid of this archive, for spec.clone.uid: {content.uid}")


async def show_deleted(invocation: Invocation, name: str, form: Format) -> None:
    """Print the archives of all clusters that had this name, each with the section of a manifest that restores it."""
    async with invocation.session() as session:
        archives = await archives_of_deleted(session, name)
    if form.for_programs:
        output.data([_described(content) for content in archives], form)
        return
    if not archives:
        raise PgherdError(f"the operator's archives contain no backup of a cluster named {name}")
    for content in archives:
        _print(content, {})
        if content.windows:
            output.say("to restore the latest data, add this to the spec of a new cluster:")
            output.say(f"  clone:\n    cluster: {name}\n    uid: {content.uid}")
            output.say(f'    timestamp: "{content.windows[-1].end.isoformat()}"')
        output.say()


def _described(content: ArchiveContent) -> Mapping[str, Any]:
    known = content.windows is not None  # scripts must not mistake unknown for empty
    return {"uid": content.uid, "backups": content.backups, "restorable": _windows(content) if known else None}


def _windows(content: ArchiveContent) -> Sequence[Mapping[str, str]]:
    return [
        {
            "start": window.start.isoformat(),
            "end": window.end.isoformat(),
            "startLsn": window.start_lsn,
            "endLsn": window.end_lsn,
        }
        for window in content.windows or ()
    ]


def _print(content: ArchiveContent, conditions: Mapping[str, Object]) -> None:
    rows = [
        [
            _minute(backup["finished"]),
            "increment" if backup["parent"] else "full",
            readable(backup["compressedSize"]),
            shown_data_size(backup, content.backups),
            "not tested" if backup.get("notTested") else _proof(backup.get("proof")),
            backup["name"],
        ]
        for backup in reversed(content.backups)
    ]
    if rows:
        output.table(["FINISHED (UTC)", "KIND", "STORED", "DATA", "VERIFIED", "NAME"], rows)
        output.say()
    for remark in remarks(content.backups):
        output.say(remark)
    output_windows(content, conditions)


def output_windows(content: ArchiveContent, conditions: Mapping[str, Object]) -> None:
    """Print the recovery windows and any failures of archiving or backups."""
    if content.windows is None:
        output.say("the recovery window is unknown: only pods with pgherd's image report it")
        return
    for window in content.windows:
        output.say(f"{_range(window)} can be restored")
    problems = [conditions.get(kind, {}) for kind in ("Archiving", "BackedUp")]
    failed = [
        str(problem.get("message") or problem["reason"]) for problem in problems if problem.get("status") == "False"
    ]
    if content.windows and conditions and not failed:
        output.say("later WAL is still on the members; pgherd restore archives it first")
    if not content.windows:
        lacking = (
            "the WAL that the backups need is not in the archive" if content.backups else "there is no base backup"
        )
        output.say(f"nothing {'of the current version ' if content.others else ''}can be restored yet: {lacking}")
    for message in [one for one in dict.fromkeys(failed) if not any(one != other and one in other for other in failed)]:
        output.say(message, style="red")


def _range(window: Window) -> str:
    start, end = (_minute(edge.astimezone(UTC).isoformat()) for edge in (window.start, window.end))
    return f"any point in time from {start} to {end} UTC"


def remarks(backups: Sequence[Mapping[str, Any]]) -> list[str]:
    """Warnings about the latest backups."""
    bad = [backup for backup in backups if (backup.get("proof") or {}).get("problem")][-1:]
    full = [backup for backup in backups[-1:] if backup.get("noIncrement")]
    return [
        *(f"{backup['name']} failed verification: {backup['proof']['problem']}" for backup in bad),
        *(f"{backup['name']} was not tested: {backup['notTested']}" for backup in backups if backup.get("notTested")),
        *(
            f"{backup['name']} is a full backup, because an incremental one was not possible: {backup['noIncrement']}"
            for backup in full
        ),
    ]


def _proof(proof: Mapping[str, Any] | None) -> str:
    """Time of the backup's test restore, or ``FAILED``."""
    if not proof:
        return "-"
    return "FAILED" if proof["problem"] else _minute(proof["finished"])


def _minute(time: str) -> str:
    """Format a UTC timestamp from the archive without fractional seconds."""
    return time.replace("T", " ")[:19]

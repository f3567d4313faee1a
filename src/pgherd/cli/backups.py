"""``pgherd backups``: what can be restored, as the archive itself says."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC
from typing import Any

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.objects import Object, conditions_of
from pgherd.client.recovery.archive import ArchiveContent, archive_content, archives_of_deleted
from pgherd.client.views.members import readable
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError


async def show(invocation: Invocation, name: str, form: Format) -> None:
    """Print base backups, and the moments that can be restored. Raises PgherdError when there is no archive."""
    async with invocation.session() as session:
        resource = await find(session, name)
        content = replace(await archive_content(session, name), uid=resource["metadata"]["uid"])
    if form.for_programs:
        output.data(_described(content), form)
        return
    _print(content, conditions_of(resource))
    output.say(f"uid of this archive, for spec.clone.uid: {content.uid}")


async def show_deleted(invocation: Invocation, name: str, form: Format) -> None:
    """Print the archives of all clusters that had this name, each with the section of a manifest that restores it."""
    async with invocation.session() as session:
        archives = await archives_of_deleted(session, name)
    if form.for_programs:
        output.data([_described(content) for content in archives], form)
        return
    if not archives:
        raise PgherdError(f"the archives that the operator's configuration names have no backup of a cluster {name}")
    for content in archives:
        _print(content, {})
        if content.windows:
            output.say("a new cluster whose spec has this section begins with the newest data:")
            output.say(f"  clone:\n    cluster: {name}\n    uid: {content.uid}")
            output.say(f'    timestamp: "{content.windows[-1].end.isoformat()}"')
        output.say()


def _described(content: ArchiveContent) -> Mapping[str, Any]:
    windows = [
        {
            "start": window.start.isoformat(),
            "end": window.end.isoformat(),
            "startLsn": window.start_lsn,
            "endLsn": window.end_lsn,
        }
        for window in content.windows or ()
    ]
    known = content.windows is not None  # else no program may read "nothing"
    return {"uid": content.uid, "backups": content.backups, "restorable": windows if known else None}


def _print(content: ArchiveContent, conditions: Mapping[str, Object]) -> None:
    rows = [
        [
            _minute(backup["finished"]),
            "increment" if backup["parent"] else "full",
            readable(backup["compressedSize"]),
            readable(backup["uncompressedSize"]),
            _proof(backup.get("proof")),
            backup["name"],
        ]
        for backup in reversed(content.backups)
    ]
    if rows:
        output.table(["FINISHED (UTC)", "KIND", "STORED", "DATA", "PROVED", "NAME"], rows)
        output.say()
    for remark in remarks(content.backups):
        output.say(remark)
    output_windows(content, conditions)


def output_windows(content: ArchiveContent, conditions: Mapping[str, Object]) -> None:
    """What can be restored, and what keeps new WAL and new backups from the archive."""
    if content.windows is None:
        output.say("which moments can be restored is not known: that takes pods of pgherd's own image")
        return
    for window in content.windows:
        start, end = (_minute(edge.astimezone(UTC).isoformat()) for edge in (window.start, window.end))
        output.say(f"any moment from {start} to {end} UTC can be restored")
    problems = [conditions.get(kind, {}) for kind in ("Archiving", "BackedUp")]
    failed = [
        str(problem.get("message") or problem["reason"]) for problem in problems if problem.get("status") == "False"
    ]
    if content.windows and conditions and not failed:
        output.say("what came later is with the members; pgherd restore has it sent to the archive first")
    if not content.windows:
        lacking = (
            "the WAL that the backups need is not in the archive" if content.backups else "there is no base backup"
        )
        output.say(f"nothing can be restored yet: {lacking}")
    for message in [one for one in dict.fromkeys(failed) if not any(one != other and one in other for other in failed)]:
        output.say(message, style="red")


def remarks(backups: Sequence[Mapping[str, Any]]) -> list[str]:
    """What a user has to know about the newest backups."""
    bad = [backup for backup in backups if (backup.get("proof") or {}).get("problem")][-1:]
    full = [backup for backup in backups[-1:] if backup.get("noIncrement")]
    return [
        *(f"{backup['name']} could not be proved: {backup['proof']['problem']}" for backup in bad),
        *(
            f"{backup['name']} is a full backup, because no increment could be made: {backup['noIncrement']}"
            for backup in full
        ),
    ]


def _proof(proof: Mapping[str, Any] | None) -> str:
    """When the backup was restored to prove it."""
    if not proof:
        return "-"
    return "FAILED" if proof["problem"] else _minute(proof["finished"])


def _minute(time: str) -> str:
    """As the archive says it, in UTC, without fractions."""
    return time.replace("T", " ")[:19]

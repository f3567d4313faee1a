"""``pgherd backups``: the base backups and recovery windows in the archive."""

from __future__ import annotations

import asyncio
import textwrap
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC
from typing import Any

import yaml

from pgherd.api.conditions import ConditionType, Reason
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.objects import Object, conditions_of
from pgherd.client.recovery.archive import ArchiveContent, Window, archive_content
from pgherd.client.recovery.archive_copy import copy_or_error, has_copy
from pgherd.client.recovery.deleted import FoundArchive, Owner, archives_of_name
from pgherd.client.recovery.location import clone_sections
from pgherd.client.recovery.sizes import shown_data_size
from pgherd.client.session import Session
from pgherd.client.views.members import readable
from pgherd.client.views.overview import find
from pgherd.errors import Forbidden, PgherdError

UNKNOWN_OWNER = "the owner is unknown: this may be a running cluster of another namespace"
SLOW_AFTER = 10.0
"""Seconds after which the user is told that the first store has not answered."""


async def show(invocation: Invocation, name: str, form: Format) -> None:
    """Print base backups and recovery windows. Raises PgherdError if there is no archive."""
    async with invocation.session() as session:
        resource = await find(session, name, for_backups=True)
        content, copy = await _both_stores(session, resource, form)
        is_recovering = _is_recovering(resource, content)
        earlier = await _earlier_archives(session, name) if is_recovering else ()
        earlier_copies = await _earlier_copies(session, name, copy) if is_recovering else ()
    if form.for_programs:
        others = [{"version": other.major, "restorable": _windows(other)} for other in content.others]
        described = {**_described(content), "otherVersions": others}
        if copy is not None:
            described["copy"] = {"error": str(copy)} if isinstance(copy, PgherdError) else _described_copy(copy)
        if is_recovering:
            described["earlierArchives"] = _described_earlier(earlier)
        if is_recovering and copy is not None:
            described["copy"] = {**described["copy"], "earlierArchives": _described_earlier(earlier_copies)}
        output.data(described, form)
        return
    if is_recovering:
        _print_earlier(earlier or ())
        _print_earlier(earlier_copies or (), " in spec.backup.copy")
        if isinstance(copy, PgherdError):
            _print_copy(copy)
        _print_wait(resource, has_archives=bool(earlier or earlier_copies))
        return
    _print(content, conditions_of(resource))
    for other in content.others:
        for window in other.windows or ():
            output.say(f"PostgreSQL {other.major}: {_range(window)} can be restored to a new cluster")
        if other.major < content.major and not (resource["spec"].get("backup") or {}).get("expireEarlierVersions"):
            size = readable(sum(backup["compressedSize"] for backup in other.backups))
            output.say(f"  its backups ({size}) and WAL stay until you set spec.backup.expireEarlierVersions")
    if copy is not None:
        _print_copy(copy)
    output.say(f"uid of this archive, for spec.clone.uid: {content.uid}")


async def _both_stores(
    session: Session, resource: Object, form: Format
) -> tuple[ArchiveContent, ArchiveContent | PgherdError | None]:
    """Read the archive and its copy. If the first store is slow or fails, print the copy at once."""
    name, uid = resource["metadata"]["name"], resource["metadata"]["uid"]
    if not has_copy(resource):
        return replace(await archive_content(session, name), uid=uid), None
    first = asyncio.create_task(archive_content(session, name))
    try:
        copy, _ = await asyncio.gather(copy_or_error(session, name), asyncio.wait([first], timeout=SLOW_AFTER))
        if not form.for_programs and (not first.done() or first.exception()):
            await _print_only_copy(session, resource, copy)
        if not first.done():
            output.note(f"the first store has not answered within {SLOW_AFTER:.0f} s; waiting for it")
        return replace(await first, uid=uid), copy
    except Forbidden:
        raise
    except PgherdError as error:
        fix = "check spec.backup. If that store is lost, move the fields of spec.backup.copy to spec.backup"
        raise PgherdError(f"{error}. To fix: {fix}") from None
    finally:
        first.cancel()


async def _print_only_copy(session: Session, resource: Object, copy: ArchiveContent | PgherdError) -> None:
    """Print what the second store has while the first cannot be read."""
    is_recovering = isinstance(copy, ArchiveContent) and _is_recovering(resource, copy)
    if is_recovering and (earlier := await _earlier_copies(session, resource["metadata"]["name"], copy)):
        _print_earlier(earlier, " in spec.backup.copy")
        _print_wait(resource, has_archives=True)
    else:
        _print_copy(copy)


def _described_copy(copy: ArchiveContent) -> Mapping[str, Any]:
    others = [{"version": other.major, "restorable": _windows(other)} for other in copy.others]
    return {"backups": copy.backups, "restorable": _windows(copy), "otherVersions": others}


def _print_copy(copy: ArchiveContent | PgherdError) -> None:
    if isinstance(copy, PgherdError):
        output.say(f"copy: {copy}", style="red")
        return
    for content in (copy, *copy.others):
        version = "" if content is copy else f" of PostgreSQL {content.major}"
        for window in content.windows or ():
            output.say(f"copy{version}: {_range(window)} can be restored")
    if not copy.windows:
        output.say("copy: nothing can be restored yet")
    if proved := [backup for backup in copy.backups if backup.get("proof") and not backup["proof"]["problem"]]:
        output.say(f"copy: {proved[-1]['name']} was verified at {_proof(proved[-1]['proof'])}")
    for note in backup_notes([{**backup, "noIncrement": ""} for backup in copy.backups]):
        output.say(f"copy: {note}")


def _is_recovering(resource: Object, content: ArchiveContent) -> bool:
    """True if a cluster with ``spec.backup.recover`` has neither a primary nor a backup of its own."""
    recovers = (resource["spec"].get("backup") or {}).get("recover")
    is_ready = conditions_of(resource).get(ConditionType.READY, {}).get("status") == "True"
    is_asked = "waits to recover" in conditions_of(resource).get("Ready", {}).get("message", "")
    return bool(recovers or is_asked) and not (is_ready or content.backups or content.others)


async def _earlier_archives(session: Session, name: str, *, copy: bool = False) -> Sequence[FoundArchive] | None:
    """Return the archives in one store that the cluster could continue, or None if they cannot be read."""
    try:
        found = await archives_of_name(session, name, in_own_store=True, copy=copy)
    except PgherdError as error:
        output.note(f"the earlier archives of this name{' in spec.backup.copy' if copy else ''} are unknown: {error}")
        return None
    return [archive for archive in found if archive.owner in (Owner.DELETED, Owner.UNKNOWN)]


async def _earlier_copies(
    session: Session, name: str, copy: ArchiveContent | PgherdError | None
) -> Sequence[FoundArchive] | None:
    """Like :func:`_earlier_archives`, for the second store. It is not asked again if it has just failed."""
    return await _earlier_archives(session, name, copy=True) if isinstance(copy, ArchiveContent) else None


def _described_earlier(archives: Sequence[FoundArchive] | None) -> Sequence[Mapping[str, Any]] | None:
    return None if archives is None else list(map(_with_owner, archives))


def _print_earlier(archives: Sequence[FoundArchive], where: str = "") -> None:
    for archive in archives:
        _print(archive.content, {})
        if archive.owner is Owner.UNKNOWN:
            output.say(UNKNOWN_OWNER, style="red")
        uid = archive.content.uid or "omit that field"
        output.say(f"uid of this earlier archive{where}, for spec.clone.uid: {uid}")
        output.say()


def _print_wait(resource: Object, *, has_archives: bool) -> None:
    """Print the reason for the wait. It comes last, because it names the archive to choose."""
    if has_archives:
        output.say("an archive without a base backup is not listed, but may have later commits")
    output.say(f"{resource['metadata']['name']} has no backup of its own yet")
    if message := conditions_of(resource).get(ConditionType.READY, {}).get("message"):
        output.say(message, style="red")


async def show_deleted(invocation: Invocation, name: str, form: Format) -> None:
    """Print the archives of the clusters that had this name, except those of other namespaces."""
    output.note("only the operator's bucket is searched; a store in spec.backup or spec.env may hold newer data")
    async with invocation.session() as session:
        found = await archives_of_name(session, name)
    archives = [archive for archive in found if archive.owner is not Owner.FOREIGN]
    if others := len({archive.content.uid for archive in found if archive.owner is Owner.FOREIGN}):
        output.note(f"archives of other namespaces or clusters are not shown ({others})")
    if form.for_programs:
        output.data(list(map(_with_owner, archives)), form)
        return
    if not archives:
        raise PgherdError(f"the operator's archives contain no backup of a cluster named {session.namespace}/{name}")
    for archive in archives:
        _print(archive.content, {})
        _print_way_back(name, archive, purpose_of(archive, archives))
        output.say()


def purpose_of(archive: FoundArchive, archives: Sequence[FoundArchive]) -> str:
    """Say what a restore of this archive returns. It is the latest data only if no other place may have later data."""
    if archive.owner is Owner.UNKNOWN:
        return "only if you know that this archive is yours"
    later = {other.owner for other in archives if _end(other) > _end(archive)}
    if later - {Owner.UNKNOWN}:
        return "to restore this earlier data, not the latest"
    if archive.is_name_in_use:
        return "a cluster with this name exists, and may have later data; to restore this archive"
    if later or archive is not archives[0]:
        return "another archive may have later data; to restore this one"
    return "to restore the latest data"


def _end(archive: FoundArchive) -> float:
    return max((window.end.timestamp() for window in archive.content.windows or ()), default=0)


def _print_way_back(name: str, archive: FoundArchive, purpose: str) -> None:
    """Print whose archive it is and, unless its cluster still exists, the sections of a manifest that restore it."""
    content = archive.content
    if archive.owner is Owner.RUNNING:
        output.say(f"this archive's cluster still exists; to restore it: pgherd restore {name} --at TIME")
        return
    if archive.owner is Owner.UNKNOWN:
        output.say(UNKNOWN_OWNER, style="red")
    if content.windows:
        sections = clone_sections(name, content.uid, content.windows[-1].end.isoformat(), content.location)
        output.say(f"{purpose}, add this to the spec of a new cluster with PostgreSQL {content.major}:")
        output.say(textwrap.indent(yaml.safe_dump(sections, sort_keys=False).rstrip().replace("'", '"'), "  "))


def _with_owner(archive: FoundArchive) -> Mapping[str, Any]:
    return {**_described(archive.content), "owner": archive.owner.value}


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
        output.table(
            ["FINISHED (UTC)", "KIND", "STORED", "DATA", "VERIFIED", "NAME"], rows, optional=("DATA", "STORED")
        )
        output.say()
    for note in backup_notes(content.backups):
        output.say(note)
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
    if content.windows and (missing := content.windows[-1].missing):
        failed.append(f"later times lack the WAL file {missing}. If it does not arrive, pgherd backup ends the gap")
    if content.windows and conditions and not failed:
        output.say("later WAL is still on the members; a restore archives it first")
        if problems[0].get("reason") == Reason.ARCHIVED and problems[0].get("message"):
            output.say(problems[0]["message"])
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


def backup_notes(backups: Sequence[Mapping[str, Any]]) -> list[str]:
    """Warnings about the latest backups."""
    bad = [backup for backup in backups if (backup.get("proof") or {}).get("problem")][-1:]
    full = [backup for backup in backups[-1:] if backup.get("noIncrement")]
    corrupt = [backup for backup in backups if backup.get("corruptPages")]
    return [
        *(f"{backup['name']} has corrupt pages: {', '.join(backup['corruptPages'])}" for backup in corrupt),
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

"""The Recovery pages: restorable time ranges and point-in-time recovery."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from pgherd.api.manifest.names import name_of_copy
from pgherd.client.manifests.yaml_text import dump
from pgherd.client.objects import Object, at_path, conditions_of
from pgherd.client.operations import requests
from pgherd.client.recovery.archive import ArchiveContent, Window, locate_archive
from pgherd.client.recovery.archive_copy import has_copy
from pgherd.client.recovery.copies import copy_notes, left_out_notes, without_failing_parameters
from pgherd.client.recovery.in_place import in_place_notes, restorable_in_place, restore_arguments
from pgherd.client.recovery.inherited import inherit
from pgherd.client.recovery.newest_wal import resolve_time
from pgherd.client.recovery.previous_data import Paragraph
from pgherd.client.recovery.restore import (
    archive_to_restore,
    require,
    restore_manifest,
    upgrade_notes,
    with_archived_version,
    with_newest,
    with_other_versions,
)
from pgherd.client.recovery.spilo_copy import for_its_image
from pgherd.client.recovery.temporary_clone import DEFAULT_TTL, clone_manifest, default_clone_name, restore_cost
from pgherd.client.recovery.timestamps import RecoveryTime
from pgherd.client.views.overview import find
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.key import Key
from pgherd.facts.temporary_clone import expiry_of
from pgherd.fields.operation_kinds import PAUSE_IMPACT
from pgherd.ui import fleet
from pgherd.ui.change_preview import Draft
from pgherd.ui.clock import Clock
from pgherd.ui.page_request import Page, PageRequest
from pgherd.ui.pages.editor import creation
from pgherd.ui.pages.operations import TITLES, Proposal, propose_operation
from pgherd.ui.timeline import NOTHING, gaps, timeline

SHOWN = 200
LATEST = "latest"
SHIFT = re.compile(r"-?\d{1,5}")


async def recovery(request: PageRequest) -> Page:
    """Show the restorable windows, gaps, base backups and the selected time."""
    return await _page(request, request.http.query_params)


async def _page(request: PageRequest, asked: Mapping[str, str]) -> Page:
    """``asked`` has the fields of the page's form."""
    resource = await find(request.session, request.key.name)
    conditions, offers = conditions_of(resource), await request.offers()
    content: dict[str, Any] = {"key": request.key, "conditions": conditions, "archive": None, "offers": offers}
    content["source"] = expiry_of(resource["metadata"].get("annotations") or {}) and at_path(
        resource, ".spec.clone.cluster"
    )
    if content["source"]:
        return Page("recovery.html", content, request.key)
    # A backup or a switch of the data changes one of these, which makes an earlier listing obsolete.
    operations = await requests.of_cluster(request.session, request.key.name)
    phases = tuple((one.metadata.uid, one.status.phase) for one in operations)
    state = (resource["metadata"]["uid"], conditions.get("BackedUp", {}).get("message"), phases)
    first, copy = await asyncio.gather(_first_store(request, state), _second_store(request, resource, state))
    problem = str(first) if isinstance(first, PgherdError) else ""
    content |= {"problem": problem, "has_copy": has_copy(resource), "copy_problem": "", "is_only_copy": False}
    if isinstance(copy, PgherdError):
        content["copy_problem"], copy = str(copy), NOTHING
    if isinstance(first, ArchiveContent) and first.windows is None:
        content["problem"] = _of_walg(request, first)
    elif isinstance(first, ArchiveContent) and (_restorable(first) or not _restorable(copy)):
        content |= _view(request.clock, asked, first, conditions, copy)
    elif _restorable(copy):
        # Without conditions, no window is extended to the present.
        content |= {**_view(request.clock, asked, copy, {}), "is_only_copy": True}
    content["name"] = asked.get("as") or name_of_copy(request.key.name, "-then")
    content["notes"] = upgrade_notes(resource, content["archive"]) if content["archive"] else ()
    return Page("recovery.html", content, request.key)


async def _first_store(request: PageRequest, state: Hashable) -> ArchiveContent | PgherdError:
    try:
        return await request.archive(state)
    except PgherdError as error:
        return error


async def _second_store(request: PageRequest, resource: Object, state: Hashable) -> ArchiveContent | PgherdError:
    return await request.archive_copy(state) if has_copy(resource) else NOTHING


def _restorable(store: ArchiveContent) -> list[ArchiveContent]:
    """Return the archives of all major versions that have a window."""
    return [content for content in (store, *store.others) if content.windows]


def _of_walg(request: PageRequest, archive: ArchiveContent) -> str:
    """Describe an archive that WAL-G manages."""
    times = [request.clock.minute(datetime.fromisoformat(backup["finished"])) for backup in archive.backups]
    found = f"WAL-G has {len(times)} base backups{f', the newest of {times[-1]}' if times else ''}"
    return f"{found}. The restorable time range is unknown; only pgherd's own image reports it."


def _view(
    clock: Clock,
    asked: Mapping[str, str],
    current: ArchiveContent,
    conditions: Mapping[str, Any],
    copy: ArchiveContent = NOTHING,
) -> dict[str, Any]:
    """Build the view model for the time that was asked for, or for the latest restorable time.

    The page shows the archive of the major version that ran at that time. As in a restore, the ``copy`` is the source
    only of times that the first store lacks.
    """
    text = asked.get("at", "")
    chosen, refusal = _requested_time(clock, text, asked.get("by", ""))
    is_read = chosen is not None
    works = all(conditions.get(kind, {}).get("status") == "True" for kind in ("Ready", "Archiving"))
    archives = _restorable(current)
    archive = locate_archive(current, chosen) if chosen else current
    archive = archive if archive.windows or not archives else archives[0]
    stored, until_now = archive.windows or (), works and archive is current
    windows = with_newest(stored, clock.now) if until_now else stored
    in_first = with_other_versions(windows, current)
    refusal = _refusal(chosen, (*in_first, *with_other_versions(copy.windows or (), copy))) if chosen else refusal
    is_from_copy = bool(chosen and not refusal and _refusal(chosen, in_first))
    chosen = chosen or (windows[-1].end.replace(microsecond=0) if windows else None)
    second = locate_archive(copy, chosen) if chosen else copy
    cost = restore_cost(second if is_from_copy else archive, chosen) if chosen else None
    return {
        "archive": archive,
        "others": [content for content in archives if content is not archive],
        "copies": _restorable(copy),
        "is_from_copy": is_from_copy,
        "is_current": archive is current,
        "chosen": chosen,
        "text": text if text == LATEST or (refusal and not is_read) else "",
        "refusal": refusal,
        "other": _other(chosen) if chosen and clock.is_ambiguous(chosen) else None,
        "cost": cost,
        "line": timeline(archive, windows, chosen, clock, second),
        "until_now": until_now,
        "gaps": gaps(stored),
    }


def _requested_time(clock: Clock, text: str, shift: str) -> tuple[datetime | None, str]:
    """Return the typed time, if any, and the error if it cannot be read."""
    # The arrow keys shift the time that was typed.
    seconds = int(shift) if SHIFT.fullmatch(shift) else 0
    try:
        return (None if text in ("", LATEST) else clock.read(text) + timedelta(seconds=seconds)), ""
    except PgherdError as error:
        return None, str(error)


def _refusal(target_time: datetime, windows: Sequence[Window]) -> str:
    """Explain why this time cannot be restored. Empty if it can."""
    try:
        require(target_time, windows)
    except PgherdError as error:
        return _for_the_form(error)
    return ""


def _for_the_form(error: PgherdError) -> str:
    return str(error).replace(f"--at {LATEST}", f"the word {LATEST}")


def _other(target_time: datetime) -> datetime:
    """Return the other instant with the same ambiguous local time."""
    naive = target_time.replace(tzinfo=None, fold=0)
    same = [naive.replace(tzinfo=target_time.tzinfo, fold=fold) for fold in (0, 1)]
    return same[0] if same[1].timestamp() == target_time.timestamp() else same[1]


async def restore(request: PageRequest) -> Page:
    """Show the plan of a restore to the typed time: in a new cluster, in a temporary clone, or in place."""
    form = {name: str(value).strip() for name, value in (await request.http.form()).items()}
    try:
        timestamp = request.clock.read_target(form.get("at", ""))
        if form.get("how") == "in place":
            return await _in_place(request, timestamp)
        return await _beside(request, timestamp, form.get("as", ""), is_temporary=form.get("how") == "temporary")
    except Forbidden:
        raise
    except PgherdError as error:
        page = await _page(request, form)
        return replace(page, content={**page.content, "refusal": _for_the_form(error)}, status=422)


async def _beside(request: PageRequest, timestamp: RecoveryTime, name: str, *, is_temporary: bool) -> Page:
    session, source = request.session, request.key.name
    timestamp = await resolve_time(session, source, timestamp)
    content = await archive_to_restore(session, source, timestamp)
    resource, left_out = await without_failing_parameters(session, await find(session, source))
    resource, usual = with_archived_version(resource, content), name_of_copy(source, "-then")
    if is_temporary:
        chosen = default_clone_name(source) if name in ("", usual) else name
        manifest = clone_manifest(resource, timestamp, chosen, request.clock.now + DEFAULT_TTL, content.location)
    else:
        manifest = restore_manifest(resource, timestamp, name or usual, content.location)
    manifest = await for_its_image(session, await inherit(session, manifest, resource), source)
    notes = (*upgrade_notes(manifest, content), *left_out_notes(resource, left_out), *copy_notes(manifest))
    key = Key(request.key.namespace, manifest["metadata"]["name"])
    return await creation(request, key, manifest, Draft(dump(manifest), manifest), notes)


async def _in_place(request: PageRequest, timestamp: RecoveryTime) -> Page:
    session, name, clock = request.session, request.key.name, request.clock
    _, failing = await without_failing_parameters(session, await find(session, name))
    timestamp = await restorable_in_place(session, name, timestamp)
    when = clock.written(timestamp, exact=True) if isinstance(timestamp, datetime) else "the end of the archive"
    arguments = restore_arguments(timestamp)
    proposal = Proposal(
        "restore",
        TITLES["Restore"],
        f"Clients can work until the restored data is ready. {PAUSE_IMPACT}",
        ["pgherd", "restore", name, "--in-place", "--at", arguments["at"]],
        sent=arguments,
        subject=f"to {when}",
        paragraphs=[Paragraph(note) for note in in_place_notes(name, when, "Overview then offers to roll back to it")],
        refusal=f"PostgreSQL does not start with {', '.join(failing)}. To fix: edit the manifest" if failing else "",
        is_destructive=True,
    )
    return await propose_operation(request, "Restore", proposal)


async def all_recoveries(request: PageRequest) -> Page:
    """List all clusters by recoverability, worst first."""
    rows = await request.rows()
    fitting = fleet.search(rows, request.query("q"), key=lambda row: (row.recovery.rank, row.namespace, row.name))
    safe = sum(row.recovery.rank == fleet.SAFE for row in rows)
    content = {"all": rows, "shown": fitting[:SHOWN], "found": fitting, "safe": safe, "query": request.query("q")}
    return Page("recoveries.html", {**content, "home": await request.home()}, live=True)

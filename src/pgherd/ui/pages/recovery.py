"""The Recovery pages: restorable time ranges and point-in-time recovery."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from pgherd.api.manifest.names import name_of_copy
from pgherd.client.manifests.yaml_text import dump
from pgherd.client.recovery.archive import ArchiveContent, Window, locate_archive
from pgherd.client.recovery.archive_copy import has_copy
from pgherd.client.recovery.inherited import inherit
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
from pgherd.client.recovery.temporary_clone import DEFAULT_TTL, clone_manifest, default_clone_name
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError
from pgherd.facts.key import Key
from pgherd.ui import fleet
from pgherd.ui.change_preview import Draft
from pgherd.ui.page_request import Page, PageRequest
from pgherd.ui.pages.editor import creation
from pgherd.ui.timeline import NOTHING, base_of, gaps, timeline

SHOWN = 200
SHIFT = re.compile(r"-?\d{1,5}")
STEPS = (("-1 min", -60), ("-1 s", -1), ("+1 s", 1), ("+1 min", 60))


async def recovery(request: PageRequest) -> Page:
    """Show the restorable windows, gaps, base backups and the selected time."""
    resource = await find(request.session, request.key.name)
    status = resource.get("status") or {}
    conditions = {condition["type"]: condition for condition in status.get("conditions") or ()}
    content: dict[str, Any] = {"key": request.key, "conditions": conditions, "problem": "", "archive": None}
    content["offers"] = await request.offers()
    first, copy = await asyncio.gather(_first_store(request), _second_store(request, resource))
    problem = str(first) if isinstance(first, PgherdError) else ""
    content |= {"problem": problem, "has_copy": has_copy(resource), "copy_problem": "", "is_only_copy": False}
    if isinstance(copy, PgherdError):
        content["copy_problem"], copy = str(copy), NOTHING
    if isinstance(first, ArchiveContent) and first.windows is None:
        content["problem"] = _of_walg(request, first)
    elif isinstance(first, ArchiveContent) and (_restorable(first) or not _restorable(copy)):
        content |= _view(request, first, conditions, copy)
    elif _restorable(copy):
        # Without conditions, no window is extended to the present.
        content |= {**_view(request, copy, {}), "is_only_copy": True}
    return Page("recovery.html", content, request.key)


async def _first_store(request: PageRequest) -> ArchiveContent | PgherdError:
    try:
        return await request.archive()
    except PgherdError as error:
        return error


async def _second_store(request: PageRequest, resource: Mapping[str, Any]) -> ArchiveContent | PgherdError:
    return await request.archive_copy() if has_copy(resource) else NOTHING


def _restorable(store: ArchiveContent) -> list[ArchiveContent]:
    """Return the archives of all major versions that have a window."""
    return [content for content in (store, *store.others) if content.windows]


def _of_walg(request: PageRequest, archive: ArchiveContent) -> str:
    """Describe an archive that WAL-G manages."""
    newest = f", the newest of {request.clock.minute(request.clock.read(archive.backups[-1]['finished']))}"
    found = f"WAL-G has {len(archive.backups)} base backups{newest if archive.backups else ''}"
    return f"{found}. The restorable time range is unknown; only pgherd's own image reports it."


def _view(
    request: PageRequest, current: ArchiveContent, conditions: Mapping[str, Any], copy: ArchiveContent = NOTHING
) -> dict[str, Any]:
    """Build the view model for the time in the URL, or for the latest restorable time.

    The page shows the archive of the major version that ran at that time. As in a restore, the ``copy`` is the source
    only of times that the first store lacks.
    """
    clock = request.clock
    chosen, refusal = _requested_time(request)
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
    base = base_of(second if is_from_copy else archive, chosen) if chosen else None
    return {
        "archive": archive,
        "others": [content for content in archives if content is not archive],
        "copies": _restorable(copy),
        "is_from_copy": is_from_copy,
        "is_current": archive is current,
        "chosen": chosen,
        "text": request.query("at") if refusal else "",
        "refusal": refusal,
        "steps": [(label, clock.written(chosen + timedelta(seconds=by))) for label, by in STEPS] if chosen else [],
        "other": _other(chosen) if chosen and clock.is_ambiguous(chosen) else None,
        "base": base,
        "replay": chosen - base if base and chosen else None,
        "line": timeline(archive, windows, chosen, clock, second),
        "until_now": until_now,
        "gaps": gaps(stored),
        "name": request.query("as") or name_of_copy(request.key.name, "-then"),
    }


def _requested_time(request: PageRequest) -> tuple[datetime | None, str]:
    """Return the time in the URL, if any, and the error if it cannot be read."""
    text, shift = request.query("at"), request.query("by")
    # The arrow keys shift the time that was typed.
    seconds = int(shift) if SHIFT.fullmatch(shift) else 0
    try:
        return (request.clock.read(text) + timedelta(seconds=seconds) if text else None), ""
    except PgherdError as error:
        return None, str(error)


def _refusal(target_time: datetime, windows: Sequence[Window]) -> str:
    """Explain why this time cannot be restored. Empty if it can."""
    try:
        require(target_time, windows)
    except PgherdError as error:
        return str(error)
    return ""


def _other(target_time: datetime) -> datetime:
    """Return the other instant with the same ambiguous local time."""
    naive = target_time.replace(tzinfo=None, fold=0)
    same = [naive.replace(tzinfo=target_time.tzinfo, fold=fold) for fold in (0, 1)]
    return same[0] if same[1].timestamp() == target_time.timestamp() else same[1]


async def restore(request: PageRequest) -> Page:
    """Show the plan for a new cluster or a temporary clone at the selected time."""
    form = await request.http.form()
    target_time, name = datetime.fromisoformat(str(form["moment"])), str(form.get("as", "")).strip()
    content = await archive_to_restore(request.session, request.key.name, target_time)
    resource = with_archived_version(await find(request.session, request.key.name), content)
    usual = name_of_copy(request.key.name, "-then")
    if "look" in form:
        chosen = default_clone_name(request.key.name) if name in ("", usual) else name
        manifest = clone_manifest(resource, target_time, chosen, request.clock.now + DEFAULT_TTL, content.location)
    else:
        manifest = restore_manifest(resource, target_time, name or usual, content.location)
    manifest = await inherit(request.session, manifest, resource)
    manifest = await for_its_image(request.session, manifest, request.key.name)
    draft = Draft(dump(manifest), manifest)
    key = Key(request.key.namespace, manifest["metadata"]["name"])
    return await creation(request, key, manifest, draft, upgrade_notes(manifest, content))


async def all_recoveries(request: PageRequest) -> Page:
    """List all clusters by recoverability, worst first."""
    rows = await request.rows()
    fitting = fleet.search(rows, request.query("q"), key=lambda row: (row.recovery.rank, row.namespace, row.name))
    safe = sum(row.recovery.rank == fleet.SAFE for row in rows)
    content = {"all": rows, "shown": fitting[:SHOWN], "found": fitting, "safe": safe, "query": request.query("q")}
    return Page("recoveries.html", content, live=True)

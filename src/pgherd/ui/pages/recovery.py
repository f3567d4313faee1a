"""The Recovery pages: restorable time ranges and point-in-time recovery."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from pgherd.api.manifest.names import name_of_copy
from pgherd.client.manifests.yaml_text import dump
from pgherd.client.recovery.archive import ArchiveContent, Window, locate_archive
from pgherd.client.recovery.inherited import inherit
from pgherd.client.recovery.restore import (
    archive_to_restore,
    require,
    restore_manifest,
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
from pgherd.ui.timeline import base_of, gaps, timeline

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
    try:
        archive = await request.archive()
    except PgherdError as error:
        return Page("recovery.html", {**content, "problem": str(error)}, request.key)
    if archive.windows is None:
        return Page("recovery.html", {**content, "problem": _of_walg(request, archive)}, request.key)
    return Page("recovery.html", {**content, **_view(request, archive, conditions)}, request.key)


def _of_walg(request: PageRequest, archive: ArchiveContent) -> str:
    """Describe an archive that WAL-G manages."""
    newest = f", the newest of {request.clock.minute(request.clock.read(archive.backups[-1]['finished']))}"
    found = f"WAL-G has {len(archive.backups)} base backups{newest if archive.backups else ''}"
    return f"{found}. The restorable time range is unknown; only pgherd's own image reports it."


def _view(request: PageRequest, current: ArchiveContent, conditions: Mapping[str, Any]) -> dict[str, Any]:
    """Build the view model for the time in the URL, or for the latest restorable time.

    The page shows the archive of the major version that ran at that time.
    """
    clock = request.clock
    chosen, refusal = _requested_time(request)
    works = all(conditions.get(kind, {}).get("status") == "True" for kind in ("Ready", "Archiving"))
    archives = [content for content in (current, *current.others) if content.windows]
    archive = locate_archive(current, chosen) if chosen else current
    archive = archive if archive.windows or not archives else archives[0]
    stored, until_now = archive.windows or (), works and archive is current
    windows = with_newest(stored, clock.now) if until_now else stored
    refusal = _refusal(chosen, with_other_versions(windows, current)) if chosen else refusal
    chosen = chosen or (windows[-1].end.replace(microsecond=0) if windows else None)
    base = base_of(archive, chosen) if chosen else None
    return {
        "archive": archive,
        "others": [content for content in archives if content is not archive],
        "is_current": archive is current,
        "chosen": chosen,
        "text": request.query("at") if refusal else "",
        "refusal": refusal,
        "steps": [(label, clock.written(chosen + timedelta(seconds=by))) for label, by in STEPS] if chosen else [],
        "other": _other(chosen) if chosen and clock.is_ambiguous(chosen) else None,
        "base": base,
        "replay": chosen - base if base and chosen else None,
        "line": timeline(archive, windows, chosen, clock),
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
    return await creation(request, Key(request.key.namespace, manifest["metadata"]["name"]), manifest, draft)


async def all_recoveries(request: PageRequest) -> Page:
    """List all clusters by recoverability, worst first."""
    rows = await request.rows()
    fitting = fleet.search(rows, request.query("q"), key=lambda row: (row.recovery.rank, row.namespace, row.name))
    safe = sum(row.recovery.rank == fleet.SAFE for row in rows)
    content = {"all": rows, "shown": fitting[:SHOWN], "found": fitting, "safe": safe, "query": request.query("q")}
    return Page("recoveries.html", content, live=True)

"""The Overview and History pages of a cluster."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from pgherd.api.operation import Phase
from pgherd.client.manifests.apply import change
from pgherd.client.objects import at_path
from pgherd.client.recovery.expiry import require_temporary
from pgherd.client.recovery.previous_data import is_from_rollback, undecided_copies
from pgherd.client.recovery.temporary_clone import expiry_annotations, is_writable
from pgherd.client.transfers.state import read_state
from pgherd.client.views.overview import find, overview
from pgherd.client.views.performance import read_incidents
from pgherd.client.views.server_age import on_age
from pgherd.client.views.templates import HEADER, cells, templates_of, tenant_note
from pgherd.errors import PgherdError
from pgherd.facts.temporary_clone import expiry_of, lifetime_of
from pgherd.fields.operation_kinds import KINDS
from pgherd.history.timeline import in_order
from pgherd.kube.resources import POSTGRESQLS
from pgherd.observe.history import read_history
from pgherd.ui import fleet
from pgherd.ui.overview_charts import overview_charts
from pgherd.ui.page_request import Page, PageRequest, address, go_to
from pgherd.ui.topology import draw
from pgherd.ui.transfer_view import Summary, summary

LAST = 3
POLL = 2.0
EXTENSION = timedelta(days=1)
MENU = tuple((action.lower(), kind.menu) for action, kind in KINDS.items() if kind.menu)


async def cluster(request: PageRequest) -> Page:
    """Show members, charts, endpoints and recent changes."""
    session, key = request.session, request.key
    seen, history = await asyncio.gather(overview(session, key.name), read_history(session.kube, key))
    moves = await _moves(request)
    closed = next((move.closed for move in moves if move.closed), "")
    is_read_only = seen.status.standby_data or not is_writable(seen.resource)
    access = closed or ("read only" if is_read_only else "read and write")
    endpoints = [(pooler.name, closed or f"{pooler.pods} pods, {access}", True) for pooler in seen.status.poolers[:1]]
    for service in seen.status.services[:2]:
        replicas = service.name.endswith("-repl")
        endpoints.append((service.name, "read only" if replicas else access, not replicas))
    annotations = seen.resource["metadata"].get("annotations") or {}
    resource = request.console.changes.caches.get(POSTGRESQLS, *key)
    undecided = await undecided_copies(session, seen.members)
    return Page(
        "cluster.html",
        {
            "key": key,
            "row": fleet.row(resource) if resource is not None else None,
            "facts": seen.status,
            "tenant_note": tenant_note,
            "templates": [dict(zip(HEADER, cells(one), strict=True)) for one in templates_of(seen.resource)],
            "conditions": {condition["type"]: condition for condition in seen.status.conditions},
            "outdated": on_age({"leader": seen.version}) if seen.version else (),
            "creation": seen.creation,
            "source": at_path(seen.resource, ".spec.clone.cluster"),
            "expires": expiry_of(annotations),
            "lifetime": lifetime_of(annotations),
            "menu": MENU,
            "undecided": undecided,
            "is_from_rollback": bool(undecided) and await is_from_rollback(session, key.name),
            "moves": moves,
            "closed": closed,
            "members": seen.members,
            "offers": await request.offers(),
            "drawing": draw(seen.members.rows, endpoints),
            "entries": history[-LAST:][::-1],
            "figures": await overview_charts(request, seen.members, seen.status.volume_size),
        },
        key,
        live=True,
        reads_later=True,
    )


async def extend(request: PageRequest) -> Page:
    """Postpone the deletion of a temporary clone. Raises PgherdError for any other cluster."""
    resource = await find(request.session, request.key.name)
    require_temporary(resource)
    present = resource["metadata"]["annotations"]
    now = datetime.now(UTC)
    lifetime = lifetime_of(present)
    until = now + lifetime if lifetime else max(now, expiry_of(present) or now)
    annotations = expiry_annotations(until + EXTENSION, is_ready=lifetime is None)
    await change(request.kube, POSTGRESQLS.at(*request.key), {"metadata": {"annotations": annotations}}, resource)
    return go_to(address(request.key), "The clone is kept for another day.")


async def _moves(request: PageRequest) -> list[Summary]:
    """Summarize the running import or export."""
    directions = request.console.changes.transfers(request.key)
    states = []
    for direction in directions:
        with suppress(PgherdError):  # the conditions report an invalid section
            states.append(await read_state(request.session, request.key.name, direction))
    return [summary(state) for state in states if state.operation is not None]


async def history(request: PageRequest) -> Page:
    """Every change and incident, the newest first."""
    key, requested = request.key, request.query("operation")
    seen, entries = await asyncio.gather(overview(request.session, key.name), read_history(request.kube, key))
    unfinished = [one for one in seen.status.operations if one.phase not in (Phase.SUCCEEDED, Phase.FAILED)]
    if any(one.name == requested for one in unfinished):
        # No watch reports the progress of an operation.
        asyncio.get_running_loop().call_later(POLL, request.console.changes.notify, key)
    offers = await request.offers()
    may_ask = "sessions" not in offers.missing
    incidents = await read_incidents(request.session, request.key.name) if may_ask else []
    noticed = [entry for entry in entries if entry.noticed]
    pauses = [entry.paused for entry in noticed]
    return Page(
        "history.html",
        {
            "key": request.key,
            "entries": entries[::-1],
            "items": in_order(entries, incidents)[::-1],
            "operations": [one for one in seen.status.operations if one in unfinished or one.name == requested],
            "offers": offers,
            "noticed": noticed,
            "pauses": pauses,
        },
        request.key,
        live=True,
    )

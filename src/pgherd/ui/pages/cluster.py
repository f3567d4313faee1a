"""The Overview and History pages of a cluster."""

from __future__ import annotations

import asyncio

from pgherd.client.views.overview import find, overview
from pgherd.kube.resources import POSTGRESQLS
from pgherd.observe.history import read_history
from pgherd.ui import fleet
from pgherd.ui.page_request import Page, Visit
from pgherd.ui.topology import draw

LAST = 3


async def cluster(visit: Visit) -> Page:
    """Show members, endpoints and recent changes."""
    session, key = visit.session, visit.key
    seen, history = await asyncio.gather(overview(session, key.name), read_history(session.kube, key))
    ways_in = [(pooler["name"], f"{pooler['pods']} pods, read and write", True) for pooler in seen.facts["poolers"][:1]]
    for service in seen.facts["services"][:2]:
        replicas = service["name"].endswith("-repl")
        ways_in.append((service["name"], "read only" if replicas else "read and write", not replicas))
    resource = visit.console.changes.caches.get(POSTGRESQLS, *key)
    return Page(
        "cluster.html",
        {
            "key": key,
            "row": fleet.row(resource) if resource is not None else None,
            "facts": seen.facts,
            "conditions": {condition["type"]: condition for condition in seen.facts["conditions"]},
            "members": seen.members,
            "offers": await visit.offers(),
            "drawing": draw(seen.members.rows, ways_in),
            "entries": history[-LAST:][::-1],
        },
        key,
        live=True,
    )


async def history(visit: Visit) -> Page:
    """Every change, the newest first."""
    await find(visit.session, visit.key.name)
    entries = await read_history(visit.kube, visit.key)
    noticed = [entry for entry in entries if entry.noticed]
    pauses = [entry.paused for entry in noticed]
    return Page(
        "history.html",
        {"key": visit.key, "entries": entries[::-1], "noticed": noticed, "pauses": pauses},
        visit.key,
        live=True,
    )

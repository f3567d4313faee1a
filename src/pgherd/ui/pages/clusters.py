"""The start page: all clusters, with those that need attention first."""

from __future__ import annotations

from collections.abc import Sequence

from pgherd.client.recovery.previous_data import reported_by
from pgherd.client.views.figures import primary_usage
from pgherd.facts.key import Key
from pgherd.facts.objects.pods import Pod
from pgherd.kube.resources import PODS
from pgherd.ui import fleet
from pgherd.ui.page_request import Page, PageRequest
from pgherd.ui.permissions import SEE_PODS

PER_PAGE = 50


async def clusters(request: PageRequest) -> Page:
    """All clusters that the person may see."""
    rows = await request.rows()
    text = request.query("q")
    fitting = fleet.search(rows, text)
    number = _number(request.query("page"))
    shown, moved = _in_place(request, fitting[(number - 1) * PER_PAGE : number * PER_PAGE], fitting)
    pods = await _pods(request, rows)
    return Page(
        "clusters.html",
        {
            "all": rows,
            "healthy": sum(entry.health.is_in_desired_state for entry in rows),
            "needing": fleet.matters(rows, needing_attention=True),
            "in_progress": fleet.matters(rows, needing_attention=False),
            "teams": fleet.by_team(rows),
            "query": text,
            "offers": await request.offers(await request.home()),
            "found": fitting,
            "shown": shown,
            "moved": moved,
            "usages": {row.path: primary_usage(pods[row.path]) for row in shown if row.path in pods},
            "undecided": [row for row in rows if any(not one.awaits for one in reported_by(pods.get(row.path, ())))],
            "page": number,
            "pages": max(1, -(-len(fitting) // PER_PAGE)),
            "places": await request.places(),
        },
        live=True,
    )


async def _pods(request: PageRequest, rows: Sequence[fleet.Row]) -> dict[str, Sequence[Pod]]:
    """Return the watched pods by their cluster's path, where the user may list them."""
    console, namespaces = request.console, {row.namespace for row in rows}
    visible = await console.permissions.visible(request.person, request.kube, namespaces, SEE_PODS)
    if hidden := sorted(namespaces - visible):
        request.unread.add("previous data, size and load", f"they need the right to {SEE_PODS} in {', '.join(hidden)}")
    return {
        row.path: console.changes.caches.children(PODS, Key(row.namespace, row.name))
        for row in rows
        if row.namespace in visible
    }


def _in_place(
    request: PageRequest, first: Sequence[fleet.Row], rows: Sequence[fleet.Row]
) -> tuple[list[fleet.Row], int]:
    """Keep the row order of an open page stable, and append new rows until it is full.

    ``first`` holds the rows that a reload would show. Returns the rows and how many are out of order.
    """
    order: list[str] = request.kept.setdefault("rows", [])
    order += [row.path for row in first if row.path not in order][: PER_PAGE - len(order)]
    present = {row.path: row for row in rows}
    shown = [present[path] for path in order if path in present]
    return shown, sum(row.path != expected.path for row, expected in zip(shown, first, strict=False))


def _number(text: str) -> int:
    return max(1, int(text)) if text.isdecimal() else 1

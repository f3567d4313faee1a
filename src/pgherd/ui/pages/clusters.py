"""The start page: all clusters, with those that need attention first."""

from __future__ import annotations

from collections.abc import Sequence

from pgherd.ui import fleet
from pgherd.ui.page_request import Page, Visit

PER_PAGE = 50


async def clusters(visit: Visit) -> Page:
    """All clusters that the person may see."""
    rows = await visit.rows()
    text = visit.query("q")
    fitting = fleet.search(rows, text)
    number = _number(visit.query("page"))
    shown, moved = _in_place(visit, fitting[(number - 1) * PER_PAGE : number * PER_PAGE], fitting)
    return Page(
        "clusters.html",
        {
            "all": rows,
            "healthy": sum(entry.health.is_as_wanted for entry in rows),
            "needing": fleet.matters(rows, needing_somebody=True),
            "going_on": fleet.matters(rows, needing_somebody=False),
            "teams": fleet.by_team(rows),
            "query": text,
            "offers": await visit.offers(await visit.home()),
            "found": fitting,
            "shown": shown,
            "moved": moved,
            "page": number,
            "pages": max(1, -(-len(fitting) // PER_PAGE)),
            "places": await visit.places(),
        },
        live=True,
    )


def _in_place(visit: Visit, first: Sequence[fleet.Row], rows: Sequence[fleet.Row]) -> tuple[list[fleet.Row], int]:
    """Keep the row order of an open page stable, and append new rows until it is full.

    ``first`` holds the rows that a reload would show. Returns the rows and how many are out of order.
    """
    order: list[str] = visit.kept.setdefault("rows", [])
    order += [row.path for row in first if row.path not in order][: PER_PAGE - len(order)]
    present = {row.path: row for row in rows}
    shown = [present[path] for path in order if path in present]
    return shown, sum(row.path != wanted.path for row, wanted in zip(shown, first, strict=False))


def _number(text: str) -> int:
    return max(1, int(text)) if text.isdecimal() else 1

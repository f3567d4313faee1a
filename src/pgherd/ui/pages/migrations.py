"""The Migrations page of a cluster."""

from __future__ import annotations

from pgherd.client.operations.requests import of_cluster
from pgherd.client.views.overview import find
from pgherd.ui.page_request import Page, PageRequest
from pgjobs.values import parse_time

MARKS = {"Succeeded": "healthy", "Failed": "failed"}


async def migrations(request: PageRequest) -> Page:
    """Show the runs of ``pgherd migrate``, the newest first, with the statements that their guards have cancelled."""
    await find(request.session, request.key.name)
    runs = [
        {
            "name": one.metadata.name,
            "database": one.spec.arguments.get("database", ""),
            "means": one.spec.arguments.get("tool") or one.spec.arguments.get("file", ""),
            "author": one.spec.arguments.get("author", ""),
            "phase": one.status.phase or "Pending",
            "mark": MARKS.get(one.status.phase, "changing"),
            "message": one.status.message,
            "began": parse_time(one.status.start_time),
            "ended": parse_time(one.status.completion_time),
            "cancellations": [(parse_time(step.start_time), step.message) for step in one.status.steps[1:]],
        }
        for one in await of_cluster(request.session, request.key.name)
        if one.spec.action == "Migrate"
    ]
    return Page("migrations.html", {"key": request.key, "runs": runs}, request.key, live=True)

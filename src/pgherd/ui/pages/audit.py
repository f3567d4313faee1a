"""The Audit page: the table of ``pgherd get --audit``, from the watched statuses."""

from __future__ import annotations

import msgspec

from pgherd.client.views.audit import cells
from pgherd.fields.audit import audit_in
from pgherd.kube.resources import POSTGRESQLS
from pgherd.ui import fleet
from pgherd.ui.page_request import Page, PageRequest

SHOWN = 500
LABELS = {"UNDECLARED-SUPERUSERS": "Superusers", "WAL-DISK": "WAL disk"}


async def audit(request: PageRequest) -> Page:
    """List the clusters that the user may see, by name."""
    found = fleet.search(await request.rows(), request.query("q"), key=lambda row: (row.namespace, row.name))
    caches = request.console.changes.caches
    resources = ((row, caches.get(POSTGRESQLS, row.namespace, row.name)) for row in found[:SHOWN])
    shown = [(row, cells(audit_in(msgspec.json.decode(one.status)))) for row, one in resources if one is not None]
    used = [header for header in cells(audit_in(None)) if any(texts[header] for _, texts in shown)]
    columns = {header: LABELS.get(header) or header.replace("-", " ").capitalize() for header in used}
    content = {"found": found, "shown": shown, "columns": columns, "query": request.query("q")}
    return Page("audit.html", {**content, "places": await request.places()}, live=True)

"""Approves changes that wait for a maintenance window."""

from __future__ import annotations

from datetime import UTC, datetime

from pgherd.client.manifests.apply import change
from pgherd.client.objects import Object
from pgherd.client.session import Session
from pgherd.kube.resources import POSTGRESQLS
from pgherd.plan.windows import OPEN_FOR
from pgjobs.keys import MAINTENANCE_UNTIL
from pgjobs.values import format_time


def open_window_annotation() -> dict[str, str]:
    """The annotation that opens a maintenance window for one hour."""
    return {MAINTENANCE_UNTIL: format_time(datetime.now(UTC) + OPEN_FOR)}


async def open_window(session: Session, seen: Object) -> str:
    """Open a maintenance window, if the manifest is still as it was ``seen``. Returns the window's end."""
    annotation = open_window_annotation()
    ref = POSTGRESQLS.at(session.namespace, seen["metadata"]["name"])
    await change(session.kube, ref, {"metadata": {"annotations": annotation}}, seen)
    return annotation[MAINTENANCE_UNTIL]

"""Holds back actions until a maintenance window opens (spec lifecycle 3.9, W-20).

The option ``maintenance_window_operations`` lists the affected actions. A user can override the windows with an
annotation that has an expiry time.

Each pass compares the live and the desired state. Neither an operator restart nor a failed status update can therefore
bypass a window.

The annotation can arrive in the same request as a change, and works with GitOps. A boolean could be forgotten, and
disable the windows permanently. An operation could not tell when the change has finished. A field of ``spec`` would
prevent a return to the Zalando operator.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from pgherd.api.manifest.postgresql import Postgresql
from pgherd.api.windows import WindowOperation, is_open, next_opening
from pgherd.desired.version import windows
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgjobs.keys import MAINTENANCE_UNTIL
from pgjobs.values import parse_time

OPEN_FOR = timedelta(hours=1)
"""Duration for which ``pgherd now`` overrides the windows."""


def held_until_window(cluster: Cluster, operation: WindowOperation, subject: str) -> Blocked | None:
    """Block an action that must wait for a window; None if it may start now."""
    if operation not in cluster.config.maintenance_window_operations or _is_overridden(cluster):
        return None
    if is_open(windows(cluster.context), cluster.now):
        return None
    return until_window(cluster, subject)


def until_window(cluster: Cluster, subject: str) -> Blocked:
    """Block an action until the next window, with a message that stays constant until then."""
    opening = next_opening(windows(cluster.context), cluster.now)
    because = f"the next maintenance window opens on {opening:%a %Y-%m-%d at %H:%M} UTC"
    return Blocked(subject, because, seconds=max(1.0, (opening - cluster.now).total_seconds()), awaits_window=True)


def has_windows(cluster: Cluster) -> bool:
    """True if the cluster has maintenance windows."""
    return bool(windows(cluster.context))


def may_interrupt(cluster: Cluster) -> bool:
    """True if an open window or the annotation allows a short outage. Having no windows does not allow one."""
    named = windows(cluster.context)
    return _is_overridden(cluster) or (bool(named) and is_open(named, cluster.now))


def with_open_window(manifest: Postgresql, until: datetime) -> Postgresql:
    """Return the manifest with an annotation that overrides the windows until the given time."""
    annotations = {**(manifest.metadata.annotations or {}), MAINTENANCE_UNTIL: until.isoformat(timespec="seconds")}
    return manifest.model_copy(update={"metadata": manifest.metadata.model_copy(update={"annotations": annotations})})


def _is_overridden(cluster: Cluster) -> bool:
    until = parse_time((cluster.postgresql.metadata.annotations or {}).get(MAINTENANCE_UNTIL))
    return until is not None and cluster.now < until

"""Ends a command that waits for a start, a promotion or a demotion, if the wait would not end by itself."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from pgherd.client.objects import Object, conditions_of
from pgherd.client.views.overview import unprocessed
from pgherd.conditions.details import details_of
from pgherd.conditions.names import Reason
from pgherd.errors import PgherdError
from pgherd.fields.stops import stop_of
from pgjobs.writer import SILENCE

STALLED_AFTER = 2.0 * SILENCE
"""Seconds for which any obstacle may last without progress. A source's silence and a failover take less."""


class Obstacle(NamedTuple):
    message: str
    needs_user: bool = False


def obstacle_in(resource: Object) -> Obstacle | None:
    """Return what keeps the cluster from the role and the members that its manifest asks for."""
    if sentence := unprocessed(resource):
        return Obstacle(f"{sentence}. To fix: pgherd doctor")
    conditions = conditions_of(resource)
    ready, details = conditions.get("Ready", {}), details_of(conditions.values(), "Progressing")
    stop = stop_of(resource["metadata"]["name"], resource["spec"])
    if stop is not None and ready.get("reason") in (Reason.HIBERNATED, Reason.NO_INSTANCES):
        return Obstacle(f"the cluster {stop.state}. To fix: {stop.start_command}", needs_user=True)
    if details.role_obstacle:
        return Obstacle(details.role_obstacle, details.role_needs_user)
    if conditions.get("Progressing", {}).get("reason") == Reason.INVALID:
        return Obstacle(conditions.get("ConfigurationValid", {}).get("message", ""))
    return None


@dataclass
class ObstacleLimit:
    """Follows the obstacles of one wait. One that needs the user may last ``patience`` seconds, as it can be stale."""

    patience: float
    _seen: object = None
    _since: float = 0.0

    def check(self, resource: Object, now: float, progress: object = None) -> None:
        """Raise PgherdError once an obstacle has lasted. Another ``progress`` excuses one that may pass."""
        obstacle = obstacle_in(resource)
        seen = obstacle and (obstacle, None if obstacle.needs_user else progress)
        if seen != self._seen:
            self._seen, self._since = seen, now
        if obstacle and now - self._since >= (self.patience if obstacle.needs_user else STALLED_AFTER):
            raise PgherdError(
                f"{resource['metadata']['name']}: {obstacle.message}\n"
                "The change stays in the manifest, so the operator makes it as soon as it can."
            )

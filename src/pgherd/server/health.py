"""The liveness and readiness probes.

Any response proves that the event loop runs. Liveness also fails if an informer hears nothing for :data:`SILENCE`.
Informers reconnect after 90 s, so one that is still silent is stuck and needs a restart. A leader that cannot reach the
API server loses its Lease and exits much earlier.

The operator is ready once every kind has been listed or refused; only ``postgresql`` must be listable. A standby is
ready too, because it could take over immediately.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field

from pgherd.kube.caches import Caches
from pgherd.kube.resources import POSTGRESQLS

SILENCE = 300.0
"""Seconds: five bookmarks that did not come, and two reconnections that brought nothing."""


def _now() -> float:
    return asyncio.get_running_loop().time()


@dataclass(frozen=True)
class Health:
    """The probes' state. ``patience`` is in seconds. Silence is counted from ``started`` at the earliest."""

    caches: Caches
    patience: float = SILENCE
    started: float = field(default_factory=_now)

    def silence(self) -> dict[str, float]:
        """Kind → seconds since its quietest informer had a sign of life; of kinds that are followed."""
        now, silences = _now(), dict[str, float]()
        for informer in self.caches.informers:
            if informer.refusal is not None:
                continue
            kind = informer.store.resource.kind
            silences[kind] = max(silences.get(kind, 0.0), now - max(informer.heard, self.started))
        return silences

    def why_dead(self) -> str:
        """Return why liveness fails, or an empty string."""
        silent = {kind: seconds for kind, seconds in self.silence().items() if seconds > self.patience}
        if not silent:
            return ""
        kinds = ", ".join(sorted(silent))
        return f"no sign of life from the API server for {max(silent.values()):.0f} s about {kinds}"

    def why_unready(self) -> str:
        """Return why readiness fails, or an empty string."""
        informers = self.caches.informers
        if not informers:
            return "the caches have not started"
        for informer in informers:
            if informer.refusal is not None and informer.store.resource is POSTGRESQLS:
                return f"clusters cannot be found: {informer.refusal.error}"
        missing = {informer.store.resource.kind for informer in informers if not informer.synced.is_set()}
        return f"not listed yet: {', '.join(sorted(missing))}" if missing else ""

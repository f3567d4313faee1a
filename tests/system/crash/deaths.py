"""Interrupts a run at a chosen effect call.

An effect call changes something: a write to the API server, except events and Leases, or a changing request to Patroni.
:class:`Meeting` counts them and injects one of these faults at the chosen call:

* ``dies before``: the call has no effect, and the operator stops.
* ``dies after``: the call has its effect, and the operator stops without seeing the response.
* ``cut before``, ``cut after``: the connection breaks, and the operator continues.
* ``409``, ``429``, ``500``, ``503``: this response without an effect, and the operator continues.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field

from localkube.faults import Faults, Rule
from localkube.request import Target

WRITES = ("create", "update", "patch", "delete", "deletecollection")
TOLD = ("events", "leases.coordination.k8s.io")
FOREVER = 3600.0


@dataclass
class _Wall(Rule):
    """Blocks all pending and later requests of the dead operator."""

    def fits(self, target: Target) -> bool:
        return True


def effect_at(effects: list[str], at: int) -> str:
    """Describe the interrupted call. Runs differ in their number of calls, so one can end before it."""
    return effects[at - 1] if 0 < at <= len(effects) else "not met"


@dataclass
class Meeting(Rule):
    """``at`` is the number of the effect call, from 1; 0 only counts."""

    action: str = "status"  # type: ignore[assignment]
    at: int = 0
    what: str = ""
    effects: list[str] = field(default_factory=list)
    dead: asyncio.Event = field(default_factory=asyncio.Event)
    faults: Faults = field(default_factory=Faults)
    asked: str = ""

    @classmethod
    def plan(cls, faults: Faults, what: str, at: int) -> Meeting:
        actions = {
            "dies before": "hang",
            "dies after": "cut-after",
            "cut before": "cut-before",
            "cut after": "cut-after",
        }
        made = cls(actions.get(what, "status"), at=at, what=what, faults=faults)  # type: ignore[arg-type]
        if made.action == "status":
            made.code = int(what) if what else 500
            made.retry_after = 1 if what == "429" else None
        made.seconds = FOREVER
        return made

    def fits(self, target: Target) -> bool:
        subresource = f"/{target.subresource}" if target.subresource else ""
        self.asked = f"{target.verb} {target.kind.resource}{subresource} {target.name}"
        return target.verb in WRITES and target.kind.resource not in TOLD

    def strike(self) -> bool:
        """Called for each write to the API server."""
        return self.meets(self.asked)

    def meets(self, effect: str) -> bool:
        """Count one effect. True if it is the chosen one."""
        self.effects.append(effect)
        met = len(self.effects) == self.at
        if met and self.what.startswith("dies"):
            self.faults.rules.insert(0, _Wall("hang", seconds=FOREVER, times=0))
            self.dead.set()
        return met

    def patroni(self, call: str) -> str:
        """Tell :class:`tests.system.crash.patroni.PatroniStub` how to treat a changing request."""
        if self.dead.is_set():
            return "before"
        if not self.meets(call):
            return ""
        return {"dies before": "before", "dies after": "after"}.get(self.what, self.what)

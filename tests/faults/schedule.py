"""Schedules of faults. A seed determines each one, so that a failure can be repeated."""

from __future__ import annotations

import random
from dataclasses import dataclass

KILL = "kill"
"""All processes of a pod die at once, and stay dead for a while."""
STOP = "stop"
"""The pod is deleted gracefully."""
FREEZE = "freeze"
"""All processes of a pod are suspended."""
STUCK = "stuck"
"""Patroni is suspended; its PostgreSQL keeps running."""
ISOLATE = "isolate"
"""The member reaches neither the API server nor, by replication, another member; clients reach it."""
SLOW = "slow"
"""The pod runs for a quarter of the time."""
FULL = "full disk"
OUTAGE = "API outage"
"""The API server and all controllers are dead. Nodes restart no pods meanwhile."""

KINDS = (KILL, STOP, FREEZE, STUCK, ISOLATE, SLOW, FULL, OUTAGE)
PRIMARY, REPLICA = "primary", "replica"

ASYNCHRONOUS: dict[str, object] = {}
SYNCHRONOUS: dict[str, object] = {"synchronous_mode": True}
QUORUM: dict[str, object] = {"synchronous_mode": "quorum"}
MODES = {"synchronous": SYNCHRONOUS, "quorum": QUORUM, "asynchronous": ASYNCHRONOUS}


@dataclass(frozen=True)
class Fault:
    """A fault lasts ``seconds``. The next one begins after ``pause`` seconds, so they can overlap."""

    kind: str
    victim: str
    seconds: float
    pause: float


@dataclass(frozen=True)
class Schedule:
    """``mode`` is a key of :data:`MODES`, and ``failsafe`` is Patroni's. The operator may be killed at each fault."""

    seed: int
    mode: str
    failsafe: bool
    operator_dies: bool
    faults: tuple[Fault, ...]

    def __str__(self) -> str:
        faults = ", ".join(f"{one.kind} {one.victim} {one.seconds:.0f} s" for one in self.faults)
        more = [word for word, is_so in (("failsafe", self.failsafe), ("operator dies", self.operator_dies)) if is_so]
        return f"seed {self.seed}: {'; '.join([self.mode, *more])}: {faults}"


def schedule(seed: int) -> Schedule:
    """Choose three to five faults. Consecutive seeds cycle through the modes."""
    chance = random.Random(seed)
    faults = []
    for _ in range(chance.randint(3, 5)):
        kind = chance.choice(KINDS)
        seconds = round(chance.uniform(1, 30), 1)
        # Without an API server the primary is unknown, so no other fault begins.
        pause = seconds if kind == OUTAGE else round(chance.uniform(0, 40), 1)
        faults.append(Fault(kind, chance.choice((PRIMARY, PRIMARY, REPLICA)), seconds, pause))
    mode = tuple(MODES)[seed % len(MODES)]
    return Schedule(seed, mode, chance.random() < 0.5, chance.random() < 0.5, tuple(faults))

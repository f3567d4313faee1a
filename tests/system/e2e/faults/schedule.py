"""Schedules of faults. A seed determines each one, so that a failure can be repeated."""

from __future__ import annotations

import random
from dataclasses import dataclass, replace

KILL = "kill"
"""All processes of a pod die at once, and stay dead for a while."""
STOP = "stop"
"""The pod is deleted gracefully."""
FREEZE = "freeze"
"""All processes of a pod are suspended."""
STUCK = "stuck"
"""Patroni is suspended; its PostgreSQL keeps running."""
ISOLATE = "isolate"
"""The member reaches neither the API server, nor etcd, nor, by replication, another member; clients reach it."""
SLOW = "slow"
"""The pod runs for a quarter of the time."""
FULL = "full disk"
OUTAGE = "API outage"
"""The API server and all controllers are dead. Nodes restart no pods meanwhile."""
ETCD_OUTAGE = "etcd outage"
"""etcd is dead, and refuses connections."""
ETCD_FREEZE = "etcd freeze"
"""etcd is suspended, and answers nothing."""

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
    etcd: bool = False
    """Patroni's store is etcd instead of Kubernetes."""
    recommended: bool = False
    """The cluster has the recommended settings and a WAL volume."""
    plain: bool = False
    """Its manifest has no settings for Patroni."""

    def as_plain(self) -> Schedule:
        """Return the same faults for a plain manifest, which must lose no commit."""
        return replace(self, mode="synchronous", failsafe=True, plain=True)

    def as_recommended(self) -> Schedule:
        """Return the same faults for the recommended cluster, which must lose no commit."""
        return replace(self, mode="synchronous", failsafe=True, recommended=True)

    def __str__(self) -> str:
        faults = ", ".join(f"{one.kind} {one.victim} {one.seconds:.0f} s" for one in self.faults)
        traits = {
            "recommended": self.recommended,
            "plain": self.plain,
            "etcd": self.etcd,
            "failsafe": self.failsafe,
            "operator dies": self.operator_dies,
        }
        more = [word for word, is_so in traits.items() if is_so]
        return f"seed {self.seed}: {'; '.join([self.mode, *more])}: {faults}"


def schedule(seed: int, *, etcd: bool = False) -> Schedule:
    """Choose three to five faults. Consecutive seeds cycle through the modes.

    A quarter of the seeds use etcd, or all with ``etcd``. Half of those get another fault, of etcd itself.
    """
    chance = random.Random(seed)
    faults = []
    for _ in range(chance.randint(3, 5)):
        kind = chance.choice(KINDS)
        seconds = round(chance.uniform(1, 30), 1)
        # Without an API server the primary is unknown, so no other fault begins.
        pause = seconds if kind == OUTAGE else round(chance.uniform(0, 40), 1)
        faults.append(Fault(kind, chance.choice((PRIMARY, PRIMARY, REPLICA)), seconds, pause))
    mode = tuple(MODES)[seed % len(MODES)]
    failsafe, operator_dies = chance.random() < 0.5, chance.random() < 0.5
    etcd |= chance.random() < 0.25
    if etcd and chance.random() < 0.5:
        kind, seconds, pause = chance.choice((ETCD_OUTAGE, ETCD_FREEZE)), chance.randint(1, 40), chance.randint(0, 40)
        faults.insert(chance.randrange(len(faults)), Fault(kind, PRIMARY, seconds, pause))
    return Schedule(seed, mode, failsafe, operator_dies, tuple(faults), etcd)

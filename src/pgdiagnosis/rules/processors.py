"""Sessions that are ready to run, but get no CPU."""

from __future__ import annotations

import math

from pgdiagnosis.causes import CLUSTER, Cause, Fix, Kind, set_field
from pgdiagnosis.rules import storage
from pgdiagnosis.rules.comparison import MATTERS, MUCH, Comparison
from pgdiagnosis.units import number, percent

THROTTLED = 0.25
"""Fraction of scheduler periods from which the CPU limit is the bottleneck."""
MANY_CALLS = 200
"""Additional calls per second that matter, even if they are too quick to appear in samples."""


def queue(seen: Comparison) -> float:
    """Return how many more sessions than usual wait for a CPU, or 0 if that does not matter."""
    sessions = seen.more("cpu_queue")
    matters = sessions >= MATTERS and seen.now.rate("cpu_queue") >= 2 * seen.usual.rate("cpu_queue")
    return sessions if matters and seen.has_baseline else 0.0


def uses_more(seen: Comparison) -> bool:
    """True if PostgreSQL itself uses far more CPU than usual, so that a shortage is not the node's fault."""
    return seen.now.rate("cpu") >= max(0.1, MUCH * seen.usual.rate("cpu"))


def more_calls(seen: Comparison) -> Cause | None:
    """Blame the queue on the statement whose additional calls take the most time."""
    surges = {
        key: (now - usually) * work.mean or seen.more_busy(key)
        for key, work in seen.now.statements.items()
        for now, usually in [seen.calls(key)]
        if now >= MUCH * usually and (now - usually >= MANY_CALLS or seen.more_busy(key) >= MATTERS)
        if now or not seen.before(key).busy
    }
    if not surges or not queue(seen):
        return None
    key = max(surges, key=surges.__getitem__)
    work, (now, usually) = seen.now.statements[key], seen.calls(key)
    # PostgreSQL 12 does not count the WAL of statements.
    uncounted = seen.now.state.major == 12 and work.plan is not None and work.plan.writes
    if storage.floods_wal(seen) and (uncounted or seen.now.per_second(work.wal) > seen.now.rate("wal") / 2):
        return storage.wal_flood(seen, queue(seen))
    client = work.client
    often = f"{number(now)} times per second" if now else "for a long time"
    return Cause(
        Kind.MORE_CALLS,
        f"{client} runs a statement far more often than usual" if usually else f"{client} runs a new, heavy statement",
        f"{client} runs this statement {often}, usually {number(usually) if usually else 'never'}.",
        queue(seen),
        work.text,
        (_waited(seen),),
        (Fix("", "limit or cache these calls in the application, or send them to a replica"),),
    )


def shortage(seen: Comparison) -> Cause | None:
    """Blame the queue on the container's limit, or else on the node."""
    now, limit = seen.now, seen.now.state.cpu_limit
    if not queue(seen):
        return None
    throttled = now.counters.get("throttled", 0) / max(1.0, now.counters.get("periods", 0))
    if throttled >= THROTTLED:
        return Cause(
            Kind.CPU_LIMIT,
            f"the CPU limit of {number(limit)} is too low",
            f"The limit stopped PostgreSQL in {percent(throttled)} of all scheduler periods.",
            queue(seen),
            evidence=(_waited(seen),),
            fixes=(set_field(f"resources.limits.cpu={math.ceil(2 * limit)}", "may need a restart"),),
            objects=("limits.cpu", "resources"),
        )
    used = f"PostgreSQL uses {number(now.rate('cpu'))} of the node's {number(now.state.cpus)} CPUs"
    own_load = uses_more(seen) or now.rate("cpu") > 0.7 * now.state.cpus
    request = set_field(f"resources.requests.cpu={math.ceil(now.rate('cpu') + queue(seen))}", "may need a restart")
    return Cause(
        Kind.BUSY_NODE,
        "the node has too few CPUs for this load" if own_load else "other processes on the node take the CPUs",
        f"{used}, usually {number(seen.usual.rate('cpu'))}.",
        queue(seen),
        evidence=(_waited(seen),),
        fixes=(Fix(f"pgherd switchover {CLUSTER}", "moves the primary to another member"), request),
        objects=("requests.cpu",),
    )


def _waited(seen: Comparison) -> str:
    queued = seen.now.rate("cpu_queue")
    return f"sessions spent {percent(queued / (queued + seen.now.rate('cpu')))} of their running time waiting for a CPU"

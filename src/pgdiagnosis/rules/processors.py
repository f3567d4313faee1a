"""Sessions that are ready to run, but get no CPU."""

from __future__ import annotations

import math
from collections.abc import Collection

from pgdiagnosis.causes import CLUSTER, Cause, Fix, Kind, set_field
from pgdiagnosis.frames import Work
from pgdiagnosis.rules import storage
from pgdiagnosis.rules.comparison import MATTERS, MUCH, Comparison
from pgdiagnosis.rules.suspects import Suspect
from pgdiagnosis.units import number, percent, quantity

THROTTLED = 0.25
"""Fraction of scheduler periods from which the CPU limit is the bottleneck."""
MANY_CALLS = 200
"""Additional calls per second that matter, even if they are too quick to appear in samples."""
FEW_BLOCKS, CHEAP = 100, 0.003
"""What a cheap call takes at most: blocks, and seconds of CPU."""


def more_calls(seen: Comparison, explained: Collection[str]) -> Cause | None:
    """Blame the queue on the statement whose additional calls take the most time, if each call is cheap.

    ``explained`` are the statements that have another cause.
    """
    surges = {
        key: (now - usually) * work.mean or seen.more_busy(key)
        for key, work in seen.now.statements.items()
        for now, usually in [seen.calls(key)]
        if now >= MUCH * usually and (now - usually >= MANY_CALLS or seen.more_busy(key) >= MATTERS)
        if key not in explained and (now or not seen.before(key).busy)
    }
    if not surges or not seen.cpu_queue:
        return None
    key = max(surges, key=surges.__getitem__)
    work, (now, usually) = seen.now.statements[key], seen.calls(key)
    sessions = min(seen.cpu_queue, surges[key]) if explained else seen.cpu_queue
    # PostgreSQL 12 does not count the WAL of statements, and no version counts that of a running one.
    uncounted = (seen.now.state.major == 12 or not work.calls) and storage.may_write(work)
    if storage.floods_wal(seen) and (uncounted or seen.now.per_second(work.wal) > seen.now.rate("wal") / 2):
        return storage.wal_flood(seen, sessions)
    if not _is_cheap(seen, work):
        return None
    advice = (
        "write many rows in one call" if storage.may_write(work) else "cache the result, or fetch many rows at once"
    )
    return Cause(
        Kind.MORE_CALLS,
        f"{work.client} runs a {'statement far more often than usual' if usually else 'new statement very often'}",
        f"{work.client} runs this statement {quantity(now, 'time')} per second, "
        f"usually {number(usually) if usually else 'never'}.",
        sessions,
        work.text,
        (*Suspect(seen, key, work, seen.before(key), sessions).evidence[1:], _waited(seen)),
        (Fix("", f"each call is cheap, so make fewer: {advice}"),),
    )


def _is_cheap(seen: Comparison, work: Work) -> bool:
    """True if a call touches few blocks for its rows, and its share of the CPU is small."""
    now = seen.now
    share = now.weight(work) / max(0.001, sum(map(now.weight, now.statements.values())))
    has_few_blocks = work.per_call(work.blocks) <= max(FEW_BLOCKS, 10 * work.per_call(work.rows))
    return bool(work.calls) and has_few_blocks and work.per_call(share * now.counters.get("cpu", 0)) <= CHEAP


def shortage(seen: Comparison) -> Cause | None:
    """Blame the queue on the container's limit, or else on the node."""
    now, limit = seen.now, seen.now.state.cpu_limit
    if not seen.cpu_queue:
        return None
    throttled = now.counters.get("throttled", 0) / max(1.0, now.counters.get("periods", 0))
    if throttled >= THROTTLED:
        return Cause(
            Kind.CPU_LIMIT,
            f"the CPU limit of {number(limit)} is too low",
            f"The limit stopped PostgreSQL in {percent(throttled)} of all scheduler periods.",
            seen.cpu_queue,
            evidence=(_waited(seen),),
            fixes=(set_field(f"resources.limits.cpu={math.ceil(2 * limit)}", "may need a restart"),),
            objects=("limits.cpu", "resources"),
        )
    used = f"PostgreSQL uses {number(now.rate('cpu'))} of the node's {quantity(now.state.cpus, 'CPU')}"
    own_load = seen.uses_more_cpu or now.rate("cpu") > 0.7 * now.state.cpus
    needed = math.ceil(now.rate("cpu") + seen.cpu_queue)
    fix = set_field(f"resources.requests.cpu={needed}", "may need a restart")
    if needed >= now.state.cpus:
        fix = Fix("", "use a larger node" if own_load else "move the other processes, or use a larger node")
    switchover = [] if own_load else [Fix(f"pgherd switchover {CLUSTER}", "moves the primary to another node")]
    return Cause(
        Kind.BUSY_NODE,
        "the node has too few CPUs for this load" if own_load else "other processes on the node take the CPUs",
        f"{used}, usually {number(seen.usual.rate('cpu'))}.",
        seen.cpu_queue,
        evidence=(_waited(seen),),
        fixes=(*(switchover if now.state.primary else []), fix),
        objects=("requests.cpu",),
    )


def _waited(seen: Comparison) -> str:
    queued = seen.now.rate("cpu_queue")
    return f"sessions spent {percent(queued / (queued + seen.now.rate('cpu')))} of their running time waiting for a CPU"

"""Clients that wait for a connection, get none, or open too many."""

from __future__ import annotations

from collections import Counter

from pgdiagnosis.causes import CLUSTER, Cause, Fix, Kind, set_field
from pgdiagnosis.queries import CLIENT
from pgdiagnosis.rules.comparison import MATTERS, MUCH, Comparison
from pgdiagnosis.units import counted, duration, number, quantity
from pgjobs.sql_quoting import readable_literal

STORM = 10
"""New connections per second from which their cost matters."""
CONNECT_SECONDS = 0.05
"""Time that a client is assumed to lose on a new connection, for TLS, login and cold caches."""
FEW_FAILURES = 5
LONG_WAIT = 5
"""Seconds in a pooler's queue that are never usual."""
_EXHAUSTED = "no connections are left"
_USE_POOLER = set_field("enableConnectionPooler=true", "then connect to the Service whose name ends in -pooler")
_SHARE = set_field("connectionPooler.mode=transaction", "only if no client needs session state, such as a SET")
"""In session mode, a pooler needs as many connections as it has clients."""
_FEWER_SESSIONS = Fix(
    "", "each client keeps a connection in session mode; shrink the applications' pools, or allow more connections"
)
_END_TRANSACTIONS = Fix(
    "", "make the application end its transactions; a pooler cannot share a connection that has one"
)


def exhausted(seen: Comparison) -> Cause | None:
    """Report that no connection is left for ordinary roles."""
    state, refused = seen.now.state, seen.now.counters.get("refused", 0)
    if not state.connections or not (refused or state.connected >= state.connection_limit):
        return None
    sessions = max(1.0, seen.now.per_second(refused))
    refusals = f"{counted(refused, 'connection')} refused in {duration(seen.now.seconds)}"
    if state.connected < state.connection_limit / 2:
        # The sessions that took the connections have ended, so the remaining ones are not to blame.
        summary = f"{refusals}. Now {state.connected} of {state.connection_limit} connections are in use."
        return Cause(
            Kind.NO_CONNECTIONS,
            _EXHAUSTED,
            summary,
            sessions,
            fixes=(_USE_POOLER, _SHARE),
            objects=("max_connections",),
        )
    largest = max(state.connections, key=lambda group: group.count)
    application = largest.application or "an unnamed client"
    timeout = "idle_session_timeout" if largest.state == "idle" else "idle_in_transaction_session_timeout"
    end_idle = set_field(f"postgresql.parameters.{timeout}=10min", "ends such sessions in the future")
    # PostgreSQL 14 introduced idle_session_timeout.
    is_leak = largest.state.startswith("idle in")
    has_timeout = is_leak or (largest.state == "idle" and state.major >= 14)
    return Cause(
        Kind.NO_CONNECTIONS,
        f"{_EXHAUSTED}; {application} has the most",
        f"{state.connected} of {state.connection_limit} connections are in use, "
        f"{largest.count} by {largest.state} sessions of {application}.",
        sessions,
        evidence=(refusals,) if refused else (),
        fixes=(
            *(_free(largest.application) if largest.state == "idle" else ()),
            *([_END_TRANSACTIONS] if is_leak else [_USE_POOLER, _SHARE]),
            *([end_idle] if has_timeout else []),
        ),
        objects=("max_connections",),
        follows=largest.state == "active",
    )


def _free(application: str) -> list[Fix]:
    """Return the fix that frees connections now. A pooler needs some, too."""
    if not application.isprintable() or "\\" in application:
        return []
    name = readable_literal(application)
    idle = f"{CLIENT} = {name} AND state = 'idle' AND state_change < now() - interval '5 s' AND usesysid > 10"
    statement = f"SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE {idle}"  # noqa: S608 - quoted
    return [Fix(statement, "disconnects its idle sessions; the application must reconnect", "postgres")]


def failed_logins(seen: Comparison) -> Cause | None:
    """Report logins that are refused far more often than usual, which cause no load."""
    now, usually = (frame.per_second(sum(frame.failed_logins.values())) for frame in (seen.now, seen.usual))
    count = sum(seen.now.failed_logins.values())
    if count < FEW_FAILURES or now < MUCH * usually:
        return None
    return Cause(
        Kind.FAILED_LOGINS,
        f"logins fail because {Counter(seen.now.failed_logins).most_common(1)[0][0]}",
        f"{counted(count, 'login')} failed in {duration(seen.now.seconds)}.",
        1.0,
        fixes=(Fix(f"pgherd logs {CLUSTER} --postgres", "shows each failure with its client"),),
    )


def full_pool(seen: Comparison) -> Cause | None:
    """Report clients that queue in PgBouncer."""
    now, pool = seen.now, seen.now.state.pool
    sessions = pool.waiting - (0 if pool.longest >= LONG_WAIT else 2 * seen.usual.rate("pool_waiting"))
    if sessions < MATTERS:
        return None
    heaviest = max(now.statements.values(), key=now.weight, default=None)
    idle = [group for group in now.state.connections if group.state.startswith("idle in")]
    count = sum(group.count for group in idle)
    busiest = heaviest if heaviest and now.weight(heaviest) > count else None
    client = busiest.client if busiest else idle[0].application if idle else ""
    room = now.state.connection_limit * 4 // 5
    larger = [set_field(f"connectionPooler.maxDBConnections={room}", "needs no restart")] if pool.servers < room else []
    shorter = Fix("", f"shorten the transactions {client and f'of {client} '}that keep the connections")
    return Cause(
        Kind.POOL_FULL,
        "clients wait for a connection of the pooler",
        f"The pooler keeps {counted(pool.waiting, 'client')} waiting for up to {duration(pool.longest)}, "
        f"with {counted(pool.servers, 'server connection')} in use.",
        sessions,
        busiest.text if busiest else "",
        (f"{counted(count, 'session')} idle in a transaction, most of {idle[0].application}",) if idle else (),
        (_FEWER_SESSIONS, _SHARE) if pool.keeps_sessions else (shorter, *larger),
        ("connectionPooler",),
    )


def storm(seen: Comparison) -> Cause | None:
    """Report an application that connects far more often than usual."""
    now, usually = (frame.per_second(sum(frame.connects.values())) for frame in (seen.now, seen.usual))
    if not seen.has_baseline or now < max(STORM, 5 * usually):
        return None
    application = Counter(seen.now.connects).most_common(1)[0][0] or "an unnamed client"
    return Cause(
        Kind.CONNECTION_STORM,
        f"{application} does not reuse its connections",
        f"Clients open {quantity(now, 'connection')} per second, usually {number(usually)}.",
        (now - usually) * CONNECT_SECONDS + seen.cpu_queue,
        fixes=(_USE_POOLER,),
    )

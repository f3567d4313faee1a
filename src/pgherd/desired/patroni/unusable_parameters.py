"""Well-formed parameter values that prevent PostgreSQL from starting or pgherd from working.

Invariant: such a value never reaches a server that runs without it. A new cluster that has one is refused. An existing
cluster keeps its current value, and a warning names the field.

Only rules that need no server are here. Others are tried out in the primary's pod before a change is sent
(:mod:`pgherd.observe.trials`).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import chain

from pgherd.api.quantity import parse
from pgherd.desired.context import Context
from pgherd.desired.patroni import wal_space
from pgherd.desired.patroni.server_parameters import amount, parameter_fault
from pgherd.desired.pods.resources import postgres_resources
from pgherd.desired.replicas import replica_count
from pgherd.errors import Fault
from pgherd.fields.paths import shown
from pgjobs import writer

MEBIBYTE = 2**20
PARAMETERS = "spec.postgresql.parameters"
_OFF = frozenset({"off", "false", "no", "0"})
LEAST_CONNECTIONS = 25
MOST_SCRAM_ITERATIONS = 1_000_000
"""OWASP recommends 600,000."""
_RESERVED = ("superuser_reserved_connections", "reserved_connections")


@dataclass(frozen=True)
class Unusable:
    """``names``: the parameters, as the manifest writes them, whose values do not fit together."""

    names: frozenset[str]
    fault: Fault


def unusable_parameters(ctx: Context) -> tuple[Unusable, ...]:
    """Raises ManifestError for resources that cannot be read."""
    written = {
        name.lower(): (name, value)
        for name, value in (ctx.postgresql.spec.postgresql.parameters or {}).items()
        if parameter_fault("", name, value) is None
    }
    found = (_wal_sizes(ctx, written), _connections(written), _memory(ctx, written), _encryption(written))
    return (*chain(*found), *_iterations(written), *_standby_names(ctx, written), *_writer_record(written))


Written = Mapping[str, tuple[str, str]]
"""Name in lower case → name as written, and value."""


def _unusable(name: str, value: str, problem: str, fix: str) -> Unusable:
    return Unusable(frozenset({name}), Fault(f"{PARAMETERS}.{name}", problem, fix, shown(value)))


def segment_megabytes(ctx: Context) -> int:
    """Return the size of a WAL segment."""
    patroni = ctx.postgresql.spec.patroni
    text = (patroni.initdb or {}).get("wal-segsize", "") if patroni is not None else ""
    return int(text) if text.isascii() and text.isdigit() else 16


def _wal_sizes(ctx: Context, written: Written) -> Iterator[Unusable]:
    least = 2 * segment_megabytes(ctx)
    for key in ("max_wal_size", "min_wal_size"):
        name, value = written.get(key, (key, ""))
        size = amount(key, value)
        if size is not None and size < least * MEBIBYTE:
            problem = "is less than two WAL segments, so PostgreSQL would not start"
            yield _unusable(name, value, problem, f"write at least {least}MB")
    if fault := wal_space.wal_space_fault(ctx):
        yield Unusable(frozenset(written[key][0] for key in wal_space.DEFAULTS if key in written), fault)


def _connections(written: Written) -> Iterator[Unusable]:
    """``max_connections`` follows the memory of the pod where the manifest does not name it."""
    limit = amount("max_connections", written.get("max_connections", ("", ""))[1])
    reserved = {key: amount(key, written[key][1]) or 0 for key in _RESERVED if key in written}
    if limit is None or not reserved:
        return
    if limit < LEAST_CONNECTIONS:
        return  # Patroni takes its own default instead
    total = sum(reserved.values()) + (0 if _RESERVED[0] in reserved else 3)
    if total < limit:
        return
    key = max(reserved, key=lambda name: reserved[name])
    name, value = written[key]
    problem = f"leaves no connection for users (max_connections is {int(limit)}), so PostgreSQL would not start"
    fault = Fault(f"{PARAMETERS}.{name}", problem, "write a smaller number, or raise max_connections", shown(value))
    yield Unusable(frozenset(written[key][0] for key in (*reserved, "max_connections")), fault)


def _memory(ctx: Context, written: Written) -> Iterator[Unusable]:
    name, value = written.get("shared_buffers", ("", ""))
    size = amount("shared_buffers", value)
    limits: Mapping[str, str] = postgres_resources(ctx)[0].get("limits", {}) if size is not None else {}
    if size is None or "memory" not in limits:
        return
    # Huge pages are not part of the memory limit.
    available = sum(parse(limit) for kind, limit in limits.items() if kind != "cpu")
    if size >= available:
        problem = f"does not fit into the memory of the pod (its limit is {limits['memory']})"
        fix = "write about a quarter of the limit, or raise spec.resources.limits.memory"
        yield _unusable(name, value, problem, fix)


def costly_logins(name: str, value: str) -> Fault | None:
    """Report a ``scram_iterations`` above :data:`MOST_SCRAM_ITERATIONS`."""
    if name.lower() != "scram_iterations" or (amount(name.lower(), value) or 0) <= MOST_SCRAM_ITERATIONS:
        return None
    problem = "makes each login and each new password take about a second of CPU or more, for pgherd too"
    return Fault(f"{PARAMETERS}.{name}", problem, f"write at most {MOST_SCRAM_ITERATIONS}", shown(value))


def _iterations(written: Written) -> Iterator[Unusable]:
    name, value = written.get("scram_iterations", ("", ""))
    if fault := costly_logins(name, value):
        yield Unusable(frozenset({name}), fault)


def _standby_names(ctx: Context, written: Written) -> Iterator[Unusable]:
    """In synchronous mode, Patroni replaces the value. A name may be that of a standby outside the cluster."""
    name, value = written.get("synchronous_standby_names", ("", ""))
    spec = ctx.postgresql.spec
    is_replaced = spec.patroni is not None and spec.patroni.synchronous_mode
    if "*" in value and replica_count(ctx) == 1 and not (is_replaced or ctx.is_standby):
        problem = "would stop all commits, because the cluster has no replica"
        yield _unusable(name, value, problem, "remove it, and use spec.patroni.synchronous_mode")


def _encryption(written: Written) -> Iterator[Unusable]:
    name, value = written.get("ssl", ("", ""))
    if value.strip().lower() in _OFF:
        problem = "would lock pgherd out: it connects with TLS only, to create roles and databases"
        yield _unusable(name, value, problem, "remove it; clients may still connect without TLS if pg_hba allows it")


def _writer_record(written: Written) -> Iterator[Unusable]:
    if writer.PARAMETER in written:
        yield _unusable(*written[writer.PARAMETER], "is the operator's record of which cluster may write", "remove it")

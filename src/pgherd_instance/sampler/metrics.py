# ruff: noqa: S608 - only constants of this module are interpolated
"""Metrics of PostgreSQL, with the names and labels of postgres_exporter.

A scrape is answered from the last :class:`Snapshot`. So it causes no query, and scrapes cannot pile up behind a lock.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from msgspec import Struct

from pgherd_instance.sampler.settings import Setting
from pgherd_instance.sampler.statements import Counters, Statement

STALE = 30.0
"""Seconds after which a snapshot means that the server is down."""
SIZES = """
SELECT json_object_agg(datname, coalesce(pg_database_size(oid), 0)) FROM pg_database WHERE datallowconn
"""
WAL_FILES = """
SELECT json_build_object('segments', count(*), 'size_bytes', sum(size))
FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'
"""
_RESET = "jsonb_build_object('stats_reset', coalesce(extract(epoch FROM stats_reset), 0))"
_ALIASES = {
    "pg_replication_lag_seconds": ("pg_replication_lag", 1),
    "pg_replication_slots_active": ("pg_replication_slot_slot_is_active", 1),
    "pg_stat_database_active_time": ("pg_stat_database_active_time_seconds_total", 0.001),
}
"""Metric → its name in other versions of the exporter, and the factor between their units."""
_STATES = (
    "active",
    "idle",
    "idle in transaction",
    "idle in transaction (aborted)",
    "fastpath function call",
    "disabled",
)
_LOCK_MODES = (
    "accesssharelock", "rowsharelock", "rowexclusivelock", "shareupdateexclusivelock", "sharelock",
    "sharerowexclusivelock", "exclusivelock", "accessexclusivelock", "sireadlock",
)  # fmt: skip
_CHECKPOINTER = """(SELECT jsonb_build_object('checkpoints_timed', num_timed, 'checkpoints_req', num_requested,
    'checkpoint_write_time', write_time, 'checkpoint_sync_time', sync_time, 'buffers_checkpoint', buffers_written)
    FROM pg_stat_checkpointer)"""
_STREAM = "SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'"
_WAL = "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_receive_lsn() ELSE pg_current_wal_lsn() END"

Row = dict[str, Any]
Sample = tuple[str, Mapping[str, object], float]


def query(major: int) -> str:
    """Return the query for :class:`Statistics`. PostgreSQL 17 moved the checkpoints to a view of their own."""
    return f"""
    SELECT json_build_object(
        'version', version(), 'short_version', split_part(current_setting('server_version'), ' ', 1),
        'databases', (SELECT json_agg(to_jsonb(d) || {_RESET}) FROM pg_stat_database AS d WHERE datname IS NOT NULL),
        'limits', (SELECT json_agg(d) FROM (SELECT datname, datconnlimit AS connection_limit FROM pg_database) AS d),
        'conflicts', (SELECT json_agg(c) FROM pg_stat_database_conflicts AS c),
        'activity', (SELECT coalesce(json_agg(a), '[]') FROM (
            SELECT datname, state, count(*), coalesce(max(extract(epoch FROM now() - xact_start)), 0) AS max_tx_duration
            FROM pg_stat_activity WHERE datname IS NOT NULL AND state IS NOT NULL GROUP BY 1, 2) AS a),
        'locks', (SELECT coalesce(json_agg(l), '[]') FROM (
            SELECT datname, lower(mode) AS mode, count(*)
            FROM pg_locks JOIN pg_database AS d ON d.oid = database WHERE pid IS DISTINCT FROM pg_backend_pid()
            GROUP BY 1, 2) AS l),
        'bgwriter', (SELECT to_jsonb(b) || {_RESET} FROM pg_stat_bgwriter AS b)
            || {_CHECKPOINTER if major >= 17 else "'{}'"},
        'archiver', (SELECT json_build_object('archived_count', archived_count, 'failed_count', failed_count,
            'last_archive_age', extract(epoch FROM now() - last_archived_time)) FROM pg_stat_archiver),
        'replication', json_build_object('is_replica', pg_is_in_recovery(),
            'last_replay_seconds', greatest(0, extract(epoch FROM now() - pg_last_xact_replay_timestamp())),
            'lag_seconds',
            CASE WHEN NOT pg_is_in_recovery() THEN 0
            WHEN pg_last_wal_receive_lsn() <= pg_last_wal_replay_lsn() AND EXISTS ({_STREAM}) THEN 0
            WHEN pg_last_xact_replay_timestamp() IS NOT NULL
            THEN greatest(0, extract(epoch FROM now() - pg_last_xact_replay_timestamp())) END),
        'senders', (SELECT coalesce(json_agg(r), '[]') FROM (
            SELECT application_name, coalesce(host(client_addr), '') AS client_addr, state,
                max({_WAL} - replay_lsn) AS pg_wal_lsn_diff,
                {_WAL} - '0/0' AS pg_current_wal_lsn_bytes
            FROM pg_stat_replication GROUP BY 1, 2, 3) AS r),
        'slots', (SELECT coalesce(json_agg(s), '[]') FROM (
            SELECT slot_name, coalesce(database, '') AS database, active, {_WAL} - restart_lsn AS pg_wal_lsn_diff
            FROM pg_replication_slots) AS s))
    """


class Statistics(Struct):
    """Rows of PostgreSQL's statistics views."""

    version: str
    short_version: str
    databases: list[Row]
    limits: list[Row]
    conflicts: list[Row]
    activity: list[Row]
    locks: list[Row]
    bgwriter: Row
    archiver: Row
    replication: Row
    senders: list[Row]
    slots: list[Row]


@dataclass(frozen=True)
class Snapshot:
    """Everything that was read for the frame that ended at ``at``."""

    at: float
    started: float
    statistics: Statistics
    settings: Mapping[str, Setting]
    sizes: Mapping[str, int]
    wal_files: Row
    statements: Sequence[tuple[Statement, Counters]]
    waits: Mapping[str, float]
    cores: float
    """CPU cores that the sessions used during the frame."""
    memory: int
    """Private bytes of the sessions."""


def exposition(snapshot: Snapshot | None, archived_until: float | None = None) -> bytes:
    """Render Prometheus' text format. prometheus_client would add ``_total`` to the exporter's counter names."""
    is_up = snapshot is not None and time.time() - snapshot.at < STALE
    samples: list[Sample] = [("pg_up", {}, is_up), *(_samples(snapshot) if snapshot and is_up else ())]
    if archived_until is not None:
        samples.append(("pgherd_archive_lag_seconds", {}, round(max(0.0, time.time() - archived_until), 1)))
    samples += [
        (alias[0], labels, value * alias[1]) for name, labels, value in samples if (alias := _ALIASES.get(name))
    ]
    lines = []
    for name, labels, value in sorted(samples, key=lambda sample: sample[0]):
        pairs = ",".join(f'{label}="{_escaped(str(text))}"' for label, text in labels.items())
        lines.append(f"{name}{{{pairs}}} {float(value)!r}\n" if pairs else f"{name} {float(value)!r}\n")
    return "".join(lines).encode()


def _escaped(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")


def _samples(snapshot: Snapshot) -> Iterator[Sample]:
    read = snapshot.statistics
    short_version = read.short_version + ".0" * (read.short_version.count(".") == 1)
    yield "pg_static", {"version": read.version, "short_version": short_version}, 1
    yield "pg_postmaster_start_time_seconds", {}, snapshot.started
    yield from _columns("pg_stat_database", read.databases, "datid", "datname")
    yield from _columns("pg_stat_database_conflicts", read.conflicts, "datid", "datname")
    yield from _columns("pg_database", read.limits, "datname")
    yield from _columns("pg_wal", [snapshot.wal_files])
    names = [row["datname"] for row in read.databases]
    activity = _complete(read.activity, names, "state", _STATES, {"count": 0, "max_tx_duration": 0})
    yield from _columns("pg_stat_activity", activity, "datname", "state")
    yield from _columns("pg_locks", _complete(read.locks, names, "mode", _LOCK_MODES, {"count": 0}), "datname", "mode")
    for name, labels, value in _columns("pg_stat_bgwriter", [read.bgwriter]):
        # Newer versions of the exporter have the suffix, and dashboards exist for both.
        yield from ((name, labels, value), (f"{name}_total", labels, value))
    yield from _columns("pg_stat_archiver", [read.archiver])
    yield from _columns("pg_replication", [read.replication])
    yield from _columns("pg_stat_replication", read.senders, "application_name", "client_addr", "state")
    yield from _columns("pg_replication_slots", read.slots, "slot_name", "database")
    yield from (("pg_database_size_bytes", {"datname": name}, size) for name, size in snapshot.sizes.items())
    for name, setting in snapshot.settings.items():
        if figure := setting.in_base_unit():
            yield f"pg_settings_{name.replace('.', '_')}{figure[1]}", {}, figure[0]
    for statement, total in snapshot.statements:
        labels = {"user": statement.role, "datname": statement.database, "queryid": statement.query_id}
        yield "pg_stat_statements_calls_total", labels, total.calls
        yield "pg_stat_statements_seconds_total", labels, total.milliseconds / 1000
        yield "pg_stat_statements_rows_total", labels, total.rows
    yield from (("pgherd_sessions", {"wait": wait}, sessions) for wait, sessions in snapshot.waits.items())
    yield "pgherd_sessions_cpu_cores", {}, snapshot.cores
    yield "pgherd_sessions_memory_bytes", {}, snapshot.memory


def _columns(prefix: str, rows: Iterable[Row], *labels: str) -> Iterator[Sample]:
    """Yield a sample for each numeric column that is not a label."""
    for row in rows:
        named = {label: row[label] for label in labels}
        for column, value in row.items():
            if column not in labels and isinstance(value, int | float):
                yield f"{prefix}_{column}", named, value


def _complete(rows: Sequence[Row], databases: Iterable[str], label: str, values: Sequence[str], zero: Row) -> list[Row]:
    """Add a row of zeros for each missing combination, so that series do not come and go."""
    complete = {(name, value): {"datname": name, label: value, **zero} for name in databases for value in values}
    return list((complete | {(row["datname"], row[label]): row for row in rows}).values())

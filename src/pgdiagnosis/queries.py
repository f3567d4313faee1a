# ruff: noqa: S608 - only constants of this module are interpolated
"""The SQL that reads sessions from PostgreSQL 12 to 18. Each query returns one JSON value and locks no table.

The sampler runs these, and so does ``pgherd slow`` through psql if an image has no sampler.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence

from msgspec import Struct

from pgdiagnosis.charging import without_constants
from pgdiagnosis.frames import Connections, Horizon, Pool, Standby, State
from pgdiagnosis.sessions import Session

KEPT_GROUPS = 12
_POOLER = re.compile(r"pgherd pooler waiting=(\d{1,6}) ms=(\d{1,9}) (servers|sessions)=(\d{1,6})")
"""The application name by which a pooler reports its queue (:mod:`pgherd_pooler.queue`)."""

CLIENT = "coalesce(nullif(application_name, ''), usename, '')"
"""The name under which connections are counted: the application, or else the role."""

# to_jsonb finds query_id where it exists, so that one text serves all versions.
_SESSION = """pid, coalesce(extract(epoch FROM backend_start), 0)::bigint AS started, coalesce(datname, '') AS database,
    coalesce(usename, '') AS role, coalesce(nullif(application_name, ''), nullif(backend_type, 'client backend'), '')
    AS application, coalesce(state, '') AS state, concat_ws(':', wait_event_type, wait_event) AS event,
    coalesce((to_jsonb(a) ->> 'query_id')::bigint, 0) AS query_id, coalesce(query, '') AS query,
    coalesce(round(extract(epoch FROM now() - xact_start)::numeric, 1), 0) AS transaction_age,
    coalesce(round(extract(epoch FROM now() - state_change)::numeric, 3), 0) AS state_age"""

SESSIONS = f"""
WITH activity AS MATERIALIZED (SELECT * FROM pg_stat_activity WHERE pid <> pg_backend_pid()),
waiters AS MATERIALIZED (
    SELECT pid, pg_blocking_pids(pid) AS blocked_by
    FROM (SELECT pid FROM activity WHERE wait_event_type = 'Lock' ORDER BY state_change LIMIT 32) AS longest)
SELECT coalesce(json_agg(s ORDER BY state_age DESC), '[]') FROM (
    SELECT {_SESSION}, coalesce(blocked_by[1:8], '{{}}') AS blocked_by
    FROM activity AS a LEFT JOIN waiters USING (pid)
    WHERE state = 'active' AND backend_type IN ('client backend', 'parallel worker')
        OR pid IN (SELECT unnest(blocked_by) FROM waiters)) AS s
"""
"""Active sessions and their blockers. ``pg_blocking_pids`` locks the whole lock table, hence the limit."""

CLIENTS = f"""
WITH activity AS MATERIALIZED (
    SELECT * FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND backend_type = 'client backend'),
waiters AS MATERIALIZED (
    SELECT pid, pg_blocking_pids(pid) AS blocked_by
    FROM (SELECT pid FROM activity WHERE wait_event_type = 'Lock' ORDER BY state_change LIMIT 32) AS longest)
SELECT coalesce(json_agg(json_build_array(address, s) ORDER BY state = 'idle', transaction_age DESC, pid), '[]') FROM (
    SELECT {_SESSION}, coalesce(blocked_by[1:8], '{{}}') AS blocked_by, coalesce(host(client_addr), '') AS address
    FROM activity AS a LEFT JOIN waiters USING (pid)) AS s
"""
"""All client sessions, as pairs of an address and a session."""

SERVER = f"""
SELECT json_build_object(
    'primary', NOT pg_is_in_recovery(),
    'major', current_setting('server_version_num')::int / 10000,
    'started', extract(epoch FROM pg_postmaster_start_time()),
    'configured', extract(epoch FROM pg_conf_load_time()),
    'connection_limit', current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
        - coalesce(current_setting('reserved_connections', true)::int, 0),
    'work_mem', pg_size_bytes(current_setting('work_mem')),
    'writes', txid_snapshot_xmax(txid_current_snapshot()),
    'wal', coalesce(
        CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - '0/0', 0),
    'clients', (
        SELECT json_agg(json_build_array(pid, {CLIENT}, coalesce(state, '')))
        FROM pg_stat_activity WHERE backend_type = 'client backend'),
    'oldest', (
        SELECT to_json(s) FROM (
            SELECT {_SESSION} FROM pg_stat_activity AS a
            WHERE backend_type = 'client backend' AND pid <> pg_backend_pid() AND xact_start IS NOT NULL
                AND coalesce(backend_xmin, backend_xid) IS NOT NULL
            ORDER BY greatest(age(backend_xmin), age(backend_xid)) DESC, xact_start LIMIT 1) AS s),
    'horizon', (
        SELECT to_json(h) FROM (
            SELECT 'slot' AS kind, slot_name::text AS name, age(xmin), '' AS database, active
            FROM pg_replication_slots
            UNION ALL SELECT 'standby', application_name, age(backend_xmin), '', true FROM pg_stat_replication
            UNION ALL SELECT 'prepared', transaction::text, age(transaction), database::text, false
            FROM pg_prepared_xacts) AS h
        WHERE age < 2^31 - 1 AND age > (SELECT coalesce(max(greatest(age(backend_xmin), age(backend_xid))), 0)
            FROM pg_stat_activity WHERE backend_type = 'client backend')
        ORDER BY age DESC LIMIT 1),
    'standbys', (
        SELECT coalesce(json_agg(s), '[]') FROM (
            SELECT application_name AS name, coalesce(extract(epoch FROM write_lag), 0) AS write_lag,
                coalesce(extract(epoch FROM flush_lag), 0) AS flush_lag
            FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')) AS s))
"""


class Server(Struct):
    """The result of :data:`SERVER`. ``clients`` are (PID, application, state). ``writes`` and ``wal`` are counters."""

    primary: bool
    major: int
    started: float
    configured: float
    connection_limit: int
    work_mem: int
    writes: float
    wal: float
    clients: Sequence[tuple[int, str, str]]
    oldest: Session | None
    standbys: tuple[Standby, ...]
    horizon: Horizon | None

    def state(self, locks: tuple[Session, ...]) -> State:
        """Convert to the state of a frame."""
        return State(
            primary=self.primary,
            started=self.started,
            connection_limit=self.connection_limit,
            connections=self._connections(),
            oldest=without_constants(self.oldest) if self.oldest else None,
            standbys=self.standbys,
            pool=self._pool(),
            locks=locks,
            work_mem=self.work_mem,
            major=self.major,
            horizon=self.horizon,
        )

    def _connections(self) -> tuple[Connections, ...]:
        counts = Counter((application, state) for _, application, state in self.clients).most_common()
        groups = [Connections(application, state, count) for (application, state), count in counts[:KEPT_GROUPS]]
        others = sum(count for _, count in counts[KEPT_GROUPS:])
        return (*groups, *([Connections("other applications", "various", others)] if others else []))

    def _pool(self) -> Pool:
        queues = [found.groups() for _, name, _ in self.clients if (found := _POOLER.fullmatch(name))]
        if not queues:
            return Pool()
        waiting, milliseconds, kinds, servers = zip(*queues, strict=True)
        longest = max(map(int, milliseconds)) / 1000
        return Pool(sum(map(int, waiting)), longest, sum(map(int, servers)), "sessions" in kinds)


def client_session(pid: int) -> str:
    """Return the query for a list with one client session, which is empty if the PID belongs to none."""
    one = f"SELECT {_SESSION} FROM pg_stat_activity AS a WHERE pid = {pid:d} AND backend_type = 'client backend'"
    return f"SELECT coalesce(json_agg(s), '[]') FROM ({one}) AS s"


def holding(blockers: Sequence[int], snapshots: Sequence[int], since: float) -> str:
    """Return the query for the ``blockers`` that still block, and the ``snapshots`` from before ``since``."""
    blockers_array, snapshots_array = (
        f"'{{{','.join(f'{pid:d}' for pid in pids)}}}'" for pids in (blockers, snapshots)
    )
    return f"""
    SELECT coalesce(json_agg(pid), '[]') FROM pg_stat_activity
    WHERE pid = ANY({snapshots_array}) AND xact_start < to_timestamp({since:f})
        OR pid = ANY({blockers_array}) AND pid IN (SELECT unnest(pg_blocking_pids(pid)) FROM (
            SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock' ORDER BY state_change LIMIT 64) AS w)"""

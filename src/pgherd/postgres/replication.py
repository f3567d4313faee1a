"""Reads a primary's slots, disabled subscriptions and schedulers, and asks it why a slot cannot be created."""

from __future__ import annotations

import msgspec
import psycopg

from pgherd.facts.databases.catalogs import setting_values
from pgherd.facts.databases.replication import DisabledSubscription, Replication, Slot
from pgherd.postgres.connection import Connection, fetch, fetch_together
from pgjobs.remote_access import DISABLED, DisabledAccess, read_record
from pgjobs.slots import SHORT_LIVED

SCHEDULERS = ("pg_cron", "timescaledb", "pg_partman_bgw")
# Columns that older versions lack are read from the row's JSON.
_SLOTS = f"""
SELECT slot_name, coalesce(database, ''), coalesce(plugin, ''), coalesce(to_json(s) ->> 'wal_status' = 'lost', false),
       coalesce((to_json(s) ->> 'failover')::bool AND current_setting('sync_replication_slots', true) = 'on', false),
       coalesce(NOT active AND pg_current_wal_lsn() - restart_lsn >= pg_size_bytes('64MB'), false),
       coalesce((to_json(s) ->> 'failover')::bool, false)
  FROM pg_replication_slots s
 WHERE NOT temporary AND slot_name !~ '{SHORT_LIVED}'
"""  # noqa: S608
_DISABLED = """
SELECT d.datname, s.subname, s.subslotname IS NOT NULL
  FROM pg_subscription s JOIN pg_database d ON d.oid = s.subdbid WHERE NOT s.subenabled ORDER BY 1, 2
"""
# The pod sets pgherd's parameters (pgherd_instance.patroni.features.scheduled_jobs,
# pgherd_instance.replication.subscriptions, pgherd_instance.postgres.remote_access). pg_settings lists only parameters
# that a loaded library defines.
_SETTINGS = """
SELECT current_setting('shared_preload_libraries'), current_setting('pgherd.scheduled_jobs', true),
       current_setting('pgherd.disabled_subscriptions', true), current_setting('pgherd.disabled_remote_access', true),
       ARRAY (SELECT datname::text FROM pg_database),
       EXISTS (SELECT FROM pg_extension WHERE extname = 'pg_cron'),
       EXISTS (SELECT FROM pg_settings WHERE name = 'cron.launch_active_jobs')
"""
_LOGICAL = "SELECT pg_create_logical_replication_slot('pgherd_trial_' || pg_backend_pid(), %s, true)"
_PHYSICAL = "SELECT pg_create_physical_replication_slot('pgherd_trial_' || pg_backend_pid(), false, true)"
_FIXES = {
    "55000": "set spec.postgresql.parameters.wal_level to logical, which restarts each member",
    "53400": "raise spec.postgresql.parameters.max_replication_slots, which restarts each member",
    "58P01": "correct the plugin's name, or add it with spec.extensions",
}


class _Recorded(msgspec.Struct):
    database: str
    name: str
    slot: str | None = None


async def read_replication(conn: Connection) -> Replication:
    """Read everything but the refusals, and the remote access as recorded. Needs a superuser in ``postgres``."""
    slots, disabled, settings = await fetch_together(conn, ((_SLOTS, ()), (_DISABLED, ()), (_SETTINGS, ())))
    libraries, jobs, record, access, databases, has_cron, cron_can_pause = settings[0]
    try:
        recorded = {(one.database, one.name): one for one in msgspec.json.decode(record or "[]", type=list[_Recorded])}
    except msgspec.MsgspecError:
        recorded = {}
    preloaded = {name.rpartition("/")[2] for name in setting_values("shared_preload_libraries", libraries)}
    runs_jobs = jobs != "off" or ("pg_cron" in preloaded and not cron_can_pause)
    if has_cron and not runs_jobs:
        preloaded.add("pg_cron")  # an old version is turned off by not loading it
    return Replication(
        slots={name: Slot(*facts) for name, *facts in slots},
        subscriptions=tuple(
            DisabledSubscription(database, name, recorded[database, name].slot or "", has_slot)
            for database, name, has_slot in disabled
            if (database, name) in recorded
        ),
        remote_access={name: one for name, one in sorted(read_record(access).items()) if name in databases},
        schedulers=tuple(name for name in SCHEDULERS if name in preloaded),
        runs_jobs=runs_jobs,
    )


async def still_disabled(conn: Connection, recorded: DisabledAccess) -> DisabledAccess:
    """Return the part of the recorded access that is off in the connection's database."""
    return recorded.remaining(*(await fetch(conn, DISABLED))[0])


async def refusal(conn: Connection, plugin: str) -> str:
    """Try to create a temporary slot. Return the server's error with a fix, or '' if nothing prevents the slot.

    An empty ``plugin`` tries a physical slot. The slot is dropped when the connection is closed.
    """
    # After its checks, a logical slot waits for all open transactions.
    await conn.execute("SET lock_timeout = '50ms'")
    try:
        await conn.execute(_LOGICAL if plugin else _PHYSICAL, (plugin,) if plugin else None)
    except psycopg.errors.LockNotAvailable:
        return ""
    except psycopg.Error as error:
        if error.sqlstate is None:
            raise
        fix = _FIXES.get(error.sqlstate) or error.diag.message_hint
        return f"{error.diag.message_primary}{f'. To fix: {fix}' if fix else ''}"
    return ""

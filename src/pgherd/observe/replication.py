"""Reads the primary's slots, disabled subscriptions and remote access, and schedulers.

Nothing announces that a client has created a slot or enabled a subscription. So a cluster that can have logical slots,
or in which something is turned off, is read in every pass. Other clusters are read only with their catalogs.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import replace

from pgherd.api.conditions import ConditionType, Reason
from pgherd.desired.context import Context
from pgherd.desired.streams.slots import DesiredSlot, desired_slots
from pgherd.errors import DatabaseError, Unreachable
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.replication import DATABASES_SHOWN, NO_ACCESS, Replication
from pgherd.facts.members import MemberRole, PatroniCluster
from pgherd.facts.objects.postgresql import read_status
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.unknown import Unknown
from pgherd.postgres.connection import Address, connect
from pgherd.postgres.replication import read_replication, refusal, still_disabled
from pgjobs.remote_access import DisabledAccess

TIMEOUT = 5.0
"""Seconds. The reading only informs, so it must not delay the steps of a pass for long."""
TRIALS = 4
"""Maximum number of pairs of database and plugin that one pass tries."""


async def observe_replication(observed: Observed, context: Context, address: Address | None) -> Replication | Unknown:
    """Read the primary at ``address``. Returns ``NOT_ASKED`` if there is no reason to."""
    leader, desired = observed.leader, desired_slots(context.postgresql)
    follows = leader is not None and leader.member is not None and leader.member.role is MemberRole.STANDBY_LEADER
    if follows or context.is_standby or not (desired or _is_needed(observed, context)):
        return NOT_ASKED
    if context.config.debug.enable_database_access is False:
        return NO_ACCESS
    # A leader whose Patroni does not answer may be dead, and its failover must not wait for a login.
    if leader is None or not leader.is_healthy or leader.status is None or address is None:
        return Unknown("the primary is unreachable")
    try:
        async with asyncio.timeout(TIMEOUT):
            async with connect(address, writable=True) as connection:
                found = await read_replication(connection)
            missing = [slot for slot in desired if slot.name not in found.slots and slot.fault is None]
            access = await _remote_access(address, found.remote_access)
            return replace(found, refusals=await _refusals(address, missing), remote_access=access)
    except (DatabaseError, Unreachable, TimeoutError):
        return Unknown("the primary is unreachable")


def _is_needed(observed: Observed, context: Context) -> bool:
    conditions = (read_status(observed.resource).get("conditions") if observed.resource else None) or ()
    if any(one.get("type") == ConditionType.ISOLATED or one.get("reason") == Reason.SLOT_UNUSED for one in conditions):
        return True
    # A dump is restored into a running cluster, which has this field.
    if isinstance(observed.catalogs, Catalogs) or context.postgresql.spec.enable_scheduled_jobs is False:
        return True
    dynamic = observed.patroni.dynamic if isinstance(observed.patroni, PatroniCluster) else {}
    if isinstance(dynamic, Unknown):
        return False
    return str(((dynamic.get("postgresql") or {}).get("parameters") or {}).get("wal_level")).lower() == "logical"


async def _remote_access(address: Address, recorded: Mapping[str, DisabledAccess]) -> Mapping[str, DisabledAccess]:
    """Leave out what the user has turned on. Databases that refuse the login, or are not shown, stay as recorded."""
    found: dict[str, DisabledAccess] = {}
    for database, access in recorded.items():
        remaining = access
        if len(found) < DATABASES_SHOWN:
            with contextlib.suppress(DatabaseError):
                async with connect(replace(address, database=database)) as connection:
                    remaining = await still_disabled(connection, access)
        if remaining:
            found[database] = remaining
    return found


async def _refusals(address: Address, missing: Sequence[DesiredSlot]) -> Mapping[str, str]:
    kinds = list(dict.fromkeys((slot.database, slot.plugin) for slot in missing))[:TRIALS]
    answers = {kind: await _try(address, *kind) for kind in kinds}
    return {slot.name: answer for slot in missing if (answer := answers.get((slot.database, slot.plugin)))}


async def _try(address: Address, database: str, plugin: str) -> str:
    async with connect(address) as connection:
        cursor = await connection.execute("SELECT datallowconn FROM pg_database WHERE datname = %s", (database,))
        allowed = await cursor.fetchone()
    if database and allowed != (True,):
        state = "accepts no connections" if allowed else "does not exist. To fix: add it to spec.databases"
        return f"database {database} {state}"
    async with connect(replace(address, database=database or address.database)) as connection:
        return await refusal(connection, plugin)

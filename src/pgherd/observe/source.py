"""Asks the source of a standby cluster, and the cluster's own members, what they have and who may write.

Invariant: a source counts as silent only if nothing shows that it is alive. A refused login is a sign of life, and a
refused TCP connection is none.

All servers are asked over replication connections, because SQL does not know the timeline of a standby.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import LiteralString, NamedTuple

import psycopg

from pgherd.desired.patroni.standby_section import SECTION
from pgherd.errors import DatabaseError, PgherdError, Unreachable
from pgherd.facts.observed import Observed
from pgherd.facts.reports.replication_reports import replication_report
from pgherd.facts.source import Alive, Server, Source, SourceServer
from pgherd.facts.unknown import Unknown
from pgherd.postgres.connection import Address, Connection, NotAccepting, connect, fetch
from pgjobs import writer
from pgjobs.replication import Cause, Mode
from pgjobs.writer import Position

ANSWER_WITHIN = 5
"""Seconds for a connection. A source that is lost must not hold up the pass for long."""
# A server asks for a stream, and so has a received position, only once it has reached the end of its own WAL.
OWN_STATE = """
SELECT NOT pg_is_in_recovery(),
       CASE WHEN pg_last_wal_receive_lsn() <= pg_last_wal_replay_lsn() OR (pg_last_wal_receive_lsn() IS NOT NULL
                AND EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup'
                            AND wait_event ~ '^Recovery(WalStream|WalAll|RetrieveRetryInterval)'))
            THEN (pg_last_wal_replay_lsn() - '0/0')::bigint END,
       coalesce(current_setting('pgherd.writer', true), '') <> '',
       ARRAY(SELECT application_name FROM pg_stat_replication WHERE state = 'streaming')
"""
SOURCE_STATE = "SELECT NOT pg_is_in_recovery(), EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')"
_REFUSALS = (Cause.PASSWORD, Cause.NOT_ALLOWED, Cause.OTHER_DATA, Cause.DIVERGED, Cause.WAL_MISSING, Cause.SLOT)


class _Answer(NamedTuple):
    """A source's answer. Only a superuser learns the ``name`` of its stream, and that it has none."""

    server: SourceServer
    name: str
    may_receive: bool


async def observe_pair(
    observed: Observed, superuser: Address, logins: Sequence[Address], *, with_replicas: bool
) -> tuple[Source, dict[str, Server]]:
    """Return the source, and the members that answer. ``logins`` is empty if the source is only an archive."""
    # The source comes first, so that a follower is never ahead of the leader.
    answer = await _ask_source(logins)
    members = [one for one in observed.instances if one.running and (one.is_leader or with_replicas)]
    own = replace(superuser, sslmode="prefer", replication="database")
    answers = await asyncio.gather(*(_ask_member(replace(own, host=one.address)) for one in members))
    found = {one.name: answer for one, answer in zip(members, answers, strict=True) if answer is not None}
    servers = {name: server for name, (server, _) in found.items()}
    if not isinstance(answer, _Answer):
        return _without_answer(observed, answer), servers
    leader = found.get(observed.leader.name) if observed.leader is not None else None
    return replace(answer.server, follows=leader is not None and _follows(observed, answer, *leader)), servers


def _follows(observed: Observed, source: _Answer, leader: Server, followers: Sequence[str]) -> bool:
    """True if the source streams from the leader. Both sites may use the same names, so replicas do not count."""
    replicas = (one.name for one in observed.instances if not one.is_leader and (not one.status or one.status.streams))
    strangers = Counter(followers) - Counter(replicas)
    is_named = source.name in strangers if source.name else bool(strangers)
    is_replica = source.may_receive and not source.server.accepts_writes
    return is_replica and is_named and leader.position.reaches(source.server.position.end._replace(lsn=0))


def _without_answer(observed: Observed, error: PgherdError | None) -> Unknown:
    """Look for other signs of life. The leader may reach a source that the operator cannot."""
    leader, reason = observed.leader, str(error or "spec.standby names no host")
    if isinstance(error, DatabaseError | NotAccepting):
        return Alive(reason)
    silence = observed.source_cluster.without_answer(reason)
    if isinstance(silence, Alive):
        return silence
    if leader is None or leader.status is None:
        return Unknown("the leader does not say whether WAL still arrives")
    if leader.status.streams:
        return Alive(f"it still sends WAL, but {reason}")
    report = replication_report(leader.member)
    if report and report.mode == Mode.STREAM and report.fault and report.fault.cause in _REFUSALS:
        return Alive(f"it answers {leader.name}, but {reason}")
    if report is None or not (observed.dynamic.get(SECTION) or {}).get("restore_command"):
        return silence
    return replace(silence, may_archive=report.source_may_archive or report.mode == Mode.CHECKING)


async def _ask_source(logins: Sequence[Address]) -> _Answer | PgherdError | None:
    """Return the answer to the first login that is accepted, or else the first error."""
    refusal: PgherdError | None = None
    for login in logins:
        try:
            async with connect(login, timeout=ANSWER_WITHIN) as connection:
                return await _read_source(connection, has_sql=login.replication != "true")
        except DatabaseError as error:
            refusal = refusal or error
        except Unreachable as error:
            return refusal or error
    return refusal


async def _read_source(connection: Connection, *, has_sql: bool) -> _Answer:
    """Read the record first. A source that is promoted meanwhile then still counts as a writer."""
    try:
        record = writer.parse(await _show(connection, "SHOW pgherd.writer"))
    except psycopg.errors.UndefinedObject:
        record = None
    if has_sql:
        ((accepts_writes, may_receive),) = await fetch(connection, SOURCE_STATE)
    else:
        accepts_writes, may_receive = await _show(connection, "SHOW in_hot_standby") != "on", True
    conninfo = await _show(connection, "SHOW primary_conninfo") if has_sql and not accepts_writes else ""
    name = str(psycopg.conninfo.conninfo_to_dict(conninfo).get("application_name") or "")
    slot = "" if accepts_writes else await _show(connection, "SHOW primary_slot_name")
    return _Answer(SourceServer(await _position(connection), accepts_writes, record, slot=slot), name, may_receive)


async def _ask_member(address: Address) -> tuple[Server, Sequence[str]] | None:
    """Return the server, and the names of those that stream from it."""
    try:
        async with connect(address, timeout=ANSWER_WITHIN) as connection:
            ((accepts_writes, replayed, shows_record, followers),) = await fetch(connection, OWN_STATE)
            return Server(await _position(connection), accepts_writes, replayed, shows_record), followers
    except (DatabaseError, Unreachable):
        return None


async def _show(connection: Connection, command: LiteralString) -> str:
    ((value,),) = await fetch(connection, command)
    return str(value)


async def _position(connection: Connection) -> Position:
    ((identifier, timeline, lsn, _),) = await fetch(connection, "IDENTIFY_SYSTEM")
    history = b""
    if timeline > 1:
        # Before PostgreSQL 14, the text is labeled as bytea.
        result = (await connection.execute(b"TIMELINE_HISTORY %d" % timeline)).pgresult
        history = bytes(result.get_value(0, 1) or b"") if result is not None else b""
    return writer.position_of(identifier, timeline, lsn, history.decode(errors="replace"))

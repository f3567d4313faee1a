"""Asks the members why they are slow, and adds the changes that the operator has on record.

The members are reached by ``pods/exec``, with the user's own rights. All are asked, so the time before a failover is
known too.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

import msgspec
from msgspec.structs import replace

from pgdiagnosis import planning, queries
from pgdiagnosis.causes import CLUSTER, Cause, Change, Fix, Kind
from pgdiagnosis.charging import charge, statement_key
from pgdiagnosis.diagnosis import diagnose
from pgdiagnosis.frames import Frame
from pgdiagnosis.incidents import Incident
from pgdiagnosis.plans import Plan, Table, outline
from pgdiagnosis.report import LEAD_TIME, Report, StatementRow, report
from pgdiagnosis.rules import memory
from pgdiagnosis.rules.comparison import Comparison
from pgdiagnosis.rules.suspects import suspects
from pgdiagnosis.sessions import Session as DatabaseSession
from pgherd.client.queries import json_script, json_values
from pgherd.client.session import LightSession
from pgherd.client.views.fixes import Circumstances, applicable, still_holding
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.client.views.sessions import LongStatement, MemberSessions, long_statements, sessions_of
from pgherd.client.views.stopped import no_server
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.key import Key
from pgherd.facts.memory_kills import REPORTED_FOR, memory_kills
from pgherd.facts.objects.pods import Pod
from pgherd.history import sentences
from pgherd.history.ledger import Entry, Origin
from pgherd.kube.jobs import submit
from pgherd.kube.resources import PODS
from pgherd.observe.history import read_history
from pgjobs import READ_SAMPLES, Request
from pgjobs.log_records import PROGRAMS
from pgjobs.queries import SamplesArguments

PERIOD = 1800
TIMEOUT = 15.0
KILLED = "the container ran out of memory and was killed"

SAMPLES = 5
"""One is taken each second."""
EXAMINED = 2
"""Number of the busiest statements whose plans are read."""
WATCHED = (
    f"This member has no samples, so it was watched for {SAMPLES} seconds. "
    "Causes that need the past or CPU times cannot be found."
)


@dataclass(frozen=True)
class Question:
    """The time to explain (None for now), the seconds to show, and the member. Empty selects the most relevant one."""

    at: datetime | None = None
    seconds: int = PERIOD
    member: str = ""


@dataclass(frozen=True)
class Performance:
    """The report of ``member``. ``others`` are the remaining members. ``note`` says what could not be seen."""

    member: str
    report: Report
    others: Sequence[str] = ()
    note: str = ""
    long_statements: Sequence[LongStatement] = ()
    """The statements that run now on any member that was asked. A past time has none."""
    ended: Collection[int] = ()
    """The PIDs in the report's locks whose sessions have ended since that sample."""

    @property
    def other_changes(self) -> list[Change]:
        """Changes shortly before the problem that no cause names."""
        began = self.report.incident.began if self.report.incident else self.report.at
        named = {cause.change for cause in self.report.causes}
        recent = (change for change in self.report.changes if began - LEAD_TIME <= change.at <= self.report.at)
        return [change for change in recent if change not in named and self.report.causes]


async def read_performance(session: LightSession, name: str, question: Question) -> Performance:
    """Return the report, with fixes that name this cluster. Raises PgherdError if no member can answer."""
    manifest = await find(session, name)
    members = await read_members(session, name, ask_patroni=False)
    if not members.rows:
        raise no_server(manifest, members, "has no pods")
    names = [members.find(question.member).name] if question.member else [row.name for row in members.rows]
    at = round(max(0, question.at.timestamp())) if question.at else None
    reports, clients = await asyncio.gather(
        _reports(session, names, SamplesArguments(seconds=question.seconds, at=at)),
        sessions_of(session, members, () if question.at else names),
    )
    leader = members.leader.name if members.leader and members.leader.name in names else names[0]
    note = ""
    if question.at is None and not reports.get(leader, Report()).at:
        reports[leader], note = await _watch(session, leader, members.superuser), WATCHED
    member = max(reports, key=lambda member: _relevance(reports[member]), default=leader)
    entries = await read_history(session.kube, Key(session.namespace, name))
    asked = question.at.timestamp() if question.at else time.time()
    answer = _with_history(with_kills(reports.get(member, Report()), members.pods, asked), entries)
    replica = "" if members.leader and member == members.leader.name else member
    # A past session's PID may have been reused.
    blocking = [] if question.at else await still_holding(session, member, members.superuser, answer)
    nodes = {row.node for row in members.rows if row.ready}
    cluster = Circumstances(manifest["spec"], len(nodes), blocking)
    answer.causes = tuple(_addressed(applicable(cause, cluster), name, replica) for cause in answer.causes)
    others = [row.name for row in members.rows if row.name != member]
    return Performance(member, answer, others, note, long_statements(name, clients), _ended(answer, member, clients))


def _ended(answer: Report, member: str, clients: Sequence[MemberSessions]) -> set[int]:
    present = next((one.sessions for one in clients if one.member == member), None)
    if present is None:
        return set()
    # The list leaves out the sessions of pgherd and the server's own processes.
    sampled = (one.pid for one in answer.state.locks if one.role and not PROGRAMS.fullmatch(one.application))
    return set(sampled) - {one.pid for one in present}


async def read_incidents(session: LightSession, name: str) -> list[Incident]:
    """Return the incidents of all members, oldest first. There are none for a user who may not use ``pods/exec``."""
    try:
        members = await read_members(session, name, ask_patroni=False)
        reports = await _reports(session, [row.name for row in members.rows], SamplesArguments())
    except Forbidden as refusal:
        session.unread.add("incidents of slowness", refusal)
        return []
    incidents = [replace(one, member=member) for member, answer in reports.items() for one in answer.incidents]
    for member, killed in memory_kills(members.pods).items():
        incidents.append(Incident(killed.timestamp(), killed.timestamp(), Kind.OUT_OF_MEMORY, KILLED, 0, member=member))
    return sorted(incidents, key=lambda incident: incident.began)


async def current_statements(session: LightSession, pods: Sequence[str]) -> list[StatementRow]:
    """Return the heaviest statements of these members, with their plans."""
    reports = await _reports(session, pods, SamplesArguments(seconds=60))
    return [row for answer in reports.values() for row in answer.statements]


def named(fix: Fix, name: str) -> Fix:
    """Put the cluster's name into a fix that is a command."""
    return fix if fix.database else replace(fix, code=fix.code.replace(CLUSTER, name, 1))


async def _reports(session: LightSession, pods: Sequence[str], arguments: SamplesArguments) -> dict[str, Report]:
    """Return the reports of the members that have a sampler and answer. Raises Forbidden."""

    async def ask(pod: str) -> Report | None:
        request = Request.of(READ_SAMPLES, arguments)
        try:
            result = await submit(session.kube, PODS.at(session.namespace, pod), request, timeout=TIMEOUT, reads=True)
            return msgspec.convert(result, Report, str_keys=True)
        except Forbidden:
            raise
        except (PgherdError, msgspec.DecodeError):
            return None

    answers: Mapping[str, Report | None] = dict(zip(pods, await asyncio.gather(*map(ask, pods)), strict=True))
    return {pod: answer for pod, answer in answers.items() if answer is not None}


def _relevance(answer: Report) -> tuple[bool, ...]:
    return bool(answer.at), bool(answer.incident), answer.state.primary and bool(answer.series)


def with_kills(answer: Report, pods: Iterable[Pod], at: float) -> Report:
    """Put containers first that were killed shortly before ``at``. Their samplers died with them."""
    causes, changes = list(answer.causes), list(answer.changes)
    for member, killed in memory_kills(pods).items():
        sentence = f"Kubernetes reports {member} as OOMKilled. All its sessions were disconnected."
        change = Change(killed.timestamp(), memory.LABEL, f"{member} ran out of memory")
        if 0 <= at - change.at < REPORTED_FOR.total_seconds():
            use = memory.use_before(answer.crowding, change.at)
            causes.insert(0, replace(memory.explained(change.what, sentence, answer.state, use), change=change))
            changes.append(change)
    return replace(answer, at=answer.at or (at if causes else 0), causes=tuple(causes), changes=tuple(changes))


def _with_history(answer: Report, entries: Sequence[Entry]) -> Report:
    """Add the operator's changes. They know their author, so they are preferred to what the pod has noticed."""
    began = (answer.incident.began if answer.incident else answer.at) - LEAD_TIME
    start = min(began, answer.series[0].end) if answer.series else began
    end = answer.series[-1].end if answer.series else answer.at
    changes = [change for change in _changes(entries) if start <= change.at <= end]
    before = [change for change in changes if began <= change.at <= answer.at]
    causes = tuple(replace(cause, change=cause.related(before) or cause.change) for cause in answer.causes)
    return replace(answer, causes=causes, changes=tuple(sorted([*answer.changes, *changes], key=lambda one: one.at)))


def _changes(entries: Sequence[Entry]) -> Iterator[Change]:
    for entry in entries:
        if entry.causes and not entry.created:
            cause = entry.causes[0]
            what = sentences.reason(entry) if cause.origin is Origin.FAILOVER else sentences.title(entry)
            yield Change(entry.began.timestamp(), cause.origin.value, what, cause.by)


def _addressed(cause: Cause, name: str, replica: str) -> Cause:
    """Name the cluster in each command. A PID is valid only on its member."""
    fixes = (
        replace(fix, code=f"{fix.code} --member {replica}") if fix.signals and replica else fix for fix in cause.fixes
    )
    return replace(cause, fixes=tuple(named(fix, name) for fix in fixes))


async def _watch(session: LightSession, pod: str, superuser: str) -> Report:
    """Return the report of the next seconds. Raises PgherdError if the server does not answer.

    This diagnoses a member that has no sampler, such as one with the Spilo image, through psql.
    """
    script = [queries.SERVER, *["SELECT pg_sleep(1)", queries.SESSIONS] * SAMPLES, queries.SERVER]
    first, *values, last = await json_values(session, pod, superuser, script, "postgres")
    before, after = (msgspec.json.decode(value, type=queries.Server) for value in (first, last))
    frame, running = Frame(time.time(), SAMPLES), dict[str, DatabaseSession]()
    for value in values:
        sample = msgspec.json.decode(value, type=list[DatabaseSession])
        charge(frame, sample)
        running |= {statement_key(one.database, one.query_id, one.query): one for one in sample if one.role}
    frame.state = after.state(frame.state.locks)
    frame.counters["writes"] = after.writes - before.writes
    busiest = suspects(Comparison(frame, Frame(0)))
    for suspect in busiest[:EXAMINED] if frame.state.has_spare_connections else ():
        if suspect.key in running:
            suspect.work.plan = await _examine(session, pod, superuser, running[suspect.key])
    frame.causes = diagnose(frame, None)
    return report([frame], None, [], frame.end)


async def _examine(session: LightSession, pod: str, superuser: str, running: DatabaseSession) -> Plan | None:
    """Return the plan, or None. Errors are dropped, because the server's messages contain constants."""
    if not (script := planning.psql_script(running.query)):
        return None
    try:
        (login,) = await json_values(
            session, pod, superuser, [planning.login(running.role, running.database)], "postgres"
        )
        for is_superuser in msgspec.json.decode(login, type=list[bool]):
            script = f"{planning.TRUSTED_PATH};\n" * is_superuser + script
            options = planning.options(superuser=is_superuser)
            *_, explained = await json_script(session, pod, (running.role, running.database), script, options)
            plan = outline(msgspec.json.decode(explained)[0], time.time())
            (tables,) = await json_values(session, pod, superuser, [planning.tables(plan)], running.database)
            return msgspec.structs.replace(plan, tables=msgspec.json.decode(tables, type=tuple[Table, ...]))
    except PgherdError:
        pass
    return None

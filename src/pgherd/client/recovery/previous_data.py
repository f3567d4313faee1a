"""The data that an upgrade, a restore or a rollback has set aside, and what returning to it would lose.

Invariant: the outlook that a user has read becomes the preconditions of the operation.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import msgspec

from pgherd.api.operation import Phase
from pgherd.client.operations import requests
from pgherd.client.queries import rows
from pgherd.client.session import ReadingSession, Session
from pgherd.client.views.members import Members
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.objects.pods import Pod
from pgherd.facts.records.previous_copies import CopyRecord, Rows, stored_copies
from pgherd.facts.reports.upgrades import PreviousData, read_previous_data
from pgherd.kube.jobs import submit
from pgherd.kube.reader import Selection
from pgherd.kube.resources import CLAIMS, PODS
from pgjobs import PREVIEW_ROLLBACK, Request
from pgjobs.cutover import RollbackPreview, changes_id

LOSSLESS = {"lossless": "true"}
PREVIEWED_WITHIN = 600.0
"""Seconds in which the primary compares the schemas."""
REFRESHES = "The switch repeats the refreshes of materialized views, which then show the current rows."
DATABASES = "SELECT to_json(datname) FROM pg_database WHERE datallowconn AND datname <> 'template1' ORDER BY datname"
WRITTEN = """
SELECT current_database() || '.' || schemaname || '.' || relname || ': ' || n_tup_ins || ' rows inserted, '
       || n_tup_upd || ' updated, ' || n_tup_del || ' deleted'
FROM pg_stat_user_tables WHERE n_tup_ins + n_tup_upd + n_tup_del > 0 ORDER BY n_tup_ins + n_tup_upd + n_tup_del DESC
LIMIT 20
"""
"""Each server counts only its own writes, and a crash resets the counters."""
NOT_RETURNING = """
SELECT 'the subscription ' || subname || ' of database ' || current_database() || ' continues, but its publisher does '
       || 'not repeat the changes since the switch. To get them, empty its tables and create it again'
FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database() AND subname !~ '^pgherd_'
UNION ALL
SELECT 'the logical replication slot ' || slot_name || ' is lost, or returns to its position at the switch. '
       || 'Resynchronize its consumer'
FROM pg_replication_slots WHERE database = current_database() AND NOT temporary AND slot_name !~ '^pgherd_'
UNION ALL
SELECT 'the unlogged tables of database ' || current_database() || ' are empty'
FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r' HAVING count(*) > 0
"""
"""What a rollback with a loss does not return as it was at the switch."""
COUNTED_SINCE = "SELECT to_char(stats_reset AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS') FROM pg_stat_bgwriter"


class Paragraph(NamedTuple):
    """A sentence, and the list that it introduces. The ``items`` contain users' text."""

    text: str
    items: Sequence[str] = ()


@dataclass(frozen=True)
class RollbackOutlook:
    """Effects of a rollback. ``consequence`` is empty unless no row is lost. ``problem`` says what was not read."""

    paragraphs: Sequence[Paragraph]
    preconditions: Mapping[str, str]
    consequence: str = ""
    problem: str = ""


def reported_by(pods: Iterable[Pod]) -> list[PreviousData]:
    """Return the previous data that these pods report."""
    return [report for pod in pods if (report := read_previous_data(pod.metadata.annotations))]


def kept_identifiers(members: Members) -> str:
    """Return the system identifiers of the previous data, as the argument of ``Confirm``."""
    return ",".join(sorted({report.identifier for report in reported_by(members.pods)} - {""}))


async def undecided_copies(session: ReadingSession, members: Members) -> list[CopyRecord]:
    """Return each copy that waits for a rollback or a confirmation. The claims know it while no pod runs."""
    reports = (one for one in reported_by(members.pods) if not one.awaits)
    copies = {
        one.identifier: CopyRecord(identifier=one.identifier, version=one.version, rows=Rows.UNIQUE) for one in reports
    }
    try:
        selection = Selection.with_labels(session.namespace, members.labels)
        claims = await session.kube.list(CLAIMS, selection) if members.labels else []
    except Forbidden as refusal:
        session.unread.add("previous data of members that do not run", refusal)
        claims = []
    records = (one for claim in claims for one in stored_copies(claim) if one.rows in (Rows.UNIQUE, Rows.CARRIED))
    return list((copies | {one.identifier: one for one in records}).values())


async def is_from_rollback(session: ReadingSession, name: str) -> bool:
    """True if the operations show that a rollback has set the previous data aside, which then has the later writes."""
    done = (one for one in await requests.of_cluster(session, name) if one.status.phase == Phase.SUCCEEDED)
    switches = (one for one in done if one.kind.replaces_data and one.spec.arguments.get("check") != "true")
    return next((one.spec.action == "Revert" for one in switches if one.status.steps), False)


async def rollback_outlook(session: Session, name: str, members: Members) -> RollbackOutlook:
    """Ask the primary what a rollback would lose. Raises PgherdError if its statistics cannot be read."""
    leader = members.leader
    keepers = (pod for pod in members.pods if leader is None or pod.metadata.name == leader.name)
    previous = next(iter(reported_by(keepers)), None)
    promised = {"identifier": previous.identifier} if previous is not None and not previous.spare else {}
    told = []
    if previous is not None and previous.version:
        told.append(Paragraph(f"The previous data of {name} has PostgreSQL {previous.version}."))
    if reported_by(members.pods) and await is_from_rollback(session, name):
        told.append(Paragraph("The last rollback set the previous data aside, so this one undoes that rollback."))
    if not reported_by(members.pods):
        told.append(Paragraph(f"No running member of {name} reports previous data."))
        told.append(Paragraph("If one that is away has it, the rollback loses all writes since the switch."))
    elif leader is None or not leader.healthy:
        told += _unknown_loss(name, previous)
    elif previous is None or not previous.follow:
        told += await _loss(session, leader.name, members.superuser, previous)
    else:
        return await _lossless(session, leader.name, told, promised | LOSSLESS)
    return RollbackOutlook(told, promised)


async def _lossless(
    session: Session, leader: str, told: Sequence[Paragraph], promised: Mapping[str, str]
) -> RollbackOutlook:
    """Add what a rollback does not keep apart from rows, and the argument that accepts it."""
    consequence = "No rows are lost; writes pause for a few seconds."
    request, pod = Request(kind=PREVIEW_ROLLBACK), PODS.at(session.namespace, leader)
    try:
        answer = await submit(session.kube, pod, request, timeout=PREVIEWED_WITHIN, reads=True)
    except PgherdError as error:
        doubt = Paragraph(f"The rollback fails if the schema has changed. {REFRESHES}")
        return RollbackOutlook([*told, doubt], promised, consequence, f"cannot compare the schemas: {error}")
    preview = msgspec.convert(answer, RollbackPreview)
    undone = changes_id(preview.changes) if preview.changes else ""
    differences = (
        Paragraph(f"The rollback undoes these changes of the schema (id {undone}):", preview.changes),
        Paragraph("It cannot keep these changes of roles and databases:", preview.refused),
        Paragraph("It refreshes these materialized views, which then show the current rows:", preview.refreshed),
    )
    told = [*told, *(one for one in differences if one.items)]
    if not undone:
        return RollbackOutlook(told, promised, consequence)
    told.append(Paragraph("A migration tool keeps its rows, so it still lists undone migrations as applied."))
    return RollbackOutlook(told, {**promised, "undo": undone}, f"The changes of the schema are undone. {consequence}")


def _unknown_loss(name: str, previous: PreviousData | None) -> Iterator[Paragraph]:
    if previous is not None and previous.state and not previous.follow:
        yield Paragraph(f"The previous version has every row up to this event: {previous.state}.")
    yield Paragraph(f"{name} has no running primary, so later writes cannot be listed. The rollback loses all of them.")


async def _loss(session: Session, leader: str, superuser: str, previous: PreviousData | None) -> list[Paragraph]:
    """Describe the writes that a rollback loses, according to the primary's statistics."""
    written, others, told = [], [], []
    for database in await rows(session, leader, superuser, DATABASES):
        written += await rows(session, leader, superuser, WRITTEN, json.loads(database))
        others += await rows(session, leader, superuser, NOT_RETURNING, json.loads(database))
    (since,) = await rows(session, leader, superuser, COUNTED_SINCE)
    lost = "all writes since the switch"
    if previous is not None and previous.state:
        told.append(Paragraph(f"The previous version has every row up to this event: {previous.state}."))
        lost = "all writes after that event"
    if others:
        told.append(Paragraph("After the rollback:", others))
    return [
        *told,
        Paragraph(
            f"The rollback loses {lost}. {leader} counted these, in each database's top 20:", written or ["none"]
        ),
        Paragraph(f"Counting began at {since} UTC, so the counts can include earlier writes, which stay."),
        Paragraph("Later writes that were not counted, such as those on another primary, are lost too."),
        Paragraph("So are TRUNCATE, refreshes of views, and all changes of definitions, which are not counted."),
    ]

"""``pgherd status NAME``: one cluster on one screen.

A healthy cluster is shortened to fit. Only what is known to be routine is left out. A condition with any other reason
stays, also one of a newer operator.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.cli.selection import ClusterSelection, show_each
from pgherd.client.objects import Object, age
from pgherd.client.results.status import ClusterStatus, EventRow
from pgherd.client.session import ReadingSession
from pgherd.client.views.members import readable
from pgherd.client.views.overview import fullest, overview
from pgherd.client.views.templates import HEADER, cells, tenant_note
from pgherd.conditions.names import ConditionType, Reason
from pgherd.conditions.problems import Condition, is_problem, meaning_of, topic_of
from pgherd.conditions.table import CONDITIONS, Severity, Topic
from pgjobs.values import format_time

LONGEST_EVENT = 120
"""Characters of a normal event without ``-o wide``. Warnings are never cut."""
TENANTS_SHOWN = 10

ROUTINE_DETAILS = ("team", "members", "Patroni")
AT_REST = {"Ready": "True", "Progressing": "False", "Degraded": "False"}
GOOD_NEWS = (Reason.PRIMARY_UP, Reason.RESTORABLE, Reason.OTHER_ZONE)
"""Other notable reasons of a good condition are warnings or reservations, so their topic is not called ok."""
_NEWEST_BACKUP = re.compile(r"; the newest base backup is from \S+$")


async def show(invocation: Invocation, selection: ClusterSelection, form: Format) -> None:
    """Print the status of each cluster."""
    async with invocation.reading() as session:
        await show_each(session, selection, form, _read, partial(_print, form=form))


async def _read(session: ReadingSession, name: str) -> ClusterStatus:
    return (await overview(session, name)).status


def _print(whole: ClusterStatus, form: Format) -> None:
    is_healthy = is_at_rest(whole) and all(row.healthy for row in whole.members)
    is_short = is_healthy and not whole.unprocessed and form is not Format.WIDE
    status = shortened(whole) if is_short else whole
    details = {name: text for name, text in _details(whole).items() if not (is_short and name in ROUTINE_DETAILS)}
    output.heading(f"postgresql {status.namespace}/{status.name}", details)
    has_topics = output.is_terminal() and form is not Format.WIDE and status.conditions
    events = status.events
    if has_topics:
        topics = by_topic(whole.conditions, has_replicas=len(whole.members) != 1)
        _section("conditions", ["TOPIC", "STATE", "MESSAGE"], [list(row) for row in topics])
        events = without_repeats(events, topics)
    else:
        _conditions(status.conditions)
    if status.unprocessed:
        output.note(status.unprocessed, style="yellow")
    _members(status, form)
    if operations := [[one.age, one.title, one.progress, one.message] for one in status.operations]:
        _section("operations", ["AGE", "OPERATION", "PHASE", "MESSAGE"], operations)
    if status.tuning and form is Format.WIDE:
        tuning = [[one["name"], one["value"], one["reason"]] for one in status.tuning]
        _section("tuning", ["TUNED PARAMETER", "VALUE", "REASON"], tuning)
    _addresses(status)
    if status.templates:
        _section("templates", list(HEADER), [list(cells(one)) for one in status.templates])
    _tenants(status.tenants, form)
    if events or not is_short:
        _events(events, form)
    if is_short:
        output.say()
        more = "-o wide shows each condition" if has_topics else "The other conditions are good. -o wide shows them"
        output.say(f"{more}, and the events.")


def _details(status: ClusterStatus) -> dict[str, str]:
    """Put the use of the disks on the line of the volume, so that the status fits one screen."""
    disks = {
        "disk": fullest({row.name: row.disk for row in status.members}),
        "WAL disk": fullest({row.name: row.wal_disk for row in status.members}),
    }
    return {
        "status": "asleep" if status.is_stopped else status.state or "not yet seen by an operator",
        "now": status.notice,
        "data": status.standby_data,
        "team": status.team,
        "members": f"{len(status.members)} of {status.desired_members} desired",
        "PostgreSQL": status.version.describe(),
        "Patroni": ", ".join(sorted({row.patroni for row in status.members if row.patroni})),
        "volume": "; ".join([status.volume_size, *(f"{name}: {use}" for name, use in disks.items() if use)]),
        "temporary": status.temporary_clone.describe() if status.temporary_clone else "",
        "age": age(status.created_at),
        "held back": status.held_back,
        "switchover": f"scheduled for {format_time(status.switchover_at)}" if status.switchover_at else "",
    }


def _addresses(status: ClusterStatus) -> None:
    if poolers := [[one.name, one.pods, one.address, one.note] for one in status.poolers]:
        _section("poolers", ["POOLER", "PODS READY", "ADDRESS", "NOTE"], poolers)
    services = [
        [one.name, one.type, ", ".join(one.addresses) or "None", ", ".join(map(str, one.ports))]
        for one in status.services
    ]
    _section("services", ["SERVICE", "TYPE", "ADDRESS", "PORTS"], services)


def _tenants(tenants: Sequence[Object], form: Format) -> None:
    """List those with a note first, because a long list is cut without ``-o wide``."""
    rows = [
        [f"{one['namespace']}/{one['name']}", one["database"], one["state"], tenant_note(one)]
        for one in sorted(tenants, key=lambda one: not one.get("message"))
    ]
    shown = rows if form is Format.WIDE else rows[:TENANTS_SHOWN]
    if shown:
        _section("tenants", ["TENANT", "DATABASE", "STATE", "NOTE"], shown)
    if len(shown) < len(rows):
        output.say(f"-o wide shows all {len(rows)} tenants.")


def _events(events: Sequence[EventRow], form: Format) -> None:
    rows = []
    for event in events:
        is_whole = form is Format.WIDE or event.type != "Normal"
        message = event.message if is_whole else textwrap.shorten(event.message, LONGEST_EVENT, placeholder=" …")
        rows.append([age(event.time), event.type, event.reason, message])
    _section("events", ["AGE", "TYPE", "REASON", "MESSAGE"], rows)


def _conditions(conditions: Sequence[Object]) -> None:
    rows = [
        [condition.get("type"), condition.get("status"), condition.get("reason", ""), condition.get("message", "")]
        for condition in conditions
    ]
    _section("conditions", ["CONDITION", "STATUS", "REASON", "MESSAGE"], rows)


def _members(status: ClusterStatus, form: Format) -> None:
    headers = ["MEMBER", "ROLE", "STATE", "TIMELINE", "LAG", "READY", "NOTE"]
    wide = form is Format.WIDE
    headers += ["ADDRESS", "NODE", "PATRONI", "IMAGE"] if wide else []
    rows = []
    for row in status.members:
        notes = [*filter(None, (row.trouble, row.copying)), *(["restart pending"] if row.pending_restart else [])]
        cells: list[object] = [row.name, row.role or None, row.state or None, row.timeline, readable(row.lag)]
        cells += ["yes" if row.healthy else "no", "; ".join(notes)]
        rows.append([*cells, *([row.address, row.node, row.patroni, row.image] if wide else [])])
    _section("members", headers, rows)
    if rows and status.members_unasked:
        output.note(f"members {status.members_unasked}", style="yellow")


def _section(what: str, headers: list[str], rows: list[list[object]] | list[list[str]]) -> None:
    output.say()
    if rows:
        output.table(headers, rows)
    else:
        output.say(f"no {what}")


def is_at_rest(status: ClusterStatus) -> bool:
    """True for a primary cluster that serves with all members, and has nothing to do."""
    states = {condition.get("type"): condition.get("status") for condition in status.conditions}
    has_notes = bool(status.notice or status.standby_data or status.is_stopped)
    return status.state == "Running" and AT_REST.items() <= states.items() and not has_notes


def shortened(status: ClusterStatus) -> ClusterStatus:
    """Return the status without its routine parts. Of the events, the last failover stays: no condition has it."""
    hidden = {(), *((pooler.address,) for pooler in status.poolers)}
    return replace(
        status,
        conditions=tuple(condition for condition in status.conditions if not _is_routine(condition)),
        operations=(*status.operations[:1], *(one for one in status.operations[1:] if one.phase != "Succeeded")),
        services=tuple(service for service in status.services if service.addresses not in hidden),
        events=tuple(event for event in status.events if event.reason == "Failover")[-1:],
    )


def by_topic(conditions: Collection[Condition], *, has_replicas: bool = True) -> list[tuple[str, str, str]]:
    """Return rows of topic, state and message: one for a good topic, or else its notable conditions."""
    rows: list[tuple[str, str, str]] = []
    said: set[str] = set()
    for topic in Topic:
        own = [one for one in conditions if topic_of(one) is topic]
        shown = [one for one in own if meaning_of(one).severity > Severity.ROUTINE]
        if not all(_is_good(one) or _lacks_zones(one) for one in shown):
            rows += _problem_rows(topic, shown, said)
        elif topic is Topic.REPLICATION and not has_replicas and not shown:
            rows.append((topic, "none", "the cluster has no replica"))
        else:
            state = "ok" if all(one.get("reason") in GOOD_NEWS for one in shown) else "note"
            message = "; ".join(_NEWEST_BACKUP.sub("", one["message"]) for one in shown if one.get("message"))
            rows.append((topic, state if own else "none", message))
    return rows


def _problem_rows(topic: Topic, conditions: Iterable[Condition], said: set[str]) -> list[tuple[str, str, str]]:
    """Leave out a condition that only repeats a message, unless its topic would have no row."""
    rows: list[tuple[str, str, str]] = []
    for one in sorted(conditions, key=_is_good):
        message = one.get("message", "")
        parts = _new_parts(message, said) if message else ["no message"]
        if parts or not rows:
            first, *others = parts or ["see above"]
            rows.append((topic, one.get("reason", ""), f"{one['type']}={one.get('status')}: {first}"))
            rows += [("", "", part) for part in others]
    return rows


def _new_parts(message: str, said: set[str]) -> list[str]:
    """Give each cause and fix its own row, and add it to ``said``. Conditions repeat each other's."""
    parts = [part for part in message.split("; ") if not any(_is_same(part, one) for one in said)]
    said.update(parts)
    return parts


def _is_same(one: str, other: str) -> bool:
    """True if they differ at most by an introduction, such as "a setting is held back: "."""
    short, long = sorted((one, other), key=len)
    return short == long or (": " in short and long.endswith(f": {short}"))


def without_repeats(events: Iterable[EventRow], rows: Iterable[tuple[str, str, str]]) -> tuple[EventRow, ...]:
    """Replace the message of each warning that the ``rows`` of :func:`by_topic` show completely."""
    said = {message for *_, message in rows}
    said |= {message.partition(": ")[2] for message in said}
    return tuple(
        replace(event, message="see above")
        if event.type != "Normal" and not _new_parts(event.message, set(said))
        else event
        for event in events
    )


def _is_good(condition: Condition) -> bool:
    description = CONDITIONS.get(condition["type"])
    return description is not None and condition.get("status") == str(description.good) and not is_problem(condition)


def _lacks_zones(condition: Condition) -> bool:
    """True if the zones are unknown, as on a laptop. That says nothing against the replication."""
    return (condition["type"], condition.get("reason")) == (ConditionType.SURVIVES_ZONE_LOSS, Reason.UNKNOWN)


def _is_routine(condition: Mapping[str, Any]) -> bool:
    """``Progressing`` stays, because users watch it for the end of a change."""
    return meaning_of(condition).severity is Severity.ROUTINE and condition.get("type") != "Progressing"

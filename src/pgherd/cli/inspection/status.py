"""``pgherd status NAME``: one cluster on one screen.

A healthy cluster is shortened to fit. Only what is known to be routine is left out. A condition with any other reason
stays, also one of a newer operator.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.views.members import Members, readable
from pgherd.client.views.overview import overview
from pgherd.conditions.names import ConditionType, Reason
from pgherd.conditions.problems import Condition, is_problem, meaning_of, topic_of
from pgherd.conditions.table import CONDITIONS, Severity, Topic
from pgherd.facts.unknown import Unknown
from pgjobs.server_versions import ServerVersion

LONGEST_EVENT = 120
"""Characters of a normal event without ``-o wide``. Warnings are never cut."""
TENANTS_SHOWN = 10

ROUTINE_DETAILS = ("team", "members", "Patroni")
AT_REST = {"Ready": "True", "Progressing": "False", "Degraded": "False"}
GOOD_NEWS = (Reason.PRIMARY_UP, Reason.RESTORABLE, Reason.OTHER_ZONE)
"""Other notable reasons of a good condition are warnings or reservations, so their topic is not called ok."""
_NEWEST_BACKUP = re.compile(r"; the newest base backup is from \S+$")


async def show(invocation: Invocation, name: str, form: Format) -> None:
    """Print the cluster's status."""
    async with invocation.reading() as session:
        seen = await overview(session, name)
    facts = seen.facts
    if form.for_programs:
        output.data(facts, form)
        return
    is_healthy = is_at_rest(facts) and all(row.healthy for row in seen.members.rows)
    is_short = is_healthy and not seen.unprocessed and form is not Format.WIDE
    if is_short:
        facts = shortened(facts)
    output.heading(f"postgresql {session.namespace}/{name}", _details(facts["cluster"], seen.version))
    has_topics = output.console().is_terminal and form is not Format.WIDE and facts["conditions"]
    if has_topics:
        topics = by_topic(seen.facts["conditions"], has_replicas=len(seen.members.rows) != 1)
        _section("conditions", ["TOPIC", "STATE", "MESSAGE"], [list(row) for row in topics])
        facts = {**facts, "events": without_repeats(facts["events"], topics)}
    else:
        _conditions(facts["conditions"])
    if seen.unprocessed:
        output.note(seen.unprocessed, style="yellow")
    _members(seen.members, form)
    operations = [
        [operation["age"], operation["action"], _phase(operation), operation["message"]]
        for operation in facts["operations"]
    ]
    if operations:
        _section("operations", ["AGE", "OPERATION", "PHASE", "MESSAGE"], operations)
    tuning = [[one["name"], one["value"], one["reason"]] for one in facts["tuning"]]
    if tuning and form is Format.WIDE:
        _section("tuning", ["TUNED PARAMETER", "VALUE", "REASON"], tuning)
    poolers = [[pooler["name"], pooler["pods"], pooler["address"], pooler["note"]] for pooler in facts["poolers"]]
    if poolers:
        _section("poolers", ["POOLER", "PODS READY", "ADDRESS", "NOTE"], poolers)
    _section(
        "services", ["SERVICE", "TYPE", "ADDRESS", "PORTS"], [list(service.values()) for service in facts["services"]]
    )
    _tenants(facts["tenants"], form)
    if facts["events"] or not is_short:
        _events(facts["events"], form)
    if is_short:
        output.say()
        more = "-o wide shows each condition" if has_topics else "The other conditions are good. -o wide shows them"
        output.say(f"{more}, and the events.")


def _details(cluster: dict[str, Any], version: ServerVersion | None) -> dict[str, Any]:
    """Put the use of the disks on the line of the volume, so that the status fits one screen."""
    details = _for_terminal(cluster, version) if output.console().is_terminal else dict(cluster)
    disks = [f"{name}: {use}" for name in ("disk", "WAL disk") if (use := details.pop(name))]
    return details | {"volume": "; ".join([str(cluster["volume"]), *disks])}


def _for_terminal(cluster: dict[str, Any], version: ServerVersion | None) -> dict[str, Any]:
    """Add the minor version, and call a temporary clone so. Pipes keep the names and values that scripts read."""
    details = {"temporary" if name == "look" else name: value for name, value in cluster.items()}
    if version:
        details["PostgreSQL"] = str(details["PostgreSQL"]).replace(str(version.major), str(version), 1)
    return details


def _tenants(tenants: list[dict[str, str]], form: Format) -> None:
    """List those with a note first, because a long list is cut without ``-o wide``."""
    rows = [
        [f"{one['namespace']}/{one['name']}", one["database"], one["state"], one.get("message", "")]
        for one in sorted(tenants, key=lambda one: not one.get("message"))
    ]
    shown = rows if form is Format.WIDE else rows[:TENANTS_SHOWN]
    if shown:
        _section("tenants", ["TENANT", "DATABASE", "STATE", "NOTE"], shown)
    if len(shown) < len(rows):
        output.say(f"-o wide shows all {len(rows)} tenants.")


def _events(events: list[dict[str, str]], form: Format) -> None:
    rows = []
    for event in events:
        is_whole = form is Format.WIDE or event["type"] != "Normal"
        message = event["message"] if is_whole else textwrap.shorten(event["message"], LONGEST_EVENT, placeholder=" …")
        rows.append([event["age"], event["type"], event["reason"], message])
    _section("events", ["AGE", "TYPE", "REASON", "MESSAGE"], rows)


def _conditions(conditions: list[dict[str, Any]]) -> None:
    rows = [
        [condition.get("type"), condition.get("status"), condition.get("reason", ""), condition.get("message", "")]
        for condition in conditions
    ]
    _section("conditions", ["CONDITION", "STATUS", "REASON", "MESSAGE"], rows)


def _members(members: Members, form: Format) -> None:
    headers = ["MEMBER", "ROLE", "STATE", "TIMELINE", "LAG", "READY", "NOTE"]
    wide = form is Format.WIDE
    headers += ["ADDRESS", "NODE", "PATRONI"] if wide else []
    rows = []
    for row in members.rows:
        notes = [*filter(None, (row.trouble, row.copying)), *(["restart pending"] if row.pending_restart else [])]
        cells: list[object] = [row.name, row.role or None, row.state or None, row.timeline, readable(row.lag)]
        cells += ["yes" if row.healthy else "no", "; ".join(notes)]
        rows.append([*cells, *([row.address, row.node, row.patroni] if wide else [])])
    _section("members", headers, rows)
    if rows and isinstance(members.view, Unknown):
        output.note(f"members {members.view}", style="yellow")


def _section(what: str, headers: list[str], rows: list[list[object]] | list[list[str]]) -> None:
    output.say()
    if rows:
        output.table(headers, rows)
    else:
        output.say(f"no {what}")


def _phase(operation: Mapping[str, Any]) -> str:
    return f"{operation['phase']} ({operation['stage']})" if operation["stage"] else str(operation["phase"])


def is_at_rest(facts: Mapping[str, Any]) -> bool:
    """True if the overview shows a primary cluster that serves with all members, and has nothing to do."""
    states = {condition.get("type"): condition.get("status") for condition in facts["conditions"]}
    cluster = facts["cluster"]
    has_notes = bool(cluster["now"] or cluster["data"])
    return cluster["status"] == "Running" and AT_REST.items() <= states.items() and not has_notes


def shortened(facts: Mapping[str, Any]) -> dict[str, Any]:
    """Return the overview without its routine parts. Of the events, the last failover stays: no condition has it."""
    pooled = {pooler["address"] for pooler in facts["poolers"]}
    operations = facts["operations"]
    return {
        **facts,
        "cluster": {name: value for name, value in facts["cluster"].items() if name not in ROUTINE_DETAILS},
        "conditions": [condition for condition in facts["conditions"] if not _is_routine(condition)],
        "operations": [*operations[:1], *(one for one in operations[1:] if one["phase"] != "Succeeded")],
        "services": [service for service in facts["services"] if service["address"] not in {"None", *pooled}],
        "events": [event for event in facts["events"] if event["reason"] == "Failover"][-1:],
    }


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


def without_repeats(events: Iterable[dict[str, str]], rows: Iterable[tuple[str, str, str]]) -> list[dict[str, str]]:
    """Replace the message of each warning that the ``rows`` of :func:`by_topic` show completely."""
    said = {message for *_, message in rows}
    said |= {message.partition(": ")[2] for message in said}
    return [
        event | {"message": "see above"}
        if event["type"] != "Normal" and not _new_parts(event["message"], set(said))
        else event
        for event in events
    ]


def _is_good(condition: Condition) -> bool:
    description = CONDITIONS.get(condition["type"])
    return description is not None and condition.get("status") == str(description.good) and not is_problem(condition)


def _lacks_zones(condition: Condition) -> bool:
    """True if the zones are unknown, as on a laptop. That says nothing against the replication."""
    return (condition["type"], condition.get("reason")) == (ConditionType.SURVIVES_ZONE_LOSS, Reason.UNKNOWN)


def _is_routine(condition: Mapping[str, Any]) -> bool:
    """``Progressing`` stays, because users watch it for the end of a change."""
    return meaning_of(condition).severity is Severity.ROUTINE and condition.get("type") != "Progressing"

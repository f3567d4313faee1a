"""``pgherd status NAME``: one cluster on one screen."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping
from typing import Any

from pgherd.cli import output
from pgherd.cli.inspection import short_status
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.views.members import Members, readable
from pgherd.client.views.overview import overview
from pgherd.facts.unknown import Unknown
from pgjobs.server_versions import ServerVersion

LONGEST_EVENT = 120
"""Characters of a normal event without ``-o wide``. Warnings are never cut."""
TENANTS_SHOWN = 10


async def show(invocation: Invocation, name: str, form: Format) -> None:
    """Print the cluster's status."""
    async with invocation.reading() as session:
        seen = await overview(session, name)
    facts = seen.facts
    if form.for_programs:
        output.data(facts, form)
        return
    is_healthy = short_status.is_at_rest(facts) and all(row.healthy for row in seen.members.rows)
    is_short = is_healthy and not seen.unprocessed and form is not Format.WIDE
    if is_short:
        facts = short_status.shortened(facts)
    output.heading(f"postgresql {session.namespace}/{name}", _details(facts["cluster"], seen.version))
    has_topics = output.console().is_terminal and form is not Format.WIDE and facts["conditions"]
    if has_topics:
        topics = short_status.by_topic(seen.facts["conditions"], has_replicas=len(seen.members.rows) != 1)
        _section("conditions", ["TOPIC", "STATE", "MESSAGE"], [list(row) for row in topics])
        facts = {**facts, "events": short_status.without_repeats(facts["events"], topics)}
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

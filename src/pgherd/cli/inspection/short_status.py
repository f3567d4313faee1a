"""Selects what ``pgherd status`` shows of a healthy cluster, so that it fits one screen.

Only what is known to be routine is left out. A condition with any other reason stays, also one of a newer operator.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from pgherd.conditions.names import ConditionType, Reason
from pgherd.conditions.problems import Condition, is_problem, meaning_of, topic_of
from pgherd.conditions.table import CONDITIONS, Severity, Topic

ROUTINE_DETAILS = ("team", "members", "Patroni")
AT_REST = {"Ready": "True", "Progressing": "False", "Degraded": "False"}
GOOD_NEWS = (Reason.PRIMARY_UP, Reason.RESTORABLE, Reason.OTHER_ZONE)
"""Other notable reasons of a good condition are warnings or reservations, so their topic is not called ok."""
_NEWEST_BACKUP = re.compile(r"; the newest base backup is from \S+$")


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

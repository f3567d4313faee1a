"""The fleet overview: health, problems that need attention, work in progress, and search.

Pure. A row is built from the resource alone, so a thousand rows take a few milliseconds.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import IntEnum
from typing import Any

import msgspec

from pgherd.api.conditions import Reason
from pgherd.client.objects import age, at_path
from pgherd.conditions.details import details_of
from pgherd.conditions.names import STOPPED
from pgherd.conditions.problems import meaning_of, problems
from pgherd.conditions.table import Severity
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.view import fields
from pgherd.facts.temporary_clone import expiry_of
from pgherd.fields.stops import Stop, stop_of


class Health(IntEnum):
    """Health of a cluster, ordered from worst to best."""

    FAILED = 0
    DEGRADED = 1
    CHANGING = 2
    HEALTHY = 3
    HIBERNATED = 4
    """It has no members because its manifest asks for none."""

    @property
    def label(self) -> str:
        return self.name.lower()

    @property
    def is_in_desired_state(self) -> bool:
        return self in (Health.HEALTHY, Health.HIBERNATED)


HEALTHY = Health.HEALTHY
NOT_SAVED, UNKNOWN, SAFE = 0, 1, 2


@dataclass(frozen=True)
class Recovery:
    """Recoverability of a cluster. A lower ``rank`` is worse."""

    rank: int = UNKNOWN
    sentence: str = "no archive reported"

    @property
    def label(self) -> str:
        return ("not safe", "not known", "safe")[self.rank]


@dataclass(frozen=True)
class Row:
    """One cluster. ``sentence`` describes its state. ``needs_attention`` is True if the user must act."""

    namespace: str
    name: str
    health: Health
    sentence: str
    needs_attention: bool
    team: str = ""
    version: str = ""
    members: int = 0
    volume: str = ""
    age: str = ""
    recovery: Recovery = Recovery()
    archived: bool = False
    """True if it has an archive, even an empty one."""
    waits: bool = False
    """True if a change waits for a maintenance window, a rollout slot or approval."""
    clone_of: str = ""
    expires: datetime | None = None
    """The time at which a temporary clone is deleted."""

    @property
    def path(self) -> str:
        return f"/clusters/{self.namespace}/{self.name}"


@dataclass(frozen=True)
class Matter:
    """One cause and the clusters that it affects."""

    sentence: str
    health: Health
    rows: tuple[Row, ...]


def row(resource: PostgresqlResource) -> Row:
    """Build a row from the manifest and the conditions."""
    spec, conditions = fields(resource.spec), _conditions(resource)
    health, sentence, lasting = _health(conditions, deleting=resource.metadata.deleting)
    return Row(
        namespace=resource.metadata.namespace,
        name=resource.metadata.name,
        health=health,
        sentence=sentence,
        needs_attention=lasting,
        team=str(spec.get("teamId") or ""),
        version=str(at_path(spec, "postgresql.version") or ""),
        members=int(spec.get("numberOfInstances") or 0),
        volume=str(at_path(spec, "volume.size") or ""),
        age=age(resource.metadata.creation_timestamp or ""),
        recovery=_recovery(conditions),
        clone_of=str(at_path(spec, "clone.cluster") or ""),
        expires=expiry_of(resource.metadata.annotations),
        archived="Archiving" in conditions,
        waits=conditions.get("Progressing", {}).get("reason") in (Reason.BLOCKED, Reason.OTHERS_FIRST),
    )


def reported_stop(resource: PostgresqlResource) -> Stop | None:
    """Return the manifest's stop once the status reports it. Until then, a primary may still run."""
    is_reported = _conditions(resource).get("Ready", {}).get("reason") in STOPPED
    return stop_of(resource.metadata.name, fields(resource.spec)) if is_reported else None


def obstacles(resource: PostgresqlResource) -> dict[str, str]:
    """Return the offers that the cluster's state rules out, with the cause."""
    conditions, stop = _conditions(resource), reported_stop(resource)
    if cause := f"the cluster {stop.state}; start it first" if stop else _held_start(conditions):
        return {"operate": cause, "backup": cause}
    if expiry_of(resource.metadata.annotations):
        return {"backup": "a temporary clone has no archive"}
    backed_up = conditions.get("BackedUp", {})
    return {"backup": str(backed_up.get("message"))} if backed_up.get("reason") == Reason.NO_ARCHIVE else {}


def _held_start(conditions: Mapping[str, Mapping[str, Any]]) -> str:
    """Say what keeps a cluster without a primary from starting until the user acts; empty if nothing does."""
    details = details_of(conditions.values(), "Progressing")
    is_held = details.role_needs_user and conditions.get("Ready", {}).get("reason") == Reason.NO_PRIMARY
    return details.role_obstacle if is_held else ""


def _conditions(resource: PostgresqlResource) -> dict[str, Any]:
    status = msgspec.json.decode(resource.status)
    return {entry["type"]: entry for entry in status.get("conditions") or ()} if isinstance(status, dict) else {}


def _recovery(conditions: Mapping[str, Mapping[str, Any]]) -> Recovery:
    """WAL that does not reach the archive is worse than a backup that is missing."""
    if conditions.get("Ready", {}).get("reason") in STOPPED and "Archiving" in conditions:
        return Recovery(UNKNOWN, "the cluster is stopped; its archive is kept, but no member checks it")
    present = [conditions[kind] for kind in ("Archiving", "BackedUp") if kind in conditions]
    for condition in present:
        if condition.get("status") == "False" and condition.get("reason") != Reason.NO_ARCHIVE:
            return Recovery(NOT_SAVED, str(condition.get("message") or condition.get("reason")))
    if len(present) == 2 and all(condition.get("status") == "True" for condition in present):
        return Recovery(SAFE, str(present[1].get("message")))
    return Recovery()


def _health(conditions: Mapping[str, Mapping[str, Any]], *, deleting: bool) -> tuple[Health, str, bool]:
    """Health, the sentence of the worst condition, and whether a person has to act."""
    if deleting:
        return Health.CHANGING, "is being deleted", False
    if not conditions:
        return Health.CHANGING, "not yet reconciled by an operator", False
    if held := _held_start(conditions):
        return Health.FAILED, held, True
    ready = conditions.get("Ready", {})
    if ready.get("reason") in STOPPED:  # no member could report anything
        conditions = {kind: one for kind, one in conditions.items() if one.get("status") != "Unknown"}
    worst = _worst(conditions)
    if worst is None:
        has_members = ready.get("reason") not in STOPPED
        return (HEALTHY, "", False) if has_members else (Health.HIBERNATED, str(ready.get("message")), False)
    # A new cluster has no primary for a while, which is no failure.
    is_new = conditions.get("Progressing", {}).get("reason") == Reason.CREATING
    is_starting = is_new and ready.get("reason") != Reason.OBJECT_MISSING
    if worst["type"] == "Progressing" or (is_starting and worst["type"] in ("Ready", "Degraded")):
        health = Health.CHANGING
    else:
        health = Health.FAILED if ready.get("status") == "False" and worst is ready else Health.DEGRADED
    message = str(worst.get("message") or worst.get("reason"))
    details = details_of(conditions.values(), worst["type"])
    if details.stuck:
        return min(health, Health.DEGRADED), message, True
    if is_starting and details.without_cause:
        message = "is being created"
    # During a change, a difference from the manifest is normal. Without one, it stays.
    is_lasting = meaning_of(worst).severity is Severity.ACTION or worst.get("reason") == Reason.DIFFERS
    return health, message, is_lasting and health is not Health.CHANGING


def _worst(conditions: Mapping[str, Mapping[str, Any]]) -> Mapping[str, Any] | None:
    """Return the condition that describes the cluster. A change comes before the problems that it can cause."""
    found = problems(conditions.values())
    serious = [one for one in found if meaning_of(one).severity > Severity.PASSING]
    progressing = conditions.get("Progressing", {})
    change = [progressing] if progressing.get("status") == "True" else []
    return next(iter([*serious, *change, *found]), None)


def matters(rows: Iterable[Row], *, needing_attention: bool) -> tuple[Matter, ...]:
    """Group clusters by cause, worst first. Messages that differ only in the cluster name are one cause."""
    causes: dict[str, list[Row]] = {}
    for entry in rows:
        if not entry.health.is_in_desired_state and entry.needs_attention is needing_attention:
            causes.setdefault(entry.sentence.replace(entry.name, "…"), []).append(entry)
    grouped = [
        Matter(sentence if len(same) > 1 else same[0].sentence, min(entry.health for entry in same), tuple(same))
        for sentence, same in causes.items()
    ]
    return tuple(sorted(grouped, key=lambda matter: (matter.health, -len(matter.rows), matter.sentence)))


def by_team(rows: Iterable[Row]) -> Mapping[str, Sequence[Row]]:
    """Team → its clusters by name; the largest team first."""
    teams: dict[str, list[Row]] = {}
    for entry in sorted(rows, key=lambda entry: (entry.namespace, entry.name)):
        teams.setdefault(entry.team or "without a team", []).append(entry)
    return dict(sorted(teams.items(), key=lambda team: (-len(team[1]), team[0])))


_WORD = re.compile(r"(team|namespace|version|members|status):(<=|>=|<|>)?(\S+)")
STATUS_WORDS = ("ok", "not-ok", *(health.label for health in Health))
_COMPARISONS: Mapping[str, Callable[[float, float], bool]] = {
    "<": operator.lt,
    ">": operator.gt,
    "<=": operator.le,
    ">=": operator.ge,
}


def _worst_first(entry: Row) -> tuple[Any, ...]:
    return (entry.health, entry.namespace, entry.name)


def search(rows: Iterable[Row], text: str, key: Callable[[Row], tuple[Any, ...]] = _worst_first) -> tuple[Row, ...]:
    """Rows that fit all words, the worst first: ``team:payments version:<17 status:not-ok``, or parts of a name."""
    words = text.lower().split()
    return tuple(sorted((entry for entry in rows if all(_fits(entry, word) for word in words)), key=key))


def _fits(entry: Row, word: str) -> bool:
    match = _WORD.fullmatch(word)
    if match is None:
        return word in f"{entry.namespace}/{entry.name}".lower()
    field, comparison, value = match.groups()
    if field == "status":
        return value in (entry.health.label, "ok" if entry.health.is_in_desired_state else "not-ok")
    present = str(getattr(entry, field)).lower()
    if comparison is None:
        return present == value
    try:
        return _COMPARISONS[comparison](float(present), float(value))
    except ValueError:
        return False

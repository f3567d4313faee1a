"""Derives ``InSync``: whether what runs is what the manifest asks for.

The comparison is a chain. The operator compares the manifest with the pods, Patroni's configuration and the catalogs.
Each member compares its configuration with its server (:mod:`pgjobs.inspection`).

Invariant: no other condition depends on this one, so a difference never fails a deployment.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any

from pgherd.api.conditions import ConditionType, Reason
from pgherd.desired.context import Context
from pgherd.desired.patroni.current_parameters import current_parameters, local_section
from pgherd.desired.patroni.current_rules import present_replacement
from pgherd.desired.patroni.dynamic_configuration import managed_keys, same_value, undeclared_keys
from pgherd.desired.patroni.spilo_configuration import bootstrap_parameters, spilo_configuration
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.members import PatroniCluster
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.reports.inspection import inspection
from pgherd.facts.unknown import Unknown
from pgherd.plan.comparison.managed_keys import dropped_keys
from pgherd.plan.databases.differences import catalog_differences, risks
from pgherd.plan.plan import Blocked, DerivedCondition
from pgherd.plan.status.facts import StatusFacts
from pgjobs.access_rules import Replacement

KIND = ConditionType.IN_SYNC
LISTED = 12
"""Sentences that the message has. The others are counted."""
_REPAIRS = ("configuration", "pod logins", "roles", "databases", "schemas", "grants", "pooler lookup", "publications")
"""The concerns that bring Patroni's configuration and the catalogs into line."""


def in_sync_conditions(facts: StatusFacts, now: datetime) -> Iterator[DerivedCondition]:
    """Yield the condition, unless the cluster should have no members."""
    if facts.context is not None and facts.desired:
        yield _condition(facts, facts.context, now)
    elif facts.desired is None and facts.stored(KIND) and not facts.deleting:
        yield DerivedCondition(KIND, None, Reason.UNKNOWN, "nothing is compared until the manifest can be used")


def _condition(facts: StatusFacts, ctx: Context, now: datetime) -> DerivedCondition:
    if differences := list(_differences(facts, ctx, now)):
        return DerivedCondition(KIND, False, Reason.DIFFERS, _joined(differences))
    if unread := list(_unread(facts, ctx)):
        return DerivedCondition(KIND, None, Reason.UNKNOWN, _joined(unread))
    if unchecked := list(_unchecked(facts.observed, ctx)):
        return DerivedCondition(KIND, None, Reason.NOT_CHECKED, _joined(unchecked))
    return DerivedCondition(KIND, True, Reason.AS_WANTED)


def _differences(facts: StatusFacts, ctx: Context, now: datetime) -> Iterator[str]:
    observed = facts.observed
    yield from map(str, ctx.verdicts.refused_settings)
    yield from _by_members(_reported(observed))
    unreadable = _unreadable_databases(observed)
    yield from (str(item) for item in _blocked_repairs(facts) if item.because not in unreadable)
    if observed.last_catalogs is not None:
        yield from catalog_differences(ctx, observed.last_catalogs)
    # A temporary clone has the roles of its source, whose manifest declares them.
    if observed.last_catalogs is not None and not observed.is_temporary_clone:
        yield from risks(ctx, observed.last_catalogs, now)
    if isinstance(observed.patroni, PatroniCluster) and not isinstance(observed.patroni.dynamic, Unknown):
        known = managed_keys(ctx) | dropped_keys(observed, ctx)
        for key in undeclared_keys(observed.patroni.dynamic, known):
            fix = "put it into the manifest, or undo it with patronictl edit-config"
            yield f"{key} was changed in Patroni's configuration instead of the manifest. To fix: {fix}"
    if facts.plan.blocked and not facts.plan.effects:
        yield from (f"{change}. The condition Progressing says why" for change in _not_rolled_out(observed, ctx))


def _blocked_repairs(facts: StatusFacts) -> Iterator[Blocked]:
    return (item for one in facts.plan.sections if one.concern in _REPAIRS for item in one.blocked)


def _unreadable_databases(observed: Observed) -> dict[str, str]:
    """Return reason → database. What waits for such a database is not known to differ. The primary names damage."""
    contents = observed.catalogs.contents if isinstance(observed.catalogs, Catalogs) else {}
    return {found.reason: name for name, found in sorted(contents.items()) if isinstance(found, Unknown)}


def _reported(observed: Observed) -> Iterator[tuple[str, str]]:
    for instance in observed.instances:
        if report := inspection(instance.member):
            yield from ((instance.name, sentence) for sentence in report.differences)


def _not_rolled_out(observed: Observed, ctx: Context) -> Iterator[str]:
    """Describe the manifest's parameters and access rules that have not reached the members."""
    present = current_parameters(observed)
    if present is not None and present.is_whole:
        for name, value in bootstrap_parameters(ctx).items():
            if not same_value(present.values.get(name), value):
                yield f"spec.postgresql.parameters.{name} is not applied yet"
        if present_replacement(observed).setting != Replacement(ctx.access_rules, list(ctx.replaced_rules)).setting:
            yield "spec.patroni.pg_hba is not applied yet"
    desired = local_section(spilo_configuration(ctx))
    yield from _by_members(
        (pod.metadata.name, f"{field} waits for a new pod")
        for pod in observed.pods
        for container in pod.spec.containers
        if container.name == "postgres" and container.configuration
        for field in _changed_fields(local_section(container.configuration), desired)
    )
    waiting = (one.name for one in observed.instances if one.status is not None and one.status.pending_restart)
    yield from _by_members((name, "a parameter waits for a restart") for name in waiting)


def _changed_fields(present: Mapping[str, Any], desired: Mapping[str, Any]) -> Iterator[str]:
    if (present.get("pg_hba") or []) != desired.get("pg_hba", []):
        yield "spec.patroni.pg_hba"
    old, new = present.get("parameters") or {}, desired.get("parameters", {})
    yield from (f"spec.postgresql.parameters.{name}" for name in sorted({*old, *new}) if old.get(name) != new.get(name))


def _unread(facts: StatusFacts, ctx: Context) -> Iterator[str]:
    observed = facts.observed
    if isinstance(observed.patroni, Unknown) or isinstance(observed.patroni.dynamic, Unknown):
        yield "Patroni's configuration cannot be read"
        return
    yield from _by_members(_unread_members(observed))
    obstacles = {item.because for item in _blocked_repairs(facts)}
    for reason, name in _unreadable_databases(observed).items():
        if reason in obstacles:
            yield f"database {name} cannot be read: {reason}"
    if not isinstance(observed.catalogs, Catalogs) and observed.catalogs is not NOT_ASKED:
        yield f"roles and databases cannot be read: {observed.catalogs.reason}"
    elif any(not step.is_routine for one in facts.plan.sections if one.concern in _REPAIRS for step in one.steps):
        yield "a change is being applied. The condition Progressing names it"
    yield from _not_rolled_out(observed, ctx)


def _unread_members(observed: Observed) -> Iterator[tuple[str, str]]:
    for instance in observed.instances:
        if not instance.is_healthy:
            yield instance.name, "the server is not up"
        elif report := inspection(instance.member):
            yield from ((instance.name, sentence) for sentence in report.unread)


def _unchecked(observed: Observed, ctx: Context) -> Iterator[str]:
    if names := [instance.name for instance in observed.instances if inspection(instance.member) is None]:
        yield (
            f"{', '.join(names)}: parameters, access rules and files are not checked, and changes of roles and "
            "databases are noticed only at a resync. This needs a current image of pgherd, with its sampler"
        )
    if ctx.config.debug.enable_database_access is False:
        yield "roles and databases are not checked, because the option enable_database_access is off"


def _by_members(faults: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Say each sentence once, with all members that it applies to."""
    members: dict[str, list[str]] = {}
    for member, sentence in faults:
        members.setdefault(sentence, []).append(member)
    return (f"{', '.join(sorted(names))}: {sentence}" for sentence, names in members.items())


def _joined(sentences: Sequence[str]) -> str:
    more = [f"and {len(sentences) - LISTED} more"] if len(sentences) > LISTED else []
    return "; ".join((*sentences[:LISTED], *more))

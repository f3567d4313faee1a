"""Derives the condition ``Isolated``: what is turned off in copied or restored data, and how to turn it on."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from pgdiagnosis.units import quantity
from pgherd.api.conditions import ConditionType, Reason
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.facts.databases.replication import DATABASES_SHOWN, JOB_SWITCHES, DisabledSubscription, Replication
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.plan.plan import DerivedCondition
from pgjobs.keys import CLONE_UNTIL
from pgjobs.remote_access import CLEAR_PASSWORDS, DisabledAccess

SHOWN = 10
"""Maximum number of subscriptions in one sentence."""


def isolation_conditions(observed: Observed, previous: Mapping[str, Any]) -> Sequence[DerivedCondition]:
    """Return the condition; none if nothing is off. It stays while the primary is unreachable."""
    kind, found, manifest = ConditionType.ISOLATED, observed.replication, observed.manifest
    if not isinstance(found, Replication) or not isinstance(manifest, Postgresql):
        had = any(condition.get("type") == kind for condition in previous.get("conditions") or ())
        return (
            (DerivedCondition(kind, None, Reason.UNKNOWN, "the primary cannot be read"),)
            if had and found is not NOT_ASKED
            else ()
        )
    sentences = [*_subscriptions(found.subscriptions), *_remote_access(found.remote_access)]
    if sentences and any(entry.get("name") == CLEAR_PASSWORDS for entry in manifest.spec.env or ()):
        sentences.append("user mappings and subscriptions were copied without their passwords")
    schedulers = ", ".join(found.schedulers)
    if schedulers and found.runs_jobs and manifest.spec.enable_scheduled_jobs is False:
        jobs = (
            f"the jobs of {schedulers} run although spec.enableScheduledJobs is false: the primary has not been "
            "recreated yet, it runs Spilo, or its pg_cron is older than 1.6"
        )
        return (DerivedCondition(kind, False, Reason.JOBS_RUN, "; ".join([jobs, *sentences])),)
    if schedulers and not found.runs_jobs:
        is_temporary = observed.resource is not None and CLONE_UNTIL in observed.resource.metadata.annotations
        fix = f". To run them: pgherd set {observed.key.name} enableScheduledJobs=true"
        if switches := [name for name in JOB_SWITCHES if name in (manifest.spec.postgresql.parameters or {})]:
            fix += f", and remove {', '.join(switches)} from spec.postgresql.parameters"
        sentences.append(f"the jobs of {schedulers} are off{' in a temporary clone' if is_temporary else fix}")
    return (DerivedCondition(kind, True, Reason.TURNED_OFF, "; ".join(sentences)),) if sentences else ()


def _remote_access(disabled: Mapping[str, DisabledAccess]) -> Iterator[str]:
    """Databases with the same cure share a sentence."""
    alike: dict[tuple[str, str], list[str]] = {}
    for database, access in list(disabled.items())[:DATABASES_SHOWN]:
        alike.setdefault((", ".join(access.names), "; ".join(access.cure)), []).append(database)
    for (names, cure), databases in alike.items():
        yield (
            f"disabled in database {', '.join(databases)}: {names}. To let it reach the same servers as the source, "
            f"run there as a superuser: {cure}"
        )
    if len(disabled) > DATABASES_SHOWN:
        others = len(disabled) - DATABASES_SHOWN
        yield f"foreign tables or dblink are disabled in up to {quantity(others, 'more database')}; see the pod's log"


def _subscriptions(disabled: Sequence[DisabledSubscription]) -> Iterator[str]:
    if detached := [one for one in disabled if not one.has_slot]:
        yield (
            f"subscriptions are disabled and have no slot: {_listed(detached)}. To start one, run ALTER SUBSCRIPTION "
            "NAME SET (slot_name = 'SLOT') and ALTER SUBSCRIPTION NAME ENABLE, with a new slot on the publisher, or "
            "with the source's slot if this cluster replaces the source"
        )
    if attached := [one for one in disabled if one.has_slot]:
        yield (
            f"subscriptions are disabled, and their publishers keep WAL for them: {_listed(attached)}. Publishers do "
            "not send changes again. To resume one, copy the rows that it lacks and run ALTER SUBSCRIPTION NAME ENABLE"
        )


def _listed(subscriptions: Sequence[DisabledSubscription]) -> str:
    names = [
        f"{one.name} in database {one.database}{'' if one.has_slot else f' (the source uses the slot {one.slot})'}"
        for one in subscriptions[:SHOWN]
    ]
    return ", ".join([*names, *([f"and {len(subscriptions) - SHOWN} more"] if len(subscriptions) > SHOWN else [])])

"""Derives the status of a cluster from one observation, the plan and the outcome of its steps.

Invariant: the status reports only facts from this pass. The Zalando operator's ``PostgresClusterStatus`` is derived
from the conditions. The stored status is used only to know which change is under way, and since when a problem lasts.
The same facts give the same status, so an idle pass writes nothing.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any

import msgspec

from pgdiagnosis.units import quantity
from pgherd.api.conditions import ClusterStatus, ConditionType, Reason
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.api.types import END_OF_LIFE_VERSIONS
from pgherd.conditions.details import DETAILS, Details
from pgherd.errors import ManifestError, Misnamed
from pgherd.facts.admission import is_held
from pgherd.facts.instances import Instance
from pgherd.facts.members import MemberRole, PatroniCluster
from pgherd.facts.objects.postgresql import DATA_VOLUMES, ROLLED_OUT
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.reports.data_volume import data_volume
from pgherd.facts.reports.jobs import switches_data
from pgherd.facts.reports.member_settings import describe_loading
from pgherd.facts.reports.read_only import defaults_to_read_only
from pgherd.facts.unknown import Unknown
from pgherd.fields.audit import audit_in
from pgherd.fields.seen_configuration import OBSERVED_CONFIGURATION, seen_configuration_in
from pgherd.plan.databases.initialization import InitializeDatabase
from pgherd.plan.databases.sql_steps import SqlStep
from pgherd.plan.explain.diagnosis import cause, causes_of_all, state, why_missing, why_no_leader
from pgherd.plan.explain.stranded import describe_emptiness, describe_stranded, describe_switch
from pgherd.plan.explain.upkeep import closed_gate, misordered_indexes
from pgherd.plan.leadership.election import describe_election
from pgherd.plan.leadership.only_standby import commits_need_standby
from pgherd.plan.leadership.stale_primaries import stale_primaries
from pgherd.plan.members.admission import describe_admission
from pgherd.plan.pair.cures import why_replaced
from pgherd.plan.pair.replay_stop import replay_state
from pgherd.plan.plan import ROLE, START, DerivedCondition, describe_blocked
from pgherd.plan.slots import describe_wait_for_slots, slot_conditions
from pgherd.plan.status.audit import audit_status
from pgherd.plan.status.backups import archive_conditions, dump_conditions, proof_conditions
from pgherd.plan.status.data_loss import GONE, data_volumes, describe_loss, describe_risk
from pgherd.plan.status.evidence import proved
from pgherd.plan.status.facts import NOT_CREATED, StatusFacts
from pgherd.plan.status.failures import member_failures, pod_failures
from pgherd.plan.status.health import Conditions, reconciling, rolled_out, stalled
from pgherd.plan.status.in_sync import in_sync_conditions
from pgherd.plan.status.isolation import isolation_conditions
from pgherd.plan.status.last_change import LAST_CHANGE, last_change, with_edited_fields
from pgherd.plan.status.logs import log_conditions
from pgherd.plan.status.no_writer import why_no_writer
from pgherd.plan.status.only_copy import no_archive_conditions
from pgherd.plan.status.poolers import pooler_problems
from pgherd.plan.status.primary_address import why_no_address
from pgherd.plan.status.recovery_reports import recovery_conditions, recovery_wait
from pgherd.plan.status.replica_service import replica_service_conditions
from pgherd.plan.status.replication import replication_conditions
from pgherd.plan.status.responsiveness import responsiveness_conditions
from pgherd.plan.status.store import store_outage
from pgherd.plan.status.tuning import TUNING, tuning_status
from pgherd.plan.status.zones import zone_conditions
from pgherd.plan.steps import Impact
from pgherd.plan.volumes.disk_space import disk_space_conditions, why_read_only
from pgherd.plan.warnings.images import FILES_MISSING
from pgjobs.writer import record_in

__all__ = ["LISTED_STEPS", "Status", "StatusFacts", "derive_status", "same"]

Status = dict[str, Any]

_COLUMNS = ("readyMembers", "primary", "runningVersion")
_MANAGED = (
    "PostgresClusterStatus",
    "observedGeneration",
    ROLLED_OUT,
    *_COLUMNS,
    "members",
    "selector",
    TUNING,
    OBSERVED_CONFIGURATION,
    "conditions",
)

_NO_WRITES = "no member accepts writes"
_WITHOUT_PRIMARY = (
    describe_admission,
    store_outage,
    describe_stranded,
    describe_emptiness,
    describe_election,
    describe_wait_for_slots,
    causes_of_all,
    describe_switch,
)
"""Each can explain why there is no primary. The first explanation applies."""
_IN_DATABASES = (SqlStep, InitializeDatabase)
LISTED_STEPS = 30
"""Steps that ``Progressing`` names. The others are counted."""


def derive_status(facts: StatusFacts, now: str) -> Status:
    """The whole status; ``now`` is the RFC 3339 time for conditions that change."""
    validity, progressing = _validity(facts), _progressing(facts)
    verdicts = (
        _ready(facts, datetime.fromisoformat(now)),
        progressing,
        _degraded(facts, datetime.fromisoformat(now)),
        validity,
        _paused(facts),
        *disk_space_conditions(facts.observed),
        *responsiveness_conditions(facts.observed, datetime.fromisoformat(now)),
        *(no_archive_conditions(facts) or archive_conditions(facts.observed, facts.previous)),
        *proof_conditions(facts.observed, facts.previous),
        *dump_conditions(facts.observed),
        *log_conditions(facts.observed),
        *recovery_conditions(facts.observed, facts.previous),
        *isolation_conditions(facts.observed, facts.previous),
    )
    conditions = {verdict.type: verdict for verdict in verdicts}
    if problem := stalled(facts, conditions, now):
        conditions[problem.type] = problem
    summary = _cluster_status(facts, conditions)
    work = reconciling(facts, conditions, is_working=summary in (ClusterStatus.CREATING, ClusterStatus.UPDATING))
    is_rolled_out = not facts.pending or (summary is ClusterStatus.RUNNING and not work and not problem)
    if summary not in NOT_CREATED:
        verdicts += tuple(replica_service_conditions(facts.observed, facts.desired))
        verdicts += tuple(slot_conditions(facts.observed, facts.missing))
        verdicts += tuple(zone_conditions(facts.observed, facts.context))
        verdicts += tuple(replication_conditions(facts))
        verdicts += tuple(in_sync_conditions(facts, datetime.fromisoformat(now)))
    verdicts = tuple(proved(verdicts, facts, datetime.fromisoformat(now)))
    change = last_change(facts, now, is_rolled_out=is_rolled_out)
    progress = (work, problem, rolled_out(facts, conditions, work, datetime.fromisoformat(now)))
    written = (_condition(verdict, facts, now) for verdict in (*verdicts, *progress) if verdict)
    return {
        "PostgresClusterStatus": str(summary),
        "observedGeneration": facts.generation,
        **_configuration(facts),
        ROLLED_OUT: facts.generation if is_rolled_out else facts.previous.get(ROLLED_OUT, 0),
        **dict(zip(_COLUMNS, _columns(facts.observed), strict=True)),
        "members": len(facts.observed.instances),
        "selector": _selector(facts.observed),
        DATA_VOLUMES: data_volumes(facts),
        **tuning_status(facts),
        **audit_status(facts),
        LAST_CHANGE: msgspec.structs.asdict(change),
        "conditions": [with_edited_fields(condition, change) for condition in written],
    }


def _configuration(facts: StatusFacts) -> dict[str, Any]:
    """Return the field, unless no operator of this cluster has had a configuration object."""
    seen = facts.observed.configuration or seen_configuration_in(facts.previous)
    is_needed = seen.name or OBSERVED_CONFIGURATION in facts.previous
    return {OBSERVED_CONFIGURATION: msgspec.structs.asdict(seen)} if is_needed else {}


def _columns(observed: Observed) -> tuple[int, str, str]:
    """Return the values of :data:`_COLUMNS`. An unknown one is empty, because a merge patch keeps absent fields."""
    if isinstance(observed.patroni, PatroniCluster):
        ready = sum(one.is_healthy and not one.is_unresponsive for one in observed.instances)
    else:
        ready = sum(one.running and one.ready and bool(one.role) and not one.lost for one in observed.instances)
    primary = _primary(observed)
    return ready, primary.name if primary else "", observed.server_version


def _selector(observed: Observed) -> str:
    """Return the label selector of the database pods. Poolers and Jobs can have the StatefulSet's labels too."""
    labels = observed.statefulset.spec.selector.match_labels if observed.statefulset is not None else {}
    terms = [f"{key}={value}" for key, value in sorted(labels.items())]
    return ",".join([*terms, "statefulset.kubernetes.io/pod-name"]) if terms else ""


def same(status: Mapping[str, Any], previous: Mapping[str, Any]) -> bool:
    """True if two statuses are equal in the fields that pgherd manages."""
    # An older CRD drops the volumes, which must not cause a write in every pass.
    keys = (*_MANAGED, DATA_VOLUMES) if DATA_VOLUMES in status and DATA_VOLUMES in previous else _MANAGED
    # The API server does not store the audit's empty values.
    return all(status.get(key) == previous.get(key) for key in keys) and audit_in(status) == audit_in(previous)


def _condition(verdict: DerivedCondition, facts: StatusFacts, now: str) -> dict[str, Any]:
    status = {True: "True", False: "False", None: "Unknown"}[verdict.status]
    previous = facts.stored(verdict.type)
    since = previous.get("lastTransitionTime") if previous.get("status") == status else None
    details = msgspec.to_builtins(verdict.details)
    return {
        "type": str(verdict.type),
        "status": status,
        "reason": str(verdict.reason),
        "message": verdict.message,
        "lastTransitionTime": verdict.since or since or now,
        "observedGeneration": facts.generation,
        **({DETAILS: details} if details or verdict.type is ConditionType.READY else {}),
    }


def _validity(facts: StatusFacts) -> DerivedCondition:
    manifest = facts.observed.manifest
    faults = [*([manifest] if isinstance(manifest, ManifestError) else []), *facts.plan.faults]
    kind = ConditionType.CONFIGURATION_VALID
    if faults:
        sentences = dict.fromkeys(str(sentence) for fault in faults for sentence in fault.faults)
        return DerivedCondition(kind, False, Reason.INVALID, "; ".join(sentences))
    advice = "; ".join(warning.message for warning in facts.advice)
    details = Details(missing_files="; ".join(one.message for one in facts.advice if one.reason == FILES_MISSING))
    if any(one.reason == Reason.EARLIER_IMAGE for one in facts.advice):
        return DerivedCondition(kind, True, Reason.EARLIER_IMAGE, advice, details=details)
    if isinstance(manifest, Postgresql) and manifest.spec.postgresql.version in END_OF_LIFE_VERSIONS:
        return DerivedCondition(kind, True, Reason.VERSION_PAST_END_OF_LIFE, advice, details=details)
    return DerivedCondition(kind, True, Reason.WARNINGS if advice else Reason.VALID, advice, details=details)


def _primary(observed: Observed) -> Instance | None:
    """Return the healthy primary according to Patroni, or to the role labels if Patroni is unreachable."""
    if isinstance(observed.patroni, PatroniCluster):
        leader = observed.leader
        return leader if leader is not None and leader.is_healthy and not _is_down_for_switch(leader) else None
    labelled = (one for one in observed.instances if one.role == "master" and one.ready and one.running)
    labelled = (one for one in labelled if not is_held(one))
    return next((one for one in labelled if not one.has_reported_stop and not _is_down_for_switch(one)), None)


def _is_down_for_switch(instance: Instance) -> bool:
    """True if the member has stopped for a switch of its data.

    A paused Patroni exits without giving up its lock, its role label or its last state.
    """
    return instance.status is None and switches_data(instance.annotations)


def _ready(facts: StatusFacts, now: datetime) -> DerivedCondition:
    kind, observed = ConditionType.READY, facts.observed
    primary = _primary(observed)
    if primary is None and facts.desired == 0:
        return _stopped(observed)
    if primary is None:
        missing = observed.named.missing or observed.named.tls_fault
        if missing and not any(instance.running for instance in observed.instances):
            return DerivedCondition(kind, False, Reason.OBJECT_MISSING, str(missing))
        lacking = "the standby cluster has no leader" if _is_standby(facts) else _NO_WRITES
        if copying := _copying(facts):
            return DerivedCondition(kind, False, Reason.NO_PRIMARY, f"{lacking} yet: {copying}")
        if switching := _switching(observed):
            return DerivedCondition(kind, False, Reason.NO_PRIMARY, f"{lacking} {switching}")
        symptom = lacking
        if describe_loss(facts):
            lacking += f"; {GONE}"
        elif causes := next(filter(None, (describe(observed) for describe in _WITHOUT_PRIMARY)), ""):
            lacking += f"; {causes}"
        elif facts.created and observed.leader is None and isinstance(observed.patroni, PatroniCluster):
            lacking += f"; {why_no_leader(observed, facts.desired, now)}"
        if observed.leader is not None and observed.leader.refuses_writes:
            lacking = f"{observed.leader.name} was promoted, but its server is still in recovery and refuses writes"
            symptom = lacking
        is_bare = lacking == _NO_WRITES
        details = Details(without_cause=True) if is_bare else member_failures(observed)
        return DerivedCondition(kind, False, Reason.NO_PRIMARY, lacking, symptom=symptom, details=details)
    if closed := closed_gate(observed):
        return DerivedCondition(kind, False, Reason.CHECKING_INDEXES, str(closed))
    if no_address := why_no_address(observed, primary):
        return DerivedCondition(kind, False, Reason.NO_ADDRESS, no_address)
    pending = isinstance(observed.catalogs, Unknown) and observed.catalogs is not NOT_ASKED
    pending = pending or any(isinstance(step, _IN_DATABASES) for step in facts.plan.steps)
    if pending and not facts.was_ready and not facts.created:
        return DerivedCondition(kind, False, Reason.DATABASES_PENDING, _missing_databases(facts))
    return _writable(facts, primary)


def _stopped(observed: Observed) -> DerivedCondition:
    """Return ``Ready`` for a cluster that has no primary, and whose manifest asks for none."""
    reason, message = Reason.NO_INSTANCES, "the operator's max_instances allows no members"
    if stop := observed.stop:
        reason, noun = (Reason.HIBERNATED, "hibernation") if "hibernated" in stop.start else (reason, "scaling to zero")
        state = f"{_NO_WRITES}, and the {noun} is not complete" if observed.instances else f"the cluster {stop.state}"
        message = f"{state} ({', '.join(f'spec.{name}' for name in stop.start)}); {stop.start_command} starts it"
    position = observed.known_state.position
    if position is not None and position.is_end and not observed.instances:
        message += f". Its commits end at the WAL position {position}"
    elif position is not None and position.lacks_end and not observed.instances:
        message += ". Its primary has not recorded where its commits end"
    return DerivedCondition(ConditionType.READY, False, reason, message)


def _writable(facts: StatusFacts, primary: Instance) -> DerivedCondition:
    """Return ``Ready`` for a primary that clients can reach."""
    kind, observed = ConditionType.READY, facts.observed
    if _lacks_standby(facts, primary):
        message = (
            f"commits on {primary.name} wait for a standby, and there is no other member. "
            "To fix: turn off spec.patroni.synchronous_mode_strict, or raise spec.numberOfInstances"
        )
        return DerivedCondition(kind, False, Reason.NO_STANDBY, message)
    if (record := record_in(observed.dynamic)) is not None and record.replaced_by and _is_standby(facts, primary):
        message = f"{primary.name} is read-only: {why_replaced(observed, record)}"
        return DerivedCondition(kind, False, Reason.REPLACED, message)
    volume = data_volume(primary.member)
    if volume is not None and volume.read_only:
        message = f"{primary.name} is read-only: {why_read_only(observed, primary)}"
        return DerivedCondition(kind, False, Reason.READ_ONLY, message)
    if _is_standby(facts, primary):
        if no_writer := why_no_writer(observed):
            return DerivedCondition(kind, False, Reason.SWITCH_INCOMPLETE, no_writer)
        role = f"is the standby leader{replay_state(observed)}"
    elif defaults_to_read_only(primary, observed.patroni):
        role = "is the primary, in read-only mode: default_transaction_read_only is on"
    else:
        role = "accepts writes"
    return DerivedCondition(kind, True, Reason.PRIMARY_UP, f"{primary.name} {role}")


def _lacks_standby(facts: StatusFacts, primary: Instance) -> bool:
    patroni = facts.observed.patroni
    if isinstance(patroni, Unknown) or isinstance(patroni.dynamic, Unknown) or _is_standby(facts, primary):
        return False
    return facts.desired == len(facts.observed.instances) == 1 and commits_need_standby(patroni.dynamic)


def _missing_databases(facts: StatusFacts) -> str:
    """Name the statements that fail. The others have run, unless they depend on one of these."""
    if failed := [message for step, message in facts.failed_steps if isinstance(step, _IN_DATABASES)]:
        return f"roles and databases are incomplete: {'; '.join(failed)}"
    return "roles and databases have not been created yet"


def _copying(facts: StatusFacts) -> str:
    """Name the members that are copying the initial data. Their progress changes too often for a condition."""
    if waiting := recovery_wait(facts.observed):
        return waiting
    names = [one.name for one in facts.observed.instances if one.member is not None and one.member.copying]
    return "" if facts.created or not names else f"{', '.join(names)} {'copy' if names[1:] else 'copies'} the data"


def _switching(observed: Observed) -> str:
    """Describe the planned pause of writes, in which a failover or a resume would undo the operation."""
    is_paused = isinstance(observed.patroni, Unknown) or observed.patroni.paused
    # A member can still have the report of an earlier switch.
    switches = [one for one in observed.operations or () if one.is_running and one.kind.replaces_data]
    members = {step.before.get("member") for operation in switches for step in operation.status.steps}
    live = (one for one in observed.instances if one.running and not one.lost and switches_data(one.annotations))
    names = [one.name for one in live if not members or one.name in members]
    return f"while {names[0]} switches its data for an upgrade, restore or rollback" if names and is_paused else ""


def _is_standby(facts: StatusFacts, primary: Instance | None = None) -> bool:
    """True for a standby cluster, according to Patroni or else the manifest. The role label does not show it."""
    if primary is not None and primary.member is not None:
        return primary.member.role is MemberRole.STANDBY_LEADER
    manifest = facts.observed.manifest
    return isinstance(manifest, Postgresql) and manifest.is_standby


def _progressing(facts: StatusFacts) -> DerivedCondition:
    kind, plan = ConditionType.PROGRESSING, facts.plan
    reason = Reason.UPDATING if facts.created else Reason.CREATING
    if facts.deleting:
        reason = Reason.DELETING
    if facts.desired is None and not plan.blocked and not facts.deleting:
        return DerivedCondition(kind, False, Reason.INVALID, "nothing is changed until the manifest can be used")
    if plan.blocked:
        return _blocked(facts)
    if effects := plan.effects:
        steps = list(dict.fromkeys(step.describe() for step in effects))
        more = [f"and {quantity(len(steps) - LISTED_STEPS, 'more step')}"] if len(steps) > LISTED_STEPS else []
        return DerivedCondition(kind, True, reason, "; ".join((*steps[:LISTED_STEPS], *more)))
    if copying := _copying(facts):
        return DerivedCondition(kind, True, reason, copying)
    waits = [step.reason for step in plan.steps]
    if waits:
        return DerivedCondition(kind, True, reason, "; ".join(dict.fromkeys(waits)))
    unhealthy = [instance.name for instance in facts.observed.instances if not instance.is_healthy]
    # A change is complete once all members are healthy again. A later failure is not part of it.
    if facts.changing and (facts.missing or unhealthy):
        waiting = [*unhealthy, *([f"{facts.missing} more"] if facts.missing else [])]
        return DerivedCondition(kind, True, reason, f"waiting for {', '.join(waiting)}")
    if facts.changing and facts.created and facts.loading:
        return DerivedCondition(kind, True, reason, describe_loading(facts.loading))
    if plan.faults:
        message = "ConfigurationValid names the part of the manifest that cannot be used; the rest is carried out"
        return DerivedCondition(kind, False, Reason.INVALID, message)
    return DerivedCondition(kind, False, Reason.AS_WANTED)


def _blocked(facts: StatusFacts) -> DerivedCondition:
    """Return ``Progressing`` for a plan that holds something back."""
    blocked, rollout_wait = facts.plan.blocked, facts.observed.rollout_wait_reason
    if all(item.because == rollout_wait for item in blocked):
        reason, details = Reason.OTHERS_FIRST, Details(rollout_wait=rollout_wait)
    else:
        is_stuck = any(item.needs_user for item in blocked) or member_failures(facts.observed).stuck
        role = [
            item for one in facts.plan.sections for item in one.blocked if one.concern == ROLE or item.what == START
        ]
        needs_user = any(item.needs_user or item.alarm for item in role)
        details = Details(stuck=is_stuck, role_obstacle=describe_blocked(role), role_needs_user=needs_user)
        reason = Reason.BLOCKED
    return DerivedCondition(ConditionType.PROGRESSING, True, reason, describe_blocked(blocked), details=details)


def _degraded(facts: StatusFacts, now: datetime) -> DerivedCondition:
    """Report lost or endangered data before all other problems. A failed step keeps its reason."""
    others, loss = _malfunctions(facts, now), describe_loss(facts)
    message = loss or describe_risk(facts)
    if not message:
        return others
    reason = Reason.DATA_LOST if loss else Reason.CLAIM_DELETED
    if others.status:
        message += f"; {others.message}"
    return DerivedCondition(
        others.type, True, others.reason if facts.failures else reason, message, details=others.details
    )


def _malfunctions(facts: StatusFacts, now: datetime) -> DerivedCondition:
    kind = ConditionType.DEGRADED
    if facts.failures:
        return DerivedCondition(kind, True, Reason.STEP_FAILED, "; ".join(dict.fromkeys(facts.failures)))
    if outage := store_outage(facts.observed):
        return DerivedCondition(kind, True, Reason.STORE_UNREACHABLE, outage)
    unhealthy = [
        f"{instance.name}{'' if instance.is_healthy else ' is not healthy'} ({state(facts.observed, instance)})"
        for instance in facts.observed.instances
        # A leader on an unreachable node is alive while it holds its lock, but cannot be repaired or replaced.
        if (instance.lost or instance.is_unresponsive or instance.is_rejoining or not instance.is_healthy)
        and (cause(facts.observed, instance) or not isinstance(facts.observed.patroni, Unknown))
    ]
    # Problems that Kubernetes reports, such as a failed image pull, are known even if Patroni is unreachable.
    is_refused = bool(facts.observed.refusal_of(facts.observed.statefulset))
    troubled = is_refused or any(cause(facts.observed, instance) for instance in facts.observed.instances)
    if isinstance(facts.observed.patroni, Unknown) and facts.observed.instances and not troubled:
        return DerivedCondition(kind, None, Reason.UNKNOWN, f"the state of the members is {facts.observed.patroni}")
    unhealthy += filter(None, (_several_primaries(facts.observed),))
    if facts.missing:
        unhealthy.append(
            f"{facts.missing} of {facts.desired} members {'does' if facts.missing == 1 else 'do'} not exist"
        )
        unhealthy += filter(None, (why_missing(facts.observed),))
    poolers = list(pooler_problems(facts, now))
    if unhealthy and (facts.created or troubled):
        return DerivedCondition(
            kind,
            True,
            Reason.MEMBERS_UNHEALTHY,
            "; ".join([*unhealthy, *poolers]),
            details=pod_failures(facts.observed),
        )
    if poolers:
        return DerivedCondition(
            kind, True, Reason.POOLERS_UNHEALTHY, "; ".join(poolers), details=pod_failures(facts.observed)
        )
    if fault := misordered_indexes(facts.observed):
        return DerivedCondition(kind, True, Reason.INDEXES_OUT_OF_ORDER, str(fault))
    if sidecars := _failing_sidecars(facts.observed):
        return DerivedCondition(kind, True, Reason.MEMBERS_UNHEALTHY, sidecars, details=pod_failures(facts.observed))
    return DerivedCondition(kind, False, Reason.AS_WANTED)


def _failing_sidecars(observed: Observed) -> str:
    """Name the members whose server runs, but whose pod has left the Services."""
    failing = (one for one in observed.instances if one.is_healthy and one.has_container_error and not one.ready)
    return "; ".join(f"the pod {one.name} is not ready ({one.trouble})" for one in failing)


def _several_primaries(observed: Observed) -> str:
    """Report a split brain, in which the writes to all but one primary are lost; empty if there is none."""
    primaries = {instance.name for instance in observed.instances if _calls_itself_primary(instance)}
    primaries |= {instance.name for instance in stale_primaries(observed)}
    return f"{' and '.join(sorted(primaries))} each claim to be the primary" if len(primaries) > 1 else ""


def _calls_itself_primary(instance: Instance) -> bool:
    return instance.status is not None and instance.status.role == "primary" and instance.status.state == "running"


def _paused(facts: StatusFacts) -> DerivedCondition:
    patroni = facts.observed.patroni
    if isinstance(patroni, Unknown):
        return DerivedCondition(ConditionType.PAUSED, None, Reason.UNKNOWN, "Patroni is unreachable")
    if patroni.paused:
        message = f"Patroni is paused: automatic failover is off until you run pgherd resume {facts.observed.key.name}"
        if switching := _switching(facts.observed):
            message = f"Patroni is paused {switching}. Do not resume it: the operation does"
        elif describe_switch(facts.observed):
            message += ". That ends the interrupted upgrade, restore or rollback"
        return DerivedCondition(ConditionType.PAUSED, True, Reason.MAINTENANCE_MODE, message)
    return DerivedCondition(ConditionType.PAUSED, False, Reason.AUTOMATIC)


def _cluster_status(facts: StatusFacts, conditions: Conditions) -> ClusterStatus:
    if isinstance(facts.observed.manifest, Misnamed):
        return ClusterStatus.INVALID
    failed = ClusterStatus.UPDATE_FAILED if facts.updating else ClusterStatus.SYNC_FAILED
    if _has_failed(facts, conditions):
        return failed if facts.created else ClusterStatus.CREATE_FAILED
    serves = bool(conditions[ConditionType.READY].status) or facts.desired == 0
    is_busy = _is_busy(facts, conditions)
    if not facts.created:
        return ClusterStatus.RUNNING if serves and not is_busy else ClusterStatus.CREATING
    disturbs = any(step.impact not in (Impact.NONE, Impact.RELOAD) for step in facts.plan.effects)
    if is_busy and (facts.changing or disturbs):
        return ClusterStatus.UPDATING
    return ClusterStatus.RUNNING if serves else failed


def _has_failed(facts: StatusFacts, conditions: Conditions) -> bool:
    """A blocked change is no failure here, unless it is a refused change of an existing cluster."""
    problem = conditions.get(ConditionType.STALLED)
    if facts.failures:
        return True
    if problem is None or not problem.status:
        return False
    return problem.reason is not Reason.BLOCKED and (facts.created or problem.reason is not Reason.REFUSED)


def _is_busy(facts: StatusFacts, conditions: Conditions) -> bool:
    """A cluster counts as running while changes are blocked, permanently (an unknown owner) or until a window."""
    progressing = conditions[ConditionType.PROGRESSING]
    held_back = progressing.reason in (Reason.BLOCKED, Reason.OTHERS_FIRST) and not any(facts.plan.steps)
    return bool(progressing.status) and not held_back

"""Records the configuration that works before a change, and gives up the change if a member cannot start with it.

The record exists from just before a new pod template or a restart until the leader works with the change. A failure at
any other time is not blamed on a change. Only members that worked before count. A replica counts too: without it, the
leader's next pod would fail in the same way, and leave only a stale copy.

If the primary does not answer when the template changes, the record has no members, so it blames nothing. It gets them
once the leader is seen working with the recorded template.

This module only writes the record. :mod:`pgherd.plan.comparison.last_working` then changes what is desired, and the
usual concerns bring that back.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import timedelta

from msgspec import structs

from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.annotations import inherited_annotations
from pgherd.desired.databases.secrets import encoded_secret
from pgherd.desired.labels import full_labels
from pgherd.desired.manifest import without_nulls
from pgherd.desired.owners import secret_metadata
from pgherd.desired.patroni.current_parameters import current_parameters
from pgherd.desired.patroni.dynamic_configuration import same_value
from pgherd.desired.patroni.needed_parameters import WAL_LEVEL, is_logical
from pgherd.desired.patroni.spilo_configuration import LOCAL_PARAMETERS, bootstrap_parameters
from pgherd.desired.patroni.unusable_parameters import PARAMETERS
from pgherd.errors import Fault
from pgherd.facts.instances import Instance
from pgherd.facts.minor_versions import older_members, running_version
from pgherd.facts.objects.workloads import StatefulSet
from pgherd.facts.records.last_working import KEY, FailedChange, LastWorking, Suspicion, record_name
from pgherd.facts.records.template_check import Outcome
from pgherd.facts.reports.wal_volume import template_stage
from pgherd.facts.verdicts import Scope
from pgherd.facts.volumes.volume_layout import VolumeLayout
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.last_working import is_too_old
from pgherd.plan.comparison.template import is_new_template, template_of
from pgherd.plan.comparison.template_changes import template_changes
from pgherd.plan.members.causes import template_reason
from pgherd.plan.members.discovery import changed_options
from pgherd.plan.members.failed_start import Refusal, database_container, is_steady, refusal, why_overdue, works
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Apply, Delete, Manifest, Step, Wait
from pgjobs.wal_volume import Stage

CONFIRMED_AFTER = timedelta(seconds=20)
"""Time for which a refusal must last. A registry or a quota can fail once, and Kubernetes retries within that time."""
FORGOTTEN_AFTER = timedelta(minutes=10)
"""Age at which an earlier refusal confirms no later one. It exceeds the kubelet's longest back-off."""
RECHECK = 5.0


@dataclass(frozen=True, kw_only=True)
class WriteRecord(Apply):
    """Write the record of the last working configuration."""

    @property
    def is_routine(self) -> bool:
        return True


@dataclass(frozen=True, kw_only=True)
class DeleteRecord(Delete):
    """Delete the record once no change needs it."""

    kind: str = "Secret"

    @property
    def is_routine(self) -> bool:
        return True


@dataclass(frozen=True, kw_only=True)
class GiveUpChange(Apply):
    """Record that a change has failed."""

    def describe(self) -> str:
        return "return to the last working configuration"


def plan_last_working(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Report a failed change, or record what works, or watch the members that try a change."""
    ctx, live, leader = cluster.context, cluster.observed.statefulset, cluster.observed.leader
    if ctx.failed_change is not None:
        yield from (_held(cluster, fault) for fault in ctx.verdicts.refused(Scope.TEMPLATE))
        return
    if live is None or live.metadata.deleting:
        return
    record = ctx.last_working
    if record is not None and not _can_return(cluster, live, record):
        yield from _delete(cluster, "the members can no longer return to it")
        return
    proof = leader if leader is not None and _has_proved(cluster, live, leader) else None
    is_on_trial = proof is None or _only_parameters_change(cluster, live)
    if record is not None and is_on_trial and (steps := tuple(_watch(cluster, live, record))):
        yield from steps
    elif proof is not None:
        yield from _record(cluster, live, proof)
    elif record is None:
        yield from _record_template(cluster, live)
    elif not record.members and leader is not None and works(leader) and _has_template(leader, record.template):
        yield from _record_members(cluster, live, leader, record.template)


def _held(cluster: Cluster, fault: Fault) -> Blocked:
    key = cluster.observed.key
    return Blocked(
        f"the change of {fault.path}",
        f"{fault.problem}, so the members get their last working configuration. To fix: correct the manifest or the "
        f"operator's configuration. To try the same change again: kubectl delete secret -n {key.namespace} "
        f"{record_name(key.name)}",
        alarm=True,
        needs_user=True,
    )


def _record(cluster: Cluster, live: StatefulSet, leader: Instance) -> Iterator[Step]:
    """Record what the leader runs if a change lies ahead. Otherwise, delete the record."""
    observed, running = cluster.observed, _values_before_restart(cluster)
    if not running and not is_new_template(live, cluster.statefulset):
        if all(one.is_healthy for one in observed.instances) or not _only_parameters_change(cluster, live):
            yield from _delete(cluster, "the leader works with the present configuration")
        return
    yield from _record_members(cluster, live, leader, _template(live))


def _record_members(cluster: Cluster, live: StatefulSet, leader: Instance, template: Manifest) -> Iterator[Step]:
    """Record that the leader works with this template, and which other members work."""
    observed, running = cluster.observed, _values_before_restart(cluster)
    present = current_parameters(observed)
    if present is None or not present.is_whole:
        yield from _record_template(cluster, live)
        return
    earlier = cluster.context.last_working
    members = {one.name for one in observed.instances if works(one)}
    record = LastWorking(
        uid=cluster.context.uid,
        version=leader.server_version,
        members=tuple(sorted(members.union(earlier.members if earlier else ()))),
        template=template,
        parameters={**present.values, **running},
        suspicion=earlier.suspicion if earlier else None,
        server=None if leader.name in older_members(observed) else running_version(leader),
    )
    if record != earlier and _can_return(cluster, live, record):
        yield _write(cluster, WriteRecord, record, "the members return to it if the change fails")


def _record_template(cluster: Cluster, live: StatefulSet) -> Iterator[Step]:
    """Keep the template that is about to be overwritten, if a primary runs with it and shows no error."""
    observed = cluster.observed
    if cluster.context.last_working is not None or not is_new_template(live, cluster.statefulset):
        return
    primaries = (one for one in observed.instances if one.role == "master" and one.running)
    if not any(_runs(one, live) and refusal(cluster, one) is None for one in primaries):
        return
    version = observed.server_version or observed.pod_version
    record = LastWorking(uid=cluster.context.uid, version=version, members=(), template=_template(live), parameters={})
    if _can_return(cluster, live, record):
        yield _write(cluster, WriteRecord, record, "the members return to it if the change fails")


def _values_before_restart(cluster: Cluster) -> dict[str, str]:
    """Return the values in effect of the manifest's parameters that wait for a restart. The leader's win."""
    members = sorted(cluster.observed.instances, key=lambda one: one.is_leader)
    reports = (report for one in members for report in (one.member, one.status) if report is not None)
    written = bootstrap_parameters(cluster.context)
    return {one.parameter: one.old for report in reports for one in report.pending_changes if one.parameter in written}


def _only_parameters_change(cluster: Cluster, live: StatefulSet) -> bool:
    """True if the record is for a restart. A replica can restart before the leader has loaded the new values."""
    record = cluster.context.last_working
    if record is None or is_new_template(live, _as_statefulset(record.template)):
        return False
    return bool(_changed_parameters(cluster, record))


def _has_proved(cluster: Cluster, live: StatefulSet, leader: Instance) -> bool:
    """True if the leader works with the stored template."""
    is_on_trial = cluster.context.last_working is not None
    return works(leader) and _runs(leader, live) and (not is_on_trial or is_steady(cluster, leader))


def _can_return(cluster: Cluster, live: StatefulSet, record: LastWorking) -> bool:
    """False if the recorded template would lead the members to an outdated store, data or server."""
    if is_too_old(cluster.observed, record):
        return False
    spec = {"selector": {"matchLabels": live.spec.selector.match_labels}, "template": record.template}
    if cluster.context.is_moving or changed_options({"spec": spec}, cluster.statefulset):
        return False
    before, now = template_stage(record.template), template_stage(live.requested_template)
    if before.may_hold_wal != now.may_hold_wal or (now is Stage.ABSENT and before is not now):
        return False  # the WAL volume cannot skip a stage
    has_led = any((one.is_leader or one.role == "master") and _runs(one, live) for one in cluster.observed.instances)
    return not has_led or _data_place(record.template) == _data_place(_template(live))


def _watch(cluster: Cluster, live: StatefulSet, record: LastWorking) -> Iterator[Step]:
    """Give up the change if a member that tries it is overdue, or is refused twice."""
    observed = cluster.observed
    is_new = is_new_template(live, _as_statefulset(record.template))
    if not is_new and not _changed_parameters(cluster, record):
        return
    trying = [one for one in observed.instances if one.name in record.members and _runs(one, live)]
    for instance in trying:
        # Parameters cannot be the cause unless the container of PostgreSQL has run.
        may_be_cause = is_new or (not instance.is_healthy and (instance.running or instance.restarts > 0))
        if may_be_cause and (refused := refusal(cluster, instance)):
            yield from _confirm(cluster, live, record, instance.name, refused)
            return
        if is_new and (reason := why_overdue(cluster, instance)):
            yield _give_up(cluster, live, record, instance.name, reason)
            return
    due = {f"{observed.key.name}-{ordinal}" for ordinal in range(live.spec.replicas)}.intersection(record.members)
    missing = due - {one.name for one in observed.instances}
    # A webhook that is down has not judged the template.
    if is_new and missing and (quote := observed.refusal_of(live)) and "Internal error occurred" not in quote:
        yield from _confirm(cluster, live, record, min(missing), Refusal(quote))
    elif is_new and (unready := [one.name for one in trying if one.is_healthy and not is_steady(cluster, one)]):
        yield Wait(reason=f"waiting for {unready[0]} to stay ready", seconds=RECHECK)


def _confirm(cluster: Cluster, live: StatefulSet, record: LastWorking, member: str, refused: Refusal) -> Iterator[Step]:
    """Note a first refusal, or give up the change if the refusal has lasted. A crash must have happened again."""
    attempt, first = f"{live.metadata.uid}/{live.metadata.generation}", record.suspicion
    if first is None or first.attempt != attempt or cluster.now - first.since > FORGOTTEN_AFTER:
        suspicion = Suspicion(attempt, cluster.now, refused.restarts or 0)
        yield _write(cluster, WriteRecord, structs.replace(record, suspicion=suspicion), f"{member} does not start")
    elif cluster.now - first.since >= CONFIRMED_AFTER and refused.restarts != first.restarts:
        yield _give_up(cluster, live, record, member, refused.cause)
        return
    yield Wait(reason=f"the last working configuration returns unless {member} starts", seconds=RECHECK)


def _give_up(cluster: Cluster, live: StatefulSet, record: LastWorking, member: str, reason: str) -> Step:
    ctx, parameters = cluster.context, _changed_parameters(cluster, record)
    parts = template_changes(record.template, _template(live), lazy=False)
    names = (*_changed_in_template(cluster, record), *parameters)
    failed = FailedChange(
        digest="" if _is_correction_due(cluster, live, record) else ctx.requested_template,
        parameters=parameters,
        parts=(*parts, *(f"{PARAMETERS}.{name}" for name in names)),
        cause=f"{member} did not start with it ({reason})",
    )
    record = structs.replace(record, suspicion=None, failed=failed)
    return _write(cluster, GiveUpChange, record, f"{member} does not start: {reason}")


def _changed_in_template(cluster: Cluster, record: LastWorking) -> list[str]:
    """Name the changed parameters that reach a server through its pod."""
    present = current_parameters(cluster.observed)
    values = present.values if present is not None else record.parameters
    return sorted(name for name in LOCAL_PARAMETERS if values.get(name) != record.parameters.get(name))


def _is_correction_due(cluster: Cluster, live: StatefulSet, record: LastWorking) -> bool:
    """True if the manifest has changed again, unless its template has already failed to reach the StatefulSet."""
    if cluster.context.template_check.outcome is Outcome.PENDING:
        return True
    has_waited = record.failed is not None and not record.failed.digest
    is_delayed = has_waited and not cluster.context.verdicts.against_new_pods
    return is_new_template(live, cluster.statefulset) and not is_delayed


def _changed_parameters(cluster: Cluster, record: LastWorking) -> dict[str, str]:
    """Return the new values in Patroni's configuration. A raised ``wal_level`` stays, because a slot may need it."""
    kept = () if is_logical(record.parameters.get(WAL_LEVEL, "")) else (WAL_LEVEL,)
    manifest = cluster.observed.manifest
    written = (manifest.spec.postgresql.parameters or {}) if isinstance(manifest, Postgresql) else {}
    return {
        name: written[name]
        for name, value in bootstrap_parameters(cluster.context).items()
        if name in written and name not in kept and not same_value(record.parameters.get(name), value)
    }


def _write(cluster: Cluster, kind: type[Apply], record: LastWorking, reason: str) -> Apply:
    ctx = cluster.context
    manifest = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": secret_metadata(
            ctx, record_name(ctx.name), labels=full_labels(ctx), annotations=inherited_annotations(ctx)
        ),
        "type": "Opaque",
        "data": {KEY: encoded_secret(record.text)},
    }
    return kind(reason=reason, manifest=manifest, exists=cluster.live(manifest) is not None)


def _delete(cluster: Cluster, reason: str) -> Iterator[Step]:
    key = cluster.observed.key
    secret = cluster.observed.child("Secret", record_name(key.name))
    if secret is not None and secret.metadata.ownership and not secret.metadata.deleting:
        yield DeleteRecord(reason=reason, namespace=key.namespace, name=secret.metadata.name, uid=secret.metadata.uid)


def _runs(instance: Instance, live: StatefulSet) -> bool:
    """True if the pod is known to have the stored template."""
    return _has_template(instance, live.requested_template)


def _has_template(instance: Instance, template: Manifest) -> bool:
    stored = _as_statefulset(template)
    is_marked = bool(instance.template) and instance.template == template_of(stored)
    return is_marked and not template_reason(replace(instance, flagged=False), stored, lazy=False)


def _template(live: StatefulSet) -> Manifest:
    template: Manifest = without_nulls(live.requested_template)
    return template


def _as_statefulset(template: Manifest) -> Manifest:
    return {"spec": {"template": template}}


def _data_place(template: Manifest) -> list[Manifest]:
    """Return the mounts and variables that decide which directory holds the data."""
    container = database_container(template)
    mounts = [one for one in container.get("volumeMounts", ()) if one["mountPath"].startswith(VolumeLayout.MOUNT)]
    return [*mounts, *(one for one in container.get("env", ()) if one["name"] == "PGDATA")]

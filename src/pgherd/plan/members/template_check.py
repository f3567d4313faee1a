"""Runs the check of a new pod template in a separate pod, and records and reports its result.

:mod:`pgherd.plan.comparison.template_check` decides what is checked and what the result means.

Extensions are tried as image volumes first if all nodes are new enough. If the API server refuses them, or their pod
fails or hangs, init containers are tried. A failed pod stays; deleting it repeats the check.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime, timedelta

from pgherd.api.conditions import ConditionType, Reason
from pgherd.desired.context import Context
from pgherd.desired.names import secret_name
from pgherd.desired.pods.archive_access import may_archive
from pgherd.desired.template_check import NAME_SUFFIX, desired_check, postgres_image
from pgherd.facts.minor_versions import data_writer
from pgherd.facts.objects.pods import Pod
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.records.template_check import REQUIRE, SKIP, Outcome, Record, without_result
from pgherd.facts.reports.member_settings import knows_settings
from pgherd.facts.trials import PATIENCE
from pgherd.facts.verdicts import Scope
from pgherd.plan.annotate import annotate
from pgherd.plan.check_steps import CheckTemplate, DeleteCheck
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.check_pods import CheckPods, failure
from pgherd.plan.comparison.order_guard import depends_on_check
from pgherd.plan.comparison.template_check import EXTENSIONS, candidate
from pgherd.plan.members.discovery import refused_moves
from pgherd.plan.plan import NEW_TEMPLATE, Blocked
from pgherd.plan.steps import PatchObject, Step, Wait
from pgjobs import older_servers, sort_order
from pgjobs.image_needs import ArchiveTrial, Needs
from pgjobs.keys import CHECK_OVERRIDE, CHECK_RESULT, GUARDS_SORT_ORDER
from pgjobs.values import format_time, parse_time

RECHECK = 30.0
LONGEST = timedelta(minutes=15)
"""Time for the whole pod, which includes pulling the image."""
CHECKING = "it is being checked in a separate pod"
OTHER_ORDER = (
    "Indexes would miss rows and admit duplicates. To fix: keep the present image, or follow "
    '"Change the sort order" in the manual\'s "Minor updates": stop all writes, run {skip}, and rebuild the indexes'
)


def plan_template_check(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Report held removals, advance the check, and delete the pods of other checks."""
    observed, ctx, check = cluster.observed, cluster.context, cluster.context.template_check
    for fault in ctx.verdicts.refused(Scope.REMOVAL):
        yield Blocked(f"the removal of {fault.path}", fault.problem, seconds=RECHECK, alarm=True, needs_user=True)
    pods = CheckPods.of(observed, candidate(ctx)) if check.changes else CheckPods()
    for name, pod in observed.children.get("Pod", {}).items():
        is_check = name.startswith(ctx.name) and re.fullmatch(NAME_SUFFIX, name.removeprefix(ctx.name))
        if is_check and not any(pod is one for one in pods.existing) and not pod.metadata.deleting:
            yield DeleteCheck(
                reason="its result is no longer needed", namespace=ctx.namespace, name=name, uid=pod.metadata.uid
            )
    if check.outcome not in (Outcome.PENDING, Outcome.REFUSED):
        yield from _write(observed, check.record)
        return
    if refused_moves(cluster):
        return  # no result could let this template through
    # First, because the creation of the pod may write the record too.
    yield from _write(observed, _next_record(cluster, pods))
    yield from _advance(cluster, pods)
    yield _held(cluster, pods)


def asks_for_needs(observed: Observed, ctx: Context) -> bool:
    """True if this pass may create a check pod that tries what the data needs."""
    check = ctx.template_check
    if check.outcome not in (Outcome.PENDING, Outcome.REFUSED) or not check.needs_data or observed.rollout_wait_reason:
        return False
    return CheckPods.of(observed, candidate(ctx)).last is None


def _advance(cluster: Cluster, pods: CheckPods) -> Iterator[Step]:
    """Create the next pod, or wait for the present one or for a leader."""
    observed, check, ctx = cluster.observed, cluster.context.template_check, candidate(cluster.context)
    is_pending = check.outcome is Outcome.PENDING
    if pods.last is None and observed.rollout_wait_reason:
        return
    needs = _needs(cluster)
    mounts = pods.mounting is not None and not failure(pods.mounting) and not _hangs(pods.mounting, cluster.now)
    if pods.last is not None or mounts or needs is None:
        if is_pending or mounts:
            yield Wait(reason="the new pod template is being checked", seconds=RECHECK)
        return
    if _cannot_compare(cluster, needs):
        return
    is_needed = _is_needed(cluster, needs)
    writer = max(filter(None, (needs.writer, data_writer(observed))), default=None)
    needs = replace(needs, writer=writer, archive=_archive_trial(cluster))
    may_mount = pods.mounting is None and observed.image_volumes and bool(check.extensions)
    ways = (True, False) if may_mount else (False,)
    yield CheckTemplate(
        reason=f"{' and '.join(check.changes)} changed" if pods.mounting is None else "it failed with image volumes",
        cluster=ctx.name,
        namespace=ctx.namespace,
        pods=tuple(desired_check(replace(ctx, image_volumes=way), needs, is_needed=is_needed) for way in ways),
        digest="" if check.strict or check.record.refused else check.record.digest,
        is_needed=is_needed,
    )


def _needs(cluster: Cluster) -> Needs | None:
    """Return what the check pod must try; None while it waits for a leader that can be asked."""
    observed, check = cluster.observed, cluster.context.template_check
    if not check.needs_data:
        return Needs()
    if isinstance(observed.needs, Needs):
        return observed.needs
    if cluster.config.debug.enable_database_access is False:
        return Needs(
            unchecked=("the databases were not read, because enable_database_access is off",), is_complete=False
        )
    if observed.needs is NOT_ASKED and observed.leader is not None and observed.leader.is_healthy:
        return Needs()  # a forecast, in which every check passes
    if _is_required(observed) or not _is_older(check.record.since, PATIENCE, cluster.now):
        return None
    return Needs(unchecked=(f"the databases were not read: {observed.needs.reason}",), is_complete=False)


def _is_required(observed: Observed) -> bool:
    return observed.resource is not None and observed.resource.metadata.annotations.get(CHECK_OVERRIDE) == REQUIRE


def _archive_trial(cluster: Cluster) -> ArchiveTrial | None:
    """Decide what a new image must do with the archive. If the members already fail with it, it may be their repair."""
    observed, ctx = cluster.observed, cluster.context
    if ctx.template_check.image == postgres_image(ctx) or not may_archive(ctx):
        return None
    if _is_required(observed):
        return ArchiveTrial.REQUIRE
    return ArchiveTrial.REPORT if _has_archive_trouble(observed) else ArchiveTrial.JUDGE


def _has_archive_trouble(observed: Observed) -> bool:
    """True if archiving or backups already fail.

    Spilo's members do not count, because their conditions come from no attempt to read.
    """
    if observed.resource is None or observed.leader is None or not knows_settings(observed.leader):
        return False
    conditions = map(observed.resource.condition, (ConditionType.ARCHIVING, ConditionType.BACKED_UP))
    return any(
        one is not None and one.get("status") == "False" and one.get("reason") != Reason.NO_ARCHIVE
        for one in conditions
    )


def _is_needed(cluster: Cluster, needs: Needs) -> bool:
    """True if the image changes, and only the check would notice another sort order."""
    image = cluster.context.template_check.image
    return image != postgres_image(cluster.context) and depends_on_check(cluster.observed, needs, image)


def _cannot_compare(cluster: Cluster, needs: Needs) -> bool:
    """True if a pod would pass without the comparison that the data depends on."""
    return not needs.is_complete and _is_needed(cluster, needs)


def _next_record(cluster: Cluster, pods: CheckPods) -> Record:
    """Note the start of the wait for a leader, or give up on a pod that cannot produce a result."""
    check, pod = cluster.context.template_check, pods.last
    if check.outcome is Outcome.REFUSED or cluster.observed.rollout_wait_reason:
        return check.record
    if pod is None and not check.record.since and _needs(cluster) is None:
        return Record(check.record.digest, since=format_time(cluster.now))
    if pod is None and (needs := _needs(cluster)) and _cannot_compare(cluster, needs):
        return without_result(check.record.digest, needs.unchecked[0], is_needed=True)
    if pod is None:
        return check.record
    problem, created = failure(pod), pod.metadata.creation_timestamp
    is_over = pod.status.phase == "Failed" or _is_older(created, PATIENCE if problem else LONGEST, cluster.now)
    if check.strict or not is_over:
        return Record(check.record.digest)
    reason = f"its pod gave no result: {problem or 'it took too long'}"
    return without_result(check.record.digest, reason, is_needed=GUARDS_SORT_ORDER in pod.metadata.annotations)


def _held(cluster: Cluster, pods: CheckPods) -> Blocked:
    ctx, check = cluster.context, cluster.context.template_check
    if check.outcome is Outcome.PENDING:
        if pods.last is None and cluster.observed.rollout_wait_reason:
            return Blocked(NEW_TEMPLATE, cluster.observed.rollout_wait_reason)
        waits = not pods.existing and _needs(cluster) is None
        return Blocked(NEW_TEMPLATE, "its check waits until the databases can be read" if waits else CHECKING)
    (fault,) = ctx.verdicts.refused(Scope.TEMPLATE)
    failed = f"{fault.path} {fault.problem}"
    if older_servers.OVERRIDE in failed:
        return Blocked(
            NEW_TEMPLATE, failed, alarm=True, needs_user=True
        )  # it has its own fix, and members would refuse after a skip
    kept = f" PostgreSQL {ctx.rollback_version} is needed until pgherd upgrade {ctx.name} --confirm."
    source = "the manifest" if check.changes == (EXTENSIONS,) else "the manifest or the operator's configuration"
    names = " ".join(pod.metadata.name for pod in pods.existing)
    repeat = f", or repeat the image check with kubectl delete pod -n {ctx.namespace} {names}" if names else ""
    skip = f"{CHECK_OVERRIDE}={SKIP}-{check.record.digest}"
    anyway = f"kubectl annotate --overwrite postgresql -n {ctx.namespace} {ctx.name} {skip}"
    if check.record.is_untried:
        cure = _obstacle_cure(ctx, failed)
        fix = f"To fix: {cure}{repeat}. If both images have the same glibc, ICU and locales: {anyway}"
        return Blocked(NEW_TEMPLATE, f"{failed}. {fix}", seconds=PATIENCE.total_seconds(), alarm=True, needs_user=True)
    if sort_order.DIFFERS in failed:
        return Blocked(NEW_TEMPLATE, f"{failed}. {OTHER_ORDER.format(skip=anyway)}", alarm=True, needs_user=True)
    fix = f"To fix: correct {source}{repeat}. To apply it anyway: {anyway}"
    return Blocked(NEW_TEMPLATE, f"{failed}.{kept if ctx.rollback_version else ''} {fix}", alarm=True, needs_user=True)


def _obstacle_cure(ctx: Context, failed: str) -> str:
    """Return the fix for a check that could not run.

    A standby cluster has its source's roles, so the passwords that were generated for it never work.
    """
    if not ctx.is_standby or "password authentication failed" not in failed:
        return "remove that obstacle"
    users = ctx.config.users
    names = " and ".join(secret_name(ctx, user) for user in (users.super_username, users.replication_username))
    return f"copy the passwords of this standby cluster's source into the Secrets {names}; the image check then repeats"


def _write(observed: Observed, record: Record) -> Iterator[PatchObject]:
    if observed.resource is not None and observed.resource.metadata.annotations.get(CHECK_RESULT, "") != record.text:
        changes = {CHECK_RESULT: record.text or None}
        yield annotate(observed.resource, changes, "the state of the image check changed", f"note {CHECK_RESULT}")


def _hangs(pod: Pod, now: datetime) -> bool:
    """A kubelet that cannot mount a volume reports this only in events."""
    return pod.status.phase == "Pending" and _is_older(pod.metadata.creation_timestamp, PATIENCE, now)


def _is_older(time: str | None, age: timedelta, now: datetime) -> bool:
    return now - (parse_time(time) or now) > age

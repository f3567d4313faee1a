"""Creates an ``Upgrade`` operation when the manifest has a higher major version than the server."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from pgherd.api.operation import GROUP, KIND, VERSION, Phase
from pgherd.desired.version import may_upgrade, raised_version
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.objects.templates import listed_templates
from pgherd.fields.operation_kinds import KINDS
from pgherd.plan.annotate import annotate_cluster
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.confirm import EXPIRED, due_confirmations
from pgherd.plan.operations.pod_job import is_logical, only_checks
from pgherd.plan.operations.previous_data import kept_already
from pgherd.plan.operations.steps import CreateOperation, RecordStrategy
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Manifest, PatchObject, Step
from pgherd.plan.windows import held_until_window
from pgjobs.keys import CREATED_BY, LOGICAL_UPGRADE, UPGRADE_FAILED_AT, UPGRADE_SUCCEEDED_AT

FAILED, SUCCEEDED = f"note {UPGRADE_FAILED_AT}", f"note {UPGRADE_SUCCEEDED_AT}"
"""Descriptions of the steps that record the result of an upgrade."""


def plan_version(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Create the operation for a higher version, or report why the upgrade waits."""
    for name, reason in due_confirmations(cluster):
        yield CreateOperation(reason=reason, manifest=operation_manifest(cluster, name, "Confirm", {EXPIRED: "true"}))
    version, resource = raised_version(cluster.context), cluster.observed.resource
    annotations = resource.metadata.annotations if resource is not None else {}
    yield from _strategy_record(cluster, version[1] if version else None)
    if version is None:
        rolls_back = any(
            one.spec.action == "Revert" and not one.is_finished for one in cluster.observed.operations or ()
        )
        if UPGRADE_FAILED_AT in annotations and cluster.context.server_version and not rolls_back:
            yield annotate_cluster(cluster.observed, {UPGRADE_FAILED_AT: None}, "no upgrade is pending")
        return
    present, target = version
    subject = f"PostgreSQL {present} → {target}"
    operations = cluster.observed.operations
    unfinished = [operation for operation in operations or () if _is_for(operation, target)]
    if unfinished:
        if unfinished[0].status.phase != Phase.RUNNING:
            yield _waiting(cluster, subject, unfinished[0].status.message)
        return
    if reason := _refusal(cluster, annotations.get(UPGRADE_FAILED_AT, "")):
        yield Blocked(subject, f"{reason}; the members keep {present}", needs_user=UPGRADE_FAILED_AT in annotations)
        return
    if obstacle := kept_templates(cluster):
        yield Blocked(subject, obstacle, needs_user=True)
        return
    if annotations.get(LOGICAL_UPGRADE) == target:
        fix = "To fix: set spec.postgresql.version to the running version, or run pgherd upgrade again"
        yield Blocked(subject, f"the operation of its logical upgrade is gone. {fix}", needs_user=True)
        return
    if operations is None:
        yield Blocked(subject, no_operations(cluster, "an upgrade"), needs_user=True)
        return
    name = upgrade_name(cluster.observed.key.name, target, operations)
    manifest = operation_manifest(cluster, name, "Upgrade", {"from": present, "to": target})
    yield CreateOperation(reason=f"spec.postgresql.version is {target}, and {present} runs", manifest=manifest)


def kept_templates(cluster: Cluster) -> str:
    """Return why templates prevent an upgrade; empty if there are none."""
    if not (cluster.context.postgresql.spec.templates or listed_templates(cluster.observed.resource)):
        return ""
    return "an upgrade cannot carry closed databases. To fix: remove spec.templates until it has ended; branches stay"


def _strategy_record(cluster: Cluster, target: str | None) -> Iterator[PatchObject]:
    """Record a logical upgrade until it has a result, because its operation can be removed without one."""
    observed = cluster.observed
    annotations = observed.resource.metadata.annotations if observed.resource is not None else {}
    recorded = wanted = annotations.get(LOGICAL_UPGRADE)
    if target and any(_is_for(one, target) and is_logical(one) for one in observed.operations or ()):
        wanted = target
    elif UPGRADE_FAILED_AT in annotations or (cluster.context.server_version and recorded != target):
        wanted = None
    if wanted != recorded:
        reason = "it follows the upgrade's operation"
        yield annotate_cluster(cluster.observed, {LOGICAL_UPGRADE: wanted}, reason, RecordStrategy)


def upgrade_name(cluster: str, target: str, operations: Iterable[PostgresOperation]) -> str:
    """Return the name of the next upgrade to ``target``.

    The command line gives a logical upgrade this name. An operator that sees the new version before that operation
    therefore cannot add an upgrade in place: the API server refuses the duplicate.
    """
    taken, number = {operation.metadata.name for operation in operations}, 1
    while (name := f"{cluster}-upgrade-{target}-{number}") in taken:
        number += 1
    return name


def no_operations(cluster: Cluster, what: str) -> str:
    if reason := cluster.observed.unread.get(KIND):
        fix = f"grant the operator the rules of its chart for {GROUP}"
        return f"{what} needs a {KIND}, and the operator may not list these: {reason}. To fix: {fix}"
    return f"{what} needs the kind {KIND}. To fix: pgherd crd | kubectl apply --server-side -f -"


def operation_manifest(cluster: Cluster, name: str, action: str, arguments: dict[str, str]) -> Manifest:
    key, resource = cluster.observed.key, cluster.observed.resource
    # An import or export continues on a resource that was created again.
    binding = {"manifestUid": resource.metadata.uid} if resource is not None and KINDS[action].runs_once else {}
    return {
        "apiVersion": f"{GROUP}/{VERSION}",
        "kind": KIND,
        "metadata": {"name": name, "namespace": key.namespace, "annotations": {CREATED_BY: "operator"}},
        "spec": {"cluster": key.name, "action": action, "arguments": arguments, **binding},
    }


def _waiting(cluster: Cluster, subject: str, message: str) -> Blocked:
    """Report why the upgrade waits. A required user action takes precedence over the maintenance window."""
    if kept := kept_already(cluster, "upgrade", unique_only=True):
        return Blocked(subject, kept, needs_user=True)
    return held_until_window(cluster, "upgrade", subject) or Blocked(subject, message or "it begins in the next pass")


def _refusal(cluster: Cluster, failed_at: str) -> str:
    """Return why the operator does not upgrade automatically; empty if it may."""
    if not may_upgrade(cluster.context):
        return "the option major_version_upgrade_mode is off, and the team is not in its allow list"
    if cluster.context.is_standby:
        return "a standby cluster cannot be upgraded; upgrade its source, then recreate the standby"
    if failed_at:
        cause = _last_message(cluster, failed_at)
        return (
            f"an upgrade failed, was cancelled or was rolled back at {failed_at}{cause}. To fix: set "
            "spec.postgresql.version to the running version, or run pgherd upgrade again. Removing the annotation "
            f"{UPGRADE_FAILED_AT} starts an upgrade in place"
        )
    return ""


def _last_message(cluster: Cluster, failed_at: str) -> str:
    """Return the message of the operation that ended at or after that time, or where to find it if it was deleted."""
    operations = (one for one in cluster.observed.operations or () if not only_checks(one))
    changes = [one.status for one in operations if one.spec.action in ("Upgrade", "Revert")]
    messages = {status.completion_time or "": status.message for status in changes}
    if (last := max(messages, default="")) and last >= failed_at:
        return f": {messages[last]}"
    return f", see pgherd history {cluster.observed.key.name}"


def _is_for(operation: PostgresOperation, version: str) -> bool:
    desired = operation.spec.action == "Upgrade" and operation.spec.arguments.get("to") == version
    return desired and not only_checks(operation) and not operation.is_finished

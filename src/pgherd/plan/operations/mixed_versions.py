"""The one rule for mixed versions. It takes the place of code for the jobs and the operations of earlier versions.

1. While a member runs an earlier image of pgherd, the cluster gets no job that replaces or deletes data. Such an image
   may ignore the arguments that limit a deletion. Spilo is not an earlier image.
2. An operation whose record has no stage is neither resumed nor cleaned up, because its point of no return is unknown.

All other work continues, above all the rolling update that ends the first case.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from pgherd.api.conditions import Reason
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.api.operation import Phase
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.errors import Fault
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.observed import Observed
from pgherd.facts.reports.member_settings import has_earlier_image
from pgherd.fields.operation_stages import CURES, stage_of
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.pod_job import only_checks
from pgherd.plan.operations.progress import Progress, failed, pending
from pgherd.plan.operations.steps import RunTransfer
from pgherd.plan.plan import Blocked

BESIDE_HELD = (*CURES, "Switchover")
"""The actions that do not wait for an operation that is left alone."""
FINISH = "To fix: finish or cancel it with the version of pgherd that began it"
CHECK_CRD = "If this version began it, the CRD is outdated: pgherd crd | kubectl apply --server-side -f -"


def earlier_image_warnings(observed: Observed, ctx: Context) -> Iterator[FieldWarning]:
    """Name the members with an earlier image, and the image that they need."""
    members = [one for one in observed.instances if has_earlier_image(one)]
    if not members:
        return
    # The effective manifest keeps the running image until the new one has passed its check.
    pinned = (observed.manifest if isinstance(observed.manifest, Postgresql) else ctx.postgresql).spec.docker_image
    desired = pinned or ctx.config.docker_image
    if all(one.images.get("postgres") != desired for one in members):
        fix = f"wait for the rolling update to {desired}"
    else:
        field = "spec.dockerImage" if pinned else "the option docker_image"
        fix = f"set {field} to the image pgherd/postgres of the operator's version, instead of {desired}"
    problem = "is from an earlier version of pgherd, so it gets no job that replaces or deletes data"
    subject = f"the image of {', '.join(one.name for one in members)}"
    yield FieldWarning(Reason.EARLIER_IMAGE, Fault(subject, problem, fix))


def unless_image_is_earlier(cluster: Cluster, operation: PostgresOperation, progress: Progress) -> Progress:
    """Return what the operation does instead of ``progress`` while a member has an earlier image.

    A user's request fails, because it must not surprise hours later. The operator's own ones wait.
    """
    warning = next(earlier_image_warnings(cluster.observed, cluster.context), None)
    if warning is None or not _needs_current_image(operation):
        return progress
    if operation.runs_beside_queue and operation.is_running:
        # The applications' Secrets must still follow a worker that runs.
        others = tuple(step for step in progress.act if not isinstance(step, RunTransfer))
        if others == progress.act:
            return progress
        return replace(progress, message=warning.message, act=others, recheck=False)
    is_past_return = operation.stage is not None and stage_of(operation.spec.action, operation.stage).is_irreversible
    has_ended = progress.phase in (Phase.SUCCEEDED, Phase.FAILED) and not progress.act
    if is_past_return or has_ended:
        return progress
    if operation.is_of_operator and not operation.is_running:
        return pending(warning.message, recheck=False)
    return failed(warning.message)


def _needs_current_image(operation: PostgresOperation) -> bool:
    """Only a current image keeps diverged data, and the rolling update may be waiting for that member."""
    deletes_data = operation.spec.action == "Confirm" and not operation.diverged
    return operation.kind.replaces_data or operation.runs_beside_queue or deletes_data


def is_left_alone(operation: PostgresOperation) -> bool:
    """True for an upgrade, a restore, a rollback or a transfer whose record has no stage."""
    has_job = (operation.kind.replaces_data and not only_checks(operation)) or operation.runs_beside_queue
    return has_job and operation.has_earlier_record


def answer_earlier_record(operation: PostgresOperation) -> Progress:
    """Return the status of an operation whose record has no stage. It takes no step."""
    if is_left_alone(operation):
        message = f"an earlier version began it, so it is left alone. {FINISH}. {CHECK_CRD}"
        return Progress(Phase.RUNNING, message, recheck=False)
    return failed(f"an earlier version began it. To fix: repeat the request. {CHECK_CRD}")


def held_pods(observed: Observed) -> Iterator[Blocked]:
    """Hold the rolling update back for each operation that is left alone. A new pod would lose its job."""
    for operation in filter(is_left_alone, observed.operations or ()):
        reason = f"an earlier version began PostgresOperation {operation.metadata.name}. {FINISH}"
        yield Blocked("the rolling update", reason, needs_user=True)

"""The service account of the pods and its role binding: one pair per namespace, shared by all clusters in it.

They are created if missing, without labels or owners (spec objects 11). They are never replaced or deleted, because
users may have added image pull secrets or cloud annotations. Only the role of ``irsa_role_arn`` is kept up to date.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.desired.pods.service_account import account_name, desired_shared
from pgherd.errors import Fault
from pgherd.facts.account_role import IRSA_ANNOTATION
from pgherd.facts.observed import Observed
from pgherd.plan.annotate import Target, annotate
from pgherd.plan.apply import MISSING
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Apply, Step
from pgjobs.keys import ROLLING_UPDATE_FLAG, WRITTEN_ROLE

SHARED_KINDS = ("ServiceAccount", "RoleBinding")


def plan_service_account(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Create missing objects. One that cannot be read may still exist, so it does not block the pods."""
    for manifest in desired_shared(cluster.context):
        kind, name = manifest["kind"], manifest["metadata"]["name"]
        if reason := cluster.observed.unread.get(kind):
            yield Blocked(f"{kind}/{name}", f"cannot check whether it exists ({reason})")
        elif name not in cluster.observed.surroundings.get(kind, frozenset()):
            yield Apply(reason=MISSING, manifest=manifest)


def plan_account_role(cluster: Cluster) -> Iterator[Step]:
    """Set or remove the IAM role of an existing account, unless a user has chosen it."""
    role, desired = cluster.observed.account_role, cluster.config.aws_or_gcp.irsa_role_arn
    if role is not None and role.is_outdated(cluster.config):
        namespace, name = cluster.observed.key.namespace, account_name(cluster.context)
        account = Target("ServiceAccount", namespace, name, role.uid, role.resource_version)
        changes = dict.fromkeys((IRSA_ANNOTATION, WRITTEN_ROLE), desired or None)
        what = f"{'set' if desired else 'remove'} the annotation {IRSA_ANNOTATION}"
        yield annotate(account, changes, "it differs from the option irsa_role_arn", what, if_unchanged=True)


def account_role_warnings(observed: Observed, ctx: Context) -> Iterator[FieldWarning]:
    """Name the pods that lack the account's role, which EKS injects only into new pods.

    They are not recreated: they may work with another identity, and an update of the operator restarts no pod.
    """
    desired, role = ctx.config.aws_or_gcp.irsa_role_arn, observed.account_role
    if not desired or role is None or role.arn != desired:
        return
    pods = [pod.metadata.name for pod in observed.pods if all(one.aws_role != desired for one in pod.spec.containers)]
    if pods:
        problem = f"has not reached {', '.join(pods)}, because EKS gives the role only to new pods"
        fix = f"run kubectl -n {ctx.namespace} annotate pod {' '.join(pods)} {ROLLING_UPDATE_FLAG}=true"
        yield FieldWarning("RoleNotInjected", Fault("configuration.aws_or_gcp.irsa_role_arn", problem, fix))

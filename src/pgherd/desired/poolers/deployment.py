"""Connection poolers: the Deployment with PgBouncer, its service, its user list (spec objects 9).

Where PgBouncer runs as a sidecar there is no Deployment (:mod:`pgherd.desired.poolers.container`).

Invariant: every change of the pod template replaces the pooler pods, and each replaced pod cuts its clients off. So the
template holds nothing that may change without need: lists are sorted, and nothing here is random.
"""

from __future__ import annotations

from pgherd.desired.annotations import inherited_annotations, shared_pod_annotations, workload_annotations
from pgherd.desired.context import Context
from pgherd.desired.databases.secrets import encoded_secret
from pgherd.desired.labels import base_labels, pooler_labels, pooler_selector
from pgherd.desired.manifest import Manifest, present, without_nulls
from pgherd.desired.names import ServiceRole, pooler_auth_secret, pooler_name
from pgherd.desired.network.disruption_budgets import desired_pooler_budget
from pgherd.desired.network.services import exposure, service_annotations, service_spec
from pgherd.desired.owners import child_metadata, secret_metadata
from pgherd.desired.pods.affinity import pod_affinity, tolerations
from pgherd.desired.pods.containers import grace_period
from pgherd.desired.pods.security import pooler_security
from pgherd.desired.pods.tls import certificates
from pgherd.desired.poolers.auth_type import with_auth_type
from pgherd.desired.poolers.container import GROUP, OWN_POD, PLACES, USER, pooler_container, sidecar_label
from pgherd.desired.poolers.settings import (
    pooler_instances,
    pooler_section,
    pooler_user,
    runs_beside_postgresql,
    sidecar_poolers,
)
from pgherd.desired.poolers.user_list import desired_passwords, desired_version
from pgherd.facts.databases.user_lists import FILE, user_list_text
from pgherd.facts.instances import WRITTEN_BY_OTHERS
from pgjobs.keys import ROTATED, USER_LIST_VERSION

READ_AT_START = (ROTATED, USER_LIST_VERSION)
"""Annotations of the pod template that change with the logins, which PgBouncer reads only when it starts."""
MIN_READY_SECONDS = 10
"""Time in which clients of a replaced pod connect to the others, before the next pod is replaced."""
MANY = 4
"""From this number of pods, Kubernetes' default of 25% replaces several at once."""
ONE_AT_A_TIME = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
"""Without a surge, because anti-affinity may leave no node for another pod."""


def desired_pooler(ctx: Context, role: ServiceRole) -> tuple[Manifest, ...]:
    """Return the objects of one pooler, in the order of creation, without the user list that database pods mount."""
    if runs_beside_postgresql(ctx):
        return (desired_pooler_service(ctx, role),)
    return (
        *(() if role in sidecar_poolers(ctx) else (desired_pooler_auth_secret(ctx, role),)),
        desired_pooler_budget(ctx, role),
        desired_pooler_deployment(ctx, role),
        desired_pooler_service(ctx, role),
    )


def desired_pooler_auth_secret(ctx: Context, role: ServiceRole) -> Manifest:
    """Return the Secret with PgBouncer's ``userlist.txt``.

    :raises LookupError: the context lacks the credential of the pooler's role.
    """
    annotations = {**inherited_annotations(ctx), **_user_list_version(ctx, role)}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": secret_metadata(
            ctx, pooler_auth_secret(ctx, role), labels=pooler_labels(ctx, role), annotations=annotations
        ),
        "type": "Opaque",
        "data": {FILE: encoded_secret(user_list_text(desired_passwords(ctx)))},
    }


def desired_pooler_service(ctx: Context, role: ServiceRole) -> Manifest:
    exposed = exposure(ctx, role, pooler=True)
    name = pooler_name(ctx, role)
    selector, port = pooler_backend(ctx, role, as_sidecar=runs_beside_postgresql(ctx))
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": child_metadata(
            ctx,
            name,
            labels=pooler_selector(ctx, role),
            annotations=service_annotations(ctx, role, exposed, pooler=True),
        ),
        "spec": service_spec(ctx, exposed, name, selector, port),
    }


def pooler_backend(ctx: Context, role: ServiceRole, *, as_sidecar: bool) -> tuple[dict[str, str], int]:
    """Return the selector of the pods with PgBouncer, and its port there."""
    if as_sidecar:
        return {**base_labels(ctx), **sidecar_label(ctx)}, PLACES[role].port
    return {"connection-pooler": pooler_name(ctx, role)}, OWN_POD.port


def desired_pooler_deployment(ctx: Context, role: ServiceRole) -> Manifest:
    """Return the Deployment.

    :raises pgherd.errors.ManifestError: a quantity cannot be read.
    """
    section = pooler_section(ctx)
    annotations = {key: text for key, text in (section.pod_annotations or {}).items() if key not in WRITTEN_BY_OTHERS}
    template_metadata = {
        "namespace": ctx.namespace,
        "labels": {**(section.pod_labels or {}), **pooler_labels(ctx, role)},
        "annotations": {
            **shared_pod_annotations(ctx),
            **annotations,
            **_rotation(ctx),
            **_user_list_version(ctx, role),
        },
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": child_metadata(
            ctx, pooler_name(ctx, role), labels=pooler_labels(ctx, role), annotations=workload_annotations(ctx)
        ),
        "spec": {
            "replicas": 0 if ctx.postgresql.spec.hibernated else pooler_instances(ctx),
            "minReadySeconds": MIN_READY_SECONDS,
            **({"strategy": ONE_AT_A_TIME} if _goes_without_surge(ctx) else {}),
            "selector": {"matchLabels": pooler_selector(ctx, role)},
            "template": {"metadata": present(template_metadata), "spec": _pod(ctx, role)},
        },
    }


def _goes_without_surge(ctx: Context) -> bool:
    """The only pod keeps its surge, because clients would have no pooler until the new pod is ready."""
    kubernetes = ctx.config.kubernetes
    is_apart = kubernetes.enable_pod_antiaffinity and not kubernetes.pod_antiaffinity_preferred_during_scheduling
    return pooler_instances(ctx) >= (2 if is_apart else MANY)


def _rotation(ctx: Context) -> dict[str, str]:
    """PgBouncer reads its login when it starts, so pods are replaced after each rotation of its role."""
    credential = ctx.credentials.get(pooler_user(ctx))
    return {ROTATED: credential.rotated} if credential is not None and credential.rotated else {}


def _user_list_version(ctx: Context, role: ServiceRole) -> dict[str, str]:
    version = desired_version(ctx, role).text
    return {USER_LIST_VERSION: version} if version else {}


def _pod(ctx: Context, role: ServiceRole) -> Manifest:
    auth = pooler_auth_secret(ctx, role)
    tls, section, selector = certificates(ctx), pooler_section(ctx), pooler_selector(ctx, role)
    spread = without_nulls(section.topology_spread_constraints or [])
    return present(
        {
            "serviceAccountName": ctx.config.kubernetes.pod_service_account_name,
            "automountServiceAccountToken": bool(ctx.config.connection_pooler.connection_pooler_mount_token),
            "priorityClassName": section.priority_class_name
            or ctx.postgresql.spec.pod_priority_class_name
            or ctx.config.kubernetes.pod_priority_class_name,
            "terminationGracePeriodSeconds": grace_period(ctx),
            "securityContext": pooler_security(ctx, USER, GROUP),
            "tolerations": tolerations(ctx) if section.tolerations is None else without_nulls(section.tolerations),
            "affinity": pod_affinity(ctx, selector, section.node_affinity),
            "topologySpreadConstraints": [{"labelSelector": {"matchLabels": selector}, **one} for one in spread],
            "containers": [with_auth_type(ctx, pooler_container(ctx, role, OWN_POD))],
            "volumes": [{"name": auth, "secret": {"secretName": auth}}, *(tls.volumes if tls else ())],
        }
    )

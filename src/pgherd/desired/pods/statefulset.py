"""The StatefulSet of the members (spec objects 4).

Update strategy ``OnDelete``: writing a new template restarts nothing. Pods are recreated one by one by the planner.
"""

from __future__ import annotations

from pgherd.api.manifest.volume import Volume, WalVolume
from pgherd.api.quantity import canonical
from pgherd.desired.annotations import inheritance_record, inherited_annotations, pod_annotations, workload_annotations
from pgherd.desired.context import Context
from pgherd.desired.labels import base_labels, full_labels, overwritten_selector_labels
from pgherd.desired.manifest import Manifest, present, without_nulls
from pgherd.desired.names import ServiceRole, service_name
from pgherd.desired.owners import child_metadata, owner_references
from pgherd.desired.pods.affinity import member_placement, tolerations
from pgherd.desired.pods.containers import PORTS, container_ports, grace_period
from pgherd.desired.pods.extensions import extension_containers
from pgherd.desired.pods.postgres_environment import postgres_environment
from pgherd.desired.pods.resources import postgres_resources
from pgherd.desired.pods.security import container_security, pod_security, with_security
from pgherd.desired.pods.sidecars import sidecars, unique_mounts
from pgherd.desired.pods.volumes import POSTGRES, PodVolumes, data_mount, pod_volumes
from pgherd.desired.pods.wal_volume import wal_environment, wal_mounts
from pgherd.desired.poolers.container import pooler_sidecars, sidecar_label, user_list_volumes
from pgherd.desired.replicas import replica_count
from pgherd.facts.volumes.volume_layout import VolumeLayout
from pgjobs.keys import CREATED_FOR_CLONE, CREATED_FOR_WAL

_FIXED_PORTS = {"PGPORT": "5432", "APIPORT": "8008"}
_POD_MANAGEMENT = {"ordered_ready": "OrderedReady", "parallel": "Parallel"}


def desired_statefulset(ctx: Context) -> Manifest:
    """Return the StatefulSet.

    :raises pgherd.errors.ManifestError: a field cannot be used; the message names it and the fix.
    """
    _refuse_overwritten_selector(ctx)
    _refuse_disabled_containers(ctx)
    _refuse_moved_ports(ctx)
    metadata = child_metadata(
        ctx, ctx.name, labels=full_labels(ctx), annotations={**workload_annotations(ctx), **inheritance_record(ctx)}
    )
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": metadata,
        "spec": {
            "replicas": replica_count(ctx),
            "serviceName": service_name(ctx, ServiceRole.MASTER),
            "podManagementPolicy": _pod_management_policy(ctx),
            "updateStrategy": {"type": "OnDelete"},
            "persistentVolumeClaimRetentionPolicy": _claim_retention(ctx),
            "selector": {"matchLabels": base_labels(ctx)},
            "template": pod_template(ctx),
            "volumeClaimTemplates": _claim_templates(ctx),
        },
    }


def pod_template(ctx: Context) -> Manifest:
    """``spec.template`` of the StatefulSet.

    :raises pgherd.errors.ManifestError: as :func:`desired_statefulset`.
    """
    spec = ctx.postgresql.spec
    volumes = pod_volumes(ctx)
    containers = [_postgres_container(ctx, volumes), *sidecars(ctx, volumes).containers, *pooler_sidecars(ctx)]
    pod = present(
        {
            "serviceAccountName": ctx.config.kubernetes.pod_service_account_name,
            "terminationGracePeriodSeconds": grace_period(ctx),
            "tolerations": tolerations(ctx),
            **member_placement(ctx),
            "schedulerName": spec.scheduler_name,
            "priorityClassName": spec.pod_priority_class_name or ctx.config.kubernetes.pod_priority_class_name,
            "initContainers": [*_init_containers(ctx), *extension_containers(ctx)],
            "containers": containers,
            "volumes": [*volumes.volumes, *user_list_volumes(ctx)],
        }
    )
    # The namespace is what the Zalando operator writes, and removing a field from a template is a change.
    labels = {**full_labels(ctx), **sidecar_label(ctx)}
    metadata = {"namespace": ctx.namespace, "labels": labels, "annotations": pod_annotations(ctx)}
    return {"metadata": present(metadata), "spec": {**pod, "securityContext": pod_security(ctx)}}


def _postgres_container(ctx: Context, volumes: PodVolumes) -> Manifest:
    spec, kubernetes = ctx.postgresql.spec, ctx.config.kubernetes
    resources, _ = postgres_resources(ctx)
    return present(
        {
            "name": POSTGRES,
            "image": spec.docker_image or ctx.config.docker_image,
            "imagePullPolicy": "IfNotPresent",
            "ports": container_ports(*PORTS),
            "env": [*postgres_environment(ctx), *wal_environment(ctx)],
            "envFrom": without_nulls(spec.env_from or []),
            "resources": resources,
            "volumeMounts": unique_mounts([data_mount(ctx), *wal_mounts(ctx), *volumes.mounts(POSTGRES)]),
            "securityContext": container_security(ctx, database=True),
            "readinessProbe": _READINESS if kubernetes.enable_readiness_probe else None,
            "livenessProbe": without_nulls(spec.liveness_probe or kubernetes.liveness_probe),
        }
    )


_READINESS: Manifest = {
    "httpGet": {"path": "/readiness", "port": 8008, "scheme": "HTTP"},
    "initialDelaySeconds": 6,
    "periodSeconds": 10,
    "timeoutSeconds": 5,
    "successThreshold": 1,
    "failureThreshold": 3,
}


def _init_containers(ctx: Context) -> list[Manifest]:
    """Return the manifest's init containers, without adding variables, mounts, resources or privileges."""
    containers: list[Manifest] = without_nulls(ctx.postgresql.spec.init_containers or [])
    for index, container in enumerate(containers):
        for key in ("name", "image"):
            if not container.get(key):
                raise ctx.fault(f"spec.initContainers[{index}].{key}", "is missing", fix="give it a value")
    return [with_security(ctx, container) for container in containers]


def _claim_templates(ctx: Context) -> list[Manifest]:
    annotations = inherited_annotations(ctx) | ({CREATED_FOR_CLONE: ctx.uid} if ctx.is_temporary_clone else {})
    metadata = {"name": VolumeLayout.VOLUME, "labels": full_labels(ctx), "annotations": annotations}
    templates = [{"metadata": present(metadata), "spec": claim_spec(ctx)}]
    if volume := ctx.wal.volume:
        own = {"name": VolumeLayout.WAL_VOLUME, "annotations": {**annotations, CREATED_FOR_WAL: "true"}}
        templates.append({"metadata": {**metadata, **own}, "spec": _claim_spec(ctx, "spec.walVolume", volume)})
    return templates


def claim_spec(ctx: Context) -> Manifest:
    """Return the spec of a data volume claim. Raises ManifestError for a size that cannot be read."""
    volume = ctx.postgresql.spec.volume
    return present({**_claim_spec(ctx, "spec.volume", volume), "selector": without_nulls(volume.selector)})


def _claim_spec(ctx: Context, field: str, volume: Volume | WalVolume) -> Manifest:
    try:
        size = canonical(volume.size)
    except ValueError:
        raise ctx.fault(
            f"{field}.size", "is not a Kubernetes quantity", fix="write it like 10Gi", value=volume.size
        ) from None
    return present(
        {
            "accessModes": ["ReadWriteOnce"],
            "volumeMode": "Filesystem",
            "resources": {"requests": {"storage": size}},
            "storageClassName": volume.storage_class,
        }
    )


def _claim_retention(ctx: Context) -> Manifest:
    """Return Kubernetes' claim retention policy, which is separate from the operator's own deletion (spec objects 12).

    A cluster scaled to zero retains its claims, because ``whenScaled`` would delete the last copy of the data.
    Kubernetes deletes a StatefulSet with its owners, so ``whenDeleted`` must not take claims that outlive the cluster.
    """
    options = ctx.config.kubernetes
    policy = options.persistent_volume_claim_retention_policy or {}
    may_delete = options.enable_persistent_volume_claim_deletion or ctx.is_temporary_clone or not owner_references(ctx)
    may_delete = may_delete and not ctx.postgresql.spec.deletion_protection
    return {
        "whenDeleted": "Delete" if policy.get("when_deleted") == "delete" and may_delete else "Retain",
        "whenScaled": "Delete" if policy.get("when_scaled") == "delete" and replica_count(ctx) else "Retain",
    }


def _pod_management_policy(ctx: Context) -> str:
    policy = ctx.config.kubernetes.pod_management_policy
    if policy not in _POD_MANAGEMENT:
        raise ctx.fault(
            "configuration.kubernetes.pod_management_policy",
            "is unknown",
            fix="choose ordered_ready or parallel",
            value=policy,
        )
    return _POD_MANAGEMENT["parallel" if ctx.starts_in_parallel else policy]


def _refuse_overwritten_selector(ctx: Context) -> None:
    for key, value in overwritten_selector_labels(ctx).items():
        raise ctx.fault(
            f"metadata.labels[{key}]",
            "is an inherited label and would replace a label that selects the pods",
            fix="take the key out of inherited_labels or remove the label from the resource",
            value=value,
        )


def _refuse_moved_ports(ctx: Context) -> None:
    """A member on another port starts and looks healthy, but is unreachable unless a sidecar forwards to it."""
    for index, variable in enumerate(ctx.postgresql.spec.env or ()):
        port = _FIXED_PORTS.get(variable["name"])
        is_moved = port and (variable.get("value") or port) != port
        if is_moved and not sidecars(ctx, pod_volumes(ctx)).containers:
            raise ctx.fault(
                f"spec.env[{index}].value",
                f"changes {variable['name']}, but Services and the operator connect to port {port}",
                fix="remove the variable; spec.additionalServices can offer another port",
            )


def _refuse_disabled_containers(ctx: Context) -> None:
    """Switched off in the configuration, they only keep a StatefulSet from being created."""
    if ctx.statefulset_exists:
        return
    spec, kubernetes = ctx.postgresql.spec, ctx.config.kubernetes
    for path, containers, option, enabled in (
        ("spec.initContainers", spec.init_containers, "enable_init_containers", kubernetes.enable_init_containers),
        ("spec.sidecars", spec.sidecars, "enable_sidecars", kubernetes.enable_sidecars),
    ):
        if containers and enabled is False:
            raise ctx.fault(path, f"is switched off by {option}", fix="remove it or switch the option on")

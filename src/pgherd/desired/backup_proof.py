"""The CronJob that verifies each new base backup by restoring it.

Its pod accesses the archive with a member's image, environment, service account and Secrets. It lacks the labels by
which Services, budgets and Patroni find members. It has an ephemeral volume of a member's size.

So it has only what a recovery after the loss of the cluster has. A restore inside a member could fill its volume.
Individual Jobs would need another permission, and state in the operator. The operator reads the result from the
CronJob's status, and the details are in ``proof.json`` next to the backup.
"""

from __future__ import annotations

from pgherd.api.quantity import canonical
from pgherd.desired.annotations import job_pod_annotations, shared_pod_annotations
from pgherd.desired.context import Context
from pgherd.desired.labels import proof_labels
from pgherd.desired.manifest import Manifest, present, without_nulls
from pgherd.desired.names import proof_job_name
from pgherd.desired.owners import child_metadata
from pgherd.desired.pods.affinity import node_affinity, tolerations
from pgherd.desired.pods.extensions import extension_containers
from pgherd.desired.pods.postgres_environment import postgres_environment
from pgherd.desired.pods.resources import RequestedResources, container_resources, postgres_defaults
from pgherd.desired.pods.security import container_security, pod_security
from pgherd.desired.pods.statefulset import claim_spec
from pgherd.desired.pods.volumes import POSTGRES, Placement, pod_volumes
from pgherd.facts.volumes.volume_layout import VolumeLayout

#: Seconds for which a finished pod keeps its log, and its volume.
_TTL = 3600
_SERVER_VARIABLES = frozenset({"SPILO_CONFIGURATION"})
"""Omitted, because the CronJob would otherwise change with every parameter."""
_SHAREABLE_VOLUMES = frozenset({"emptyDir", "secret", "configMap", "projected", "image"})
"""Volume types that several pods can mount, including archive credentials. A claim may be exclusive to the member."""


def is_proved(ctx: Context) -> bool:
    """True if the cluster's backups are restored to prove them."""
    enabled = ctx.postgresql.spec.enable_backup_proof
    return bool(ctx.config.enable_backup_proof if enabled is None else enabled)


def desired_proof_job(ctx: Context, grown: str = "") -> Manifest | None:
    """Return the CronJob; ``None`` when it is switched off. ``grown`` replaces the manifest's volume size.

    :raises pgherd.errors.ManifestError: as the StatefulSet, whose environment it shares.
    """
    if not is_proved(ctx):
        return None
    labels, annotations = proof_labels(ctx), shared_pod_annotations(ctx)
    # A failed attempt is retried at the next scheduled time, when the outcome may differ.
    job = {"backoffLimit": 0, "ttlSecondsAfterFinished": _TTL, "template": _pod_template(ctx, grown)}
    return {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": child_metadata(ctx, proof_job_name(ctx.name), labels=labels, annotations=annotations),
        "spec": {
            "schedule": ctx.config.backup_proof_schedule,
            "concurrencyPolicy": "Forbid",
            **({"suspend": True} if ctx.postgresql.spec.hibernated else {}),
            "successfulJobsHistoryLimit": 1,
            "failedJobsHistoryLimit": 1,
            "jobTemplate": {"metadata": present({"labels": labels, "annotations": annotations}), "spec": job},
        },
    }


def _pod_template(ctx: Context, grown: str) -> Manifest:
    placements = [placement for placement in pod_volumes(ctx).placements if _is_shared(placement)]
    claim = claim_spec(ctx) | ({"resources": {"requests": {"storage": canonical(grown)}}} if grown else {})
    # No labels, because the operator uses them to find the members' claims.
    data = {"name": VolumeLayout.VOLUME, "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}
    volumes = {VolumeLayout.VOLUME: data}
    volumes |= {placement.volume["name"]: placement.volume for placement in placements}
    metadata = {"namespace": ctx.namespace, "labels": proof_labels(ctx), "annotations": job_pod_annotations(ctx)}
    pod = present(
        {
            "restartPolicy": "Never",
            "serviceAccountName": ctx.config.kubernetes.pod_service_account_name,
            "tolerations": tolerations(ctx),
            "affinity": present({"nodeAffinity": node_affinity(ctx)}),
            "initContainers": extension_containers(ctx),
            "containers": [_container(ctx, [placement.mount for placement in placements])],
            "volumes": list(volumes.values()),
        }
    )
    return {"metadata": present(metadata), "spec": {**pod, "securityContext": pod_security(ctx)}}


def _is_shared(placement: Placement) -> bool:
    return (placement.containers is None or POSTGRES in placement.containers) and bool(
        _SHAREABLE_VOLUMES & placement.volume.keys()
    )


def _container(ctx: Context, mounts: list[Manifest]) -> Manifest:
    """Return the container. Its explicit command keeps an image without this program from starting another member."""
    spec = ctx.postgresql.spec
    return present(
        {
            "name": "backup-proof",
            "image": spec.docker_image or ctx.config.docker_image,
            "imagePullPolicy": "IfNotPresent",
            "command": ["prove-backup"],
            "env": [entry for entry in postgres_environment(ctx) if entry["name"] not in _SERVER_VARIABLES],
            "envFrom": without_nulls(spec.env_from or []),
            "resources": container_resources(ctx, RequestedResources({}, {}, ""), postgres_defaults(ctx)),
            "volumeMounts": [{"name": VolumeLayout.VOLUME, "mountPath": VolumeLayout.MOUNT}, *mounts],
            "securityContext": container_security(ctx, database=True),
        }
    )

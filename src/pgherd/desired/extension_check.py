"""The pod that tries extension images before any member gets them.

It has a member's image, placement and security settings, but no data, no Secrets and no labels by which Services find
members. Its name depends on everything that it tries, so a result is never used for another change.
"""

from __future__ import annotations

from hashlib import blake2b

from pgherd.desired.annotations import shared_pod_annotations
from pgherd.desired.context import Context
from pgherd.desired.labels import full_labels
from pgherd.desired.manifest import Manifest, present
from pgherd.desired.owners import child_metadata
from pgherd.desired.pods.affinity import node_affinity, tolerations
from pgherd.desired.pods.environment import field_variable, variable
from pgherd.desired.pods.extensions import extension_containers, extension_volumes, extensions_value
from pgherd.desired.pods.postgres_environment import DATA_PATH
from pgherd.desired.pods.security import container_security, pod_security
from pgherd.desired.version import desired_version, upgrade_target
from pgherd.facts.extensions import VARIABLE

CONTAINER = "check"
NAME_SUFFIX = r"-extensions-[0-9a-f]{8}-(mount|copy)"
_RESOURCES = {"requests": {"cpu": "100m", "memory": "100Mi"}, "limits": {"cpu": "1", "memory": "1Gi"}}
_SCRATCH = {"scratch": DATA_PATH, "writable-run": "/run", "writable-tmp": "/tmp"}


def postgres_image(ctx: Context) -> str:
    return ctx.postgresql.spec.docker_image or ctx.config.docker_image


def own_libraries(ctx: Context) -> str:
    """Return the libraries that the manifest's parameters load, separated by commas."""
    parameters = ctx.postgresql.spec.postgresql.parameters or {}
    names = ("shared_preload_libraries", "session_preload_libraries")
    return ",".join(value for name, value in parameters.items() if name.lower() in names and value.strip())


def check_name(ctx: Context, *, image_volumes: bool) -> str:
    tried = repr((extensions_value(ctx), postgres_image(ctx), own_libraries(ctx), _majors(ctx)))
    digest = blake2b(tried.encode(), digest_size=4).hexdigest()
    return f"{ctx.name}-extensions-{digest}-{'mount' if image_volumes else 'copy'}"


def _majors(ctx: Context) -> list[str]:
    """Return the version of the data, and those of a pending upgrade and of a possible rollback."""
    present_version = ctx.server_version or desired_version(ctx)
    target = max(present_version, upgrade_target(ctx), key=int)
    return sorted({ctx.rollback_version or present_version, present_version, target}, key=int)


def desired_check(ctx: Context) -> Manifest:
    """Return the pod for the delivery that ``ctx.image_volumes`` selects. Raises ManifestError."""
    scratch = [({"name": name, "emptyDir": {}}, {"name": name, "mountPath": path}) for name, path in _SCRATCH.items()]
    volumes, mounts = zip(*scratch, *extension_volumes(ctx), strict=True)
    container = {
        "name": CONTAINER,
        "image": postgres_image(ctx),
        "imagePullPolicy": "IfNotPresent",
        "command": ["check-extensions", *_majors(ctx)],
        "env": [
            field_variable("POD_IP", "status.podIP"),
            variable(VARIABLE, extensions_value(ctx)),
            variable("PGHERD_LIBRARIES", own_libraries(ctx)),
            variable("PGVERSION", _majors(ctx)[-1]),
        ],
        "resources": _RESOURCES,
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": list(mounts),
        "securityContext": container_security(ctx, database=True),
    }
    pod = {
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 1,
        # The account provides the image pull Secrets.
        "serviceAccountName": ctx.config.kubernetes.pod_service_account_name,
        "automountServiceAccountToken": False,
        "tolerations": tolerations(ctx),
        "affinity": present({"nodeAffinity": node_affinity(ctx)}),
        "initContainers": extension_containers(ctx),
        "containers": [container],
        "volumes": list(volumes),
        "securityContext": pod_security(ctx),
    }
    metadata = child_metadata(
        ctx,
        check_name(ctx, image_volumes=ctx.image_volumes),
        labels={**full_labels(ctx), "application": "pgherd-extension-check"},
        annotations=shared_pod_annotations(ctx),
    )
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": present(pod)}

"""Containers next to PostgreSQL (spec objects 4.7): the manifest's, the configuration's, and scalyr's.

The first container of a name wins; later ones are dropped and reported.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from pgherd.desired.context import Context
from pgherd.desired.manifest import Manifest, present, without_nulls
from pgherd.desired.names import superuser_secret
from pgherd.desired.pods.environment import (
    Environment,
    appended,
    field_variable,
    hidden_variable,
    secret_variable,
    user_variable,
    variable,
)
from pgherd.desired.pods.resources import RequestedResources, container_resources, postgres_defaults, requested_by
from pgherd.desired.pods.security import with_security
from pgherd.desired.pods.volumes import POSTGRES, PodVolumes, data_mount
from pgherd.desired.pods.wal_volume import wal_mounts
from pgherd.desired.poolers.container import PLACES
from pgherd.desired.poolers.settings import sidecar_poolers
from pgherd.errors import Fault
from pgherd.facts.objects.fingerprint import intent


@dataclass(frozen=True)
class Sidecars:
    """Containers in order, and an error for each one that is left out because an earlier container has its name."""

    containers: tuple[Manifest, ...]
    dropped: tuple[Fault, ...]


def sidecars(ctx: Context, volumes: PodVolumes) -> Sidecars:
    """Return all sidecars, complete.

    :raises pgherd.errors.ManifestError: a sidecar of the manifest has no image, or a quantity cannot be read.
    """
    kept: dict[str, Manifest] = {}
    ours = {POSTGRES, *(PLACES[role].container for role in sidecar_poolers(ctx))}
    dropped: list[Fault] = []
    for path, container in _declared(ctx):
        name = container["name"]
        if name in kept or name in ours:
            problem = "is the name of an earlier container, so this one is left out"
            dropped.append(Fault(path, problem, "name each container once", name))
        else:
            kept[name] = _completed(ctx, container, volumes)
    return Sidecars(tuple(kept.values()), tuple(dropped))


def _declared(ctx: Context) -> Iterator[tuple[str, Manifest]]:
    """Every container, after the field or option that names it."""
    for index, container in enumerate(_from_manifest(ctx)):
        yield f"spec.sidecars[{index}].name", container
    for container in ctx.config.sidecars or ():
        yield "configuration.sidecars", without_nulls(container)
    for container in _from_images(ctx):
        yield "configuration.sidecar_docker_images", container
    for container in _scalyr(ctx):
        yield "configuration.scalyr", container


def command_digest(command: Sequence[str]) -> str:
    return intent({"command": list(command)})


def _from_manifest(ctx: Context) -> Iterator[Manifest]:
    for index, sidecar in enumerate(ctx.postgresql.spec.sidecars or ()):
        path = f"spec.sidecars[{index}]"
        if not sidecar.image:
            raise ctx.fault(f"{path}.image", "is missing", fix="name the image of the sidecar")
        name, command = sidecar.name or f"sidecar-{index}", list(sidecar.command or ())
        is_ignored = ctx.inherited.ignored_commands.get(name) == command_digest(command)
        yield present(
            {
                "name": name,
                "image": sidecar.image,
                "imagePullPolicy": "IfNotPresent",
                "command": None if is_ignored else command,
                "ports": without_nulls(sidecar.ports or []),
                "env": list(sidecar.env or ()),
                "resources": container_resources(
                    ctx, requested_by(sidecar.resources, f"{path}.resources"), postgres_defaults(ctx)
                ),
            }
        )


def _from_images(ctx: Context) -> Iterator[Manifest]:
    images = ctx.config.sidecar_docker_images or {}
    resources = (
        container_resources(ctx, RequestedResources({}, {}, "configuration"), postgres_defaults(ctx)) if images else {}
    )
    for name in sorted(images):
        yield present({"name": name, "image": images[name], "imagePullPolicy": "IfNotPresent", "resources": resources})


def _scalyr(ctx: Context) -> Iterator[Manifest]:
    scalyr = ctx.config.scalyr
    if not (scalyr.scalyr_api_key and scalyr.scalyr_image):
        return
    environment = [hidden_variable("SCALYR_API_KEY", scalyr.scalyr_api_key), variable("SCALYR_SERVER_HOST", ctx.name)]
    if scalyr.scalyr_server_url:
        environment.append(variable("SCALYR_SERVER_URL", scalyr.scalyr_server_url))
    requested = RequestedResources(
        {"cpu": scalyr.scalyr_cpu_request, "memory": scalyr.scalyr_memory_request},
        {"cpu": scalyr.scalyr_cpu_limit, "memory": scalyr.scalyr_memory_limit},
        "configuration.scalyr",
    )
    yield present(
        {
            "name": "scalyr-sidecar",
            "image": scalyr.scalyr_image,
            "imagePullPolicy": "IfNotPresent",
            "env": environment,
            "resources": container_resources(ctx, requested, postgres_defaults(ctx)),
        }
    )


def _completed(ctx: Context, container: Manifest, volumes: PodVolumes) -> Manifest:
    """Add the data volume, the pod's shared mounts, and the variables that every sidecar gets."""
    own = map(user_variable, container.get("env", ()))
    mounts = [*container.get("volumeMounts", ()), data_mount(ctx), *wal_mounts(ctx), *volumes.mounts(container["name"])]
    complete = {**container, "env": appended(_injected(ctx), own), "volumeMounts": unique_mounts(mounts)}
    return with_security(ctx, complete)


def unique_mounts(mounts: list[Manifest]) -> list[Manifest]:
    """Return the mounts without those whose path is taken: Kubernetes refuses a container with two."""
    first: dict[str, Manifest] = {}
    for mount in mounts:
        first.setdefault(mount["mountPath"], mount)
    return list(first.values())


def _injected(ctx: Context) -> Environment:
    return [
        field_variable("POD_NAME", "metadata.name"),
        field_variable("POD_NAMESPACE", "metadata.namespace"),
        variable("POSTGRES_USER", ctx.config.users.super_username),
        secret_variable("POSTGRES_PASSWORD", superuser_secret(ctx), "password"),
    ]

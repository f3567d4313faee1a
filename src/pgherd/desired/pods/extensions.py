"""The parts of a pod that deliver ``spec.extensions``.

Each image appears below :data:`IMAGES`: as an image volume, or copied there by an init container. The pod's main
program combines them with PostgreSQL in :data:`COMBINED` (``pgherd_instance.postgres.extended_installation``). A
cluster without extensions gets none of these parts.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.desired.manifest import Manifest, present
from pgherd.desired.patroni.spilo_configuration import compact_json
from pgherd.desired.pods.security import with_security
from pgherd.facts.extensions import VOLUME

IMAGES, COMBINED = "/opt/extensions", "/opt/postgresql"
_TARGET = "/pgherd-extension"
_COPY = f"""set -e
rm -rf {_TARGET}/usr
for tree in /usr/lib /usr/share; do
  mkdir -p {_TARGET}$tree
  if [ -d $tree/postgresql ]; then cp -RL $tree/postgresql {_TARGET}$tree; fi
done
chmod -R a+rX,u+w {_TARGET}/usr
"""
_AMOUNTS = {"cpu": "100m", "memory": "64Mi"}
"""Requests and limits of a copy. Equal ones keep a pod Guaranteed, and constant ones keep it resizable."""


def extensions_value(ctx: Context) -> str:
    """Return the list as JSON for the pod's environment; empty if there are no extensions."""
    extensions = ctx.postgresql.spec.extensions or ()
    entries = [present({"name": one.name, "image": one.image, "preload": one.preload}) for one in extensions]
    return compact_json(entries) if entries else ""


def extension_volumes(ctx: Context) -> Iterator[tuple[Manifest, Manifest]]:
    """Yield each volume with its mount in the database container."""
    extensions = ctx.postgresql.spec.extensions or ()
    for extension in extensions:
        image = {"image": {"reference": extension.image, "pullPolicy": "IfNotPresent"}}
        yield (
            {"name": extension.volume_name, **(image if ctx.image_volumes else {"emptyDir": {}})},
            {"name": extension.volume_name, "mountPath": f"{IMAGES}/{extension.name}", "readOnly": True},
        )
    if extensions:
        yield {"name": VOLUME, "emptyDir": {}}, {"name": VOLUME, "mountPath": COMBINED}


def extension_containers(ctx: Context) -> list[Manifest]:
    """Return the init containers that copy the images; none with image volumes."""
    containers = (
        {
            "name": extension.volume_name,
            "image": extension.image,
            "imagePullPolicy": "IfNotPresent",
            "command": ["sh", "-c", _COPY],
            "resources": {"requests": dict(_AMOUNTS), "limits": dict(_AMOUNTS)},
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "volumeMounts": [{"name": extension.volume_name, "mountPath": _TARGET}],
        }
        for extension in ctx.postgresql.spec.extensions or ()
    )
    return [] if ctx.image_volumes else [with_security(ctx, container) for container in containers]

"""The extension images that a pod has, and the nodes that can mount them as volumes."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass

from pgherd.api.manifest.checks import DATABASE_CONTAINER
from pgherd.api.manifest.extensions import Extension
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.requested_images import requested_images
from pgherd.facts.objects.shared_objects import Node

VARIABLE = "PGHERD_EXTENSIONS"
"""Variable of the database container: ``spec.extensions`` as JSON."""
VOLUME = "extended-postgresql"
_KUBELET = (1, 33)
_RUNTIMES = {"containerd": (2, 1), "cri-o": (1, 33), "localkube": (0, 0)}
"""The first versions that support image volumes."""


@dataclass(frozen=True)
class Delivered:
    """``extensions`` is the value of :data:`VARIABLE`. ``image`` is that of PostgreSQL."""

    extensions: str = ""
    image: str = ""
    image_volumes: bool = False

    @property
    def entries(self) -> tuple[Extension, ...]:
        """The decoded list; empty if it was overwritten with something else."""
        try:
            return tuple(map(Extension.model_validate, json.loads(self.extensions)))
        except (ValueError, TypeError):
            return ()


def delivered(pod: Pod) -> Delivered:
    """Read the requested image and the extensions of a database pod or its template."""
    spec = pod.spec
    container = next((container for container in spec.containers if container.name == DATABASE_CONTAINER), None)
    if container is None:
        return Delivered()
    mounted = any(volume.image is not None and volume.name.startswith("extension-") for volume in spec.volumes)
    image = requested_images(pod.metadata.annotations).get(container.name, container.image)
    return Delivered(container.extensions, image, mounted)


def have_image_volumes(nodes: Iterable[Node]) -> bool:
    """True if nodes are known, and all are new enough for image volumes. The feature may still be switched off."""
    infos = [node.status.node_info for node in nodes]
    for info in infos:
        runtime, _, version = info.container_runtime_version.partition("://")
        if (
            runtime not in _RUNTIMES
            or _version(version) < _RUNTIMES[runtime]
            or _version(info.kubelet_version) < _KUBELET
        ):
            return False
    return bool(infos)


def _version(text: str) -> tuple[int, int]:
    match = re.match(r"v?(\d+)\.(\d+)", text)
    return (int(match[1]), int(match[2])) if match else (0, 0)

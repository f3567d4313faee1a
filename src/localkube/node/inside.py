"""The environment, kubeconfig and program paths inside a container."""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from localkube.api import Object
from localkube.node.environment import ConfigError, container_environment
from localkube.node.images import Image, Images
from localkube.node.sandbox import Sandbox
from localkube.node.volumes import Volumes
from localkube.quantities import amount

SYSTEM_PATH = "/usr/local/bin:/usr/bin:/bin:/usr/local/sbin:/usr/sbin:/sbin"


@dataclass(frozen=True)
class PodContext:
    """The parts of the pod and node that a container needs."""

    directory: Path
    cache: Path
    images: Images
    sandbox: Sandbox
    volumes: Volumes
    address: str
    api_server: dict[str, str]
    record_event: Callable[..., None]
    """``(reason, message, warning=False)`` on the pod."""
    may_restart: Callable[[], Awaitable[None]]
    """Returns when a restart is not held back by a fault hook."""


def environment(context: PodContext, container: Object, root: Path, image: Image) -> dict[str, str]:
    """Build the container's environment, and write the kubeconfig that it refers to.

    :raises ConfigError: for a missing Secret, ConfigMap or key that is not optional, or a missing service.
    """
    pod = context.volumes.sources.pod
    preset = {
        "HOSTNAME": pod["spec"].get("hostname") or pod["metadata"]["name"],
        "HOME": str(root / "home/postgres"),
        "LANG": "C.UTF-8",
        "TMPDIR": str(root / "tmp"),
        "PGHERD_POD_ROOT": str(root),
        "PGHERD_LISTEN_ADDRESS": context.address,
        "KUBECONFIG": str(root / "etc/kubeconfig"),
        "PATRONI_KUBERNETES_CONTEXT": "default",
        "PATH": SYSTEM_PATH,
        **image.variables,
    }
    if limit := memory_limit(container):
        # Nothing enforces it here; a server that knows it stays within it.
        preset["PGHERD_MEMORY_LIMIT"] = str(limit)
    if context.sandbox.pythonpath:
        preset["PYTHONPATH"] = context.sandbox.pythonpath
    context.volumes.write(root / "etc/kubeconfig", _kubeconfig(context).encode(), 0o600)
    variables = container_environment(context.volumes.sources, container, preset)
    for name, directory in image.folders.items():
        if variables.get(name):
            variables[name] = str(root / variables[name].lstrip("/"))
            continue
        context.volumes.make_directory(context.volumes.home / directory)
        variables[name] = str(context.volumes.home / directory)
    for name in image.services:
        if name in variables:
            variables[name] = context.volumes.sources.service_address(variables[name])
    for name in image.hosts:
        if variables.get(name):
            with contextlib.suppress(ConfigError):
                variables[name] = context.volumes.sources.service_address(variables[name])
    major = image.postgresql_major(variables)
    postgresql = f"{root}/usr/lib/postgresql/{major}/bin:" if major else ""
    variables["PATH"] = f"{root}/usr/bin:{postgresql}{variables['PATH']}"
    return variables


def memory_limit(container: Object) -> int | None:
    """``resources.limits.memory`` in bytes; None without one. Raises ConfigError when it is no quantity."""
    text = str(((container.get("resources") or {}).get("limits") or {}).get("memory") or "")
    if not text:
        return None
    try:
        return amount(text)
    except ValueError as error:
        raise ConfigError(f"resources.limits.memory {error}") from None


def _kubeconfig(context: PodContext) -> str:
    namespace = context.volumes.sources.pod["metadata"]["namespace"]
    named = [
        ("clusters", "cluster", context.api_server),
        ("users", "user", {"token": context.volumes.token}),
        ("contexts", "context", {"cluster": "default", "user": "default", "namespace": namespace}),
    ]
    lists = {plural: [{"name": "default", kind: body}] for plural, kind, body in named}
    return json.dumps({"apiVersion": "v1", "kind": "Config", "current-context": "default", **lists})


def resolve(root: Path, argv: Sequence[str]) -> list[str]:
    """Resolve an absolute program path in the container's root if it exists there, else on the host."""
    there = root / argv[0].lstrip("/")
    return [str(there), *argv[1:]] if argv[0].startswith("/") and os.access(there, os.X_OK) else list(argv)

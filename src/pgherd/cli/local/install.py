"""The objects that the operator needs, and the first cluster, on a fresh local Kubernetes."""

from __future__ import annotations

import asyncio
import urllib.error
import urllib.request
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pgherd.api.crd import crds
from pgherd.cli.changes.apply import ApplyOptions, apply_file
from pgherd.cli.local import etcd
from pgherd.cli.local.home import ARCHIVE, LOGICAL_BACKUP, POOLER, Home, LocalSettings, image
from pgherd.cli.local.processes import CONFIGURATION, NAMESPACE, last_line
from pgherd.cli.local.progress import Steps
from pgherd.cli.local.session import local_session
from pgherd.client.waiting import attempts
from pgherd.controllers.registration import register
from pgherd.errors import AlreadyExists, LocalError
from pgherd.facts.deletion_protection import POLICIES
from pgherd.kube.resources import NAMESPACES, OPERATOR_CONFIGURATIONS, POLICY_BINDINGS, POSTGRESQLS, Resource

CLUSTER_ROLES: Resource[dict[str, Any]] = Resource(
    "rbac.authorization.k8s.io", "v1", "clusterroles", "ClusterRole", dict, namespaced=False
)
SERVED_WITHIN = 60.0
PROOFS = "*/10 * * * *"
"""Schedule of the check for unverified backups. One check takes a third of a second."""
ALL = ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"]


async def install(home: Home, settings: LocalSettings, manifest: Path | None, steps: Steps) -> None:
    """Create the missing objects. Without ``manifest``, no first cluster is created."""
    with steps.step("Definitions and configuration"):
        await _served(home, settings)
        async with local_session(home) as session:
            kube = session.kube
            await register(kube, crds())
            for resource, obj in _objects(settings):
                try:
                    await kube.create(resource, obj)
                except AlreadyExists:
                    continue
            if settings.etcd:
                await etcd.require_login(kube, home, settings)
    if manifest is None:
        return
    async with local_session(home) as session:
        if not await session.kube.list(POSTGRESQLS):
            with steps.step(f"First cluster from {manifest.name}"):
                await apply_file(session, str(manifest), ApplyOptions(yes=True))


async def _served(home: Home, settings: LocalSettings) -> None:
    """Wait until localkube answers and has written its kubeconfig."""
    async for _ in attempts(SERVED_WITHIN, pause=0.05):
        if home.kubeconfig.is_file() and await asyncio.to_thread(_answers, settings.server):
            return
    log = home.log("localkube")
    raise LocalError(f"localkube does not answer at {settings.server}: {last_line(log)}. See {log}")


def _answers(server: str) -> bool:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(f"{server}/version", timeout=5) as answer:
            return bool(answer.status == 200)
    except urllib.error.HTTPError:
        return True
    except OSError:
        return False


def _objects(settings: LocalSettings) -> list[tuple[Resource[Any], Mapping[str, Any]]]:
    """The operator's objects, in creation order."""
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}
    return [
        (NAMESPACES, namespace),
        (CLUSTER_ROLES, pod_role()),
        *((POLICY_BINDINGS.whole(), _binding(policy)) for policy in POLICIES),
        (OPERATOR_CONFIGURATIONS.whole(), configuration(settings)),
    ]


def _binding(policy: str) -> dict[str, Any]:
    """Tell the operator that a policy applies. :mod:`pgherd.cli.local.deletion_policies` enforces it."""
    name = f"pgherd-protected-{policy}"
    return {
        "apiVersion": POLICY_BINDINGS.api_version,
        "kind": POLICY_BINDINGS.kind,
        "metadata": {"name": name},
        "spec": {"policyName": name, "validationActions": ["Deny"]},
    }


def pod_role() -> dict[str, Any]:
    """Permissions of database pods. The operator binds the role in each namespace (spec deployment 2.4)."""
    return {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRole",
        "metadata": {"name": "postgres-pod"},
        "rules": [
            {"apiGroups": [""], "resources": ["configmaps", "endpoints"], "verbs": ALL},
            {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list", "patch", "update", "watch"]},
            {"apiGroups": [""], "resources": ["services"], "verbs": ["create"]},
            {"apiGroups": [""], "resources": ["persistentvolumeclaims"], "verbs": ["get"]},
        ],
    }


def configuration(settings: LocalSettings) -> dict[str, Any]:
    """The Zalando operator's defaults, with pgherd's images and the settings recommended for new installations."""
    return {
        "apiVersion": OPERATOR_CONFIGURATIONS.api_version,
        "kind": OPERATOR_CONFIGURATIONS.kind,
        "metadata": {"name": CONFIGURATION, "namespace": NAMESPACE},
        "configuration": {
            "docker_image": image(),
            **(etcd.options(settings) if settings.etcd else {}),
            "aws_or_gcp": {"wal_s3_bucket": ARCHIVE},
            "enable_backup_proof": True,
            "backup_proof_schedule": PROOFS,
            "kubernetes": {"watched_namespace": "*", "enable_finalizers": True},
            "teams_api": {"enable_teams_api": False},
            "connection_pooler": {"connection_pooler_image": image(POOLER)},
            "logical_backup": {"logical_backup_docker_image": image(LOGICAL_BACKUP)},
        },
    }

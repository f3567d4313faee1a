"""A real kube-apiserver with RBAC and an audit log, and the operator in it with the rights of a ServiceAccount."""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from tests.support.kube.kubeservers import KubeServer, end, kubeconfig, own_kubernetes
from tests.support.permissions.rights import Used, used

POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [
        {"level": "Metadata", "userGroups": ["system:serviceaccounts", "payments"]},
        {"level": "None"},
    ],
}


@dataclass(frozen=True)
class Audited:
    """An API server that logs the requests of service accounts and of the group ``payments``."""

    server: KubeServer
    log: Path

    @property
    def now(self) -> int:
        """Return the end of the log, for use as ``since``."""
        return self.log.stat().st_size

    def used(self, account: str, since: int = 0) -> Used:
        """Return the permissions that an account (``namespace:name``) used. It may bind the database pods' role."""
        return used([self.log], f"system:serviceaccount:{account}", "postgres-pod", since)

    def account_kubeconfig(self, folder: Path, namespace: str, name: str) -> Path:
        """Write a kubeconfig with only the permissions of a service account."""
        body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}}
        answer = self.server.call("POST", f"/api/v1/namespaces/{namespace}/serviceaccounts/{name}/token", body)
        assert answer.code == 201, answer
        return kubeconfig(folder / "kubeconfig", self.server.url, answer.body["status"]["token"])


@contextlib.contextmanager
def audited(folder: Path, *flags: str) -> Iterator[Audited]:
    """Run an API server with an audit log and further ``flags``."""
    policy, log = folder / "policy.yaml", folder / "audit.log"
    policy.write_text(yaml.safe_dump(POLICY))
    log.touch()
    with own_kubernetes(folder, f"--audit-policy-file={policy}", f"--audit-log-path={log}", *flags) as server:
        yield Audited(server, log)


@contextlib.contextmanager
def operator(container: dict[str, Any], namespace: str, kubeconfig: Path, log: Path) -> Iterator[None]:
    """Run ``pgherd`` locally with the arguments of the Deployment's container."""
    given = {one["name"]: one.get("value", namespace) for one in container["env"]}
    environment = {key: os.environ[key] for key in ("PATH", "HOME")} | given | {"KUBECONFIG": str(kubeconfig)}
    with log.open("w") as output:
        command = [sys.executable, "-m", "pgherd.cli", *container["args"]]
        process = subprocess.Popen(command, env=environment, stdout=output, stderr=output, text=True)
    try:
        yield
    finally:
        end(process)

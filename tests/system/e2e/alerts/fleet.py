"""A small installation: two operator pods, a cluster with all that can be monitored, and its standby."""

from __future__ import annotations

import asyncio
import base64
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path
from urllib.parse import urlsplit

from pgherd.certificates import make_pair, server_extensions
from pgjobs.keys import OPERATOR_ADDRESS
from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import OPERATOR_IMAGE, LocalkubePlatform

NAMESPACE = "shop"
MAX_CONNECTIONS = 50


@dataclass(frozen=True)
class Fleet:
    """The operators run in the platform's namespace, and the clusters in :data:`NAMESPACE`."""

    platform: LocalkubePlatform

    @property
    def tenant(self) -> LocalkubePlatform:
        """The platform with the namespace of the clusters."""
        return replace(self.platform, api=replace(self.platform.api, namespace=NAMESPACE))

    @property
    def shop(self) -> Cluster:
        return Cluster(self.tenant.api, "acid-shop")

    @property
    def standby(self) -> Cluster:
        return Cluster(self.tenant.api, "acid-standby")

    @property
    def archive(self) -> Path:
        return self.platform.home / "archive"

    def create(self) -> None:
        self.run_operators(2)
        self.platform.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
        self.archive.mkdir()
        self.archive.chmod(0o777)  # pods are other users
        self.issue_certificate(days=90)
        postgresql = {"version": "18", "parameters": {"max_connections": str(MAX_CONNECTIONS), "work_mem": "8MB"}}
        self.shop.create(
            postgresql=postgresql,
            connectionPooler={"numberOfInstances": 1},
            tls={"secretName": "certificate"},
            env=[{"name": "WALG_FILE_PREFIX", "value": str(self.archive)}],
        )
        self.shop.wait_settled(members=2)
        self.standby.create(postgresql=postgresql, numberOfInstances=1, standby={"standby_host": self.shop.name})
        self.standby.wait_settled(members=1)

    def issue_certificate(self, days: int) -> None:
        name = self.shop.name
        pair = asyncio.run(make_pair(name, server_extensions([name]), timedelta(days=days)))
        files = {"tls.crt": pair.certificate, "tls.key": pair.key.reveal()}
        data = {name: base64.b64encode(text.encode()).decode() for name, text in files.items()}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "certificate"}, "data": data}
        self.tenant.api.apply(f"{self.tenant.core}/secrets/certificate", secret)

    def run_operators(self, count: int) -> None:
        """Apply a Deployment with the chart's label, port and permissions."""
        kubeconfig = self.platform.home / "operator"
        kubeconfig.chmod(0o644)
        variables = [{"name": name, "value": value} for name, value in self.platform.operator.environment.items()]
        container = {
            "name": "operator",
            "image": OPERATOR_IMAGE,
            "args": ["--kubeconfig", str(kubeconfig), "run", "--listen", "$(POD_IP):8080"],
            "env": [*variables, {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}],
        }
        labels = {"app.kubernetes.io/name": "pgherd"}
        template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
        spec = {"replicas": count, "selector": {"matchLabels": labels}, "template": template}
        deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "pgherd"}, "spec": spec}
        self.platform.api.apply(f"{self.platform.apps}/deployments/pgherd", deployment)

    def leading_operator(self) -> str:
        """Return the name of the pod that the Lease names."""
        api = self.platform.api
        address = urlsplit(api.get(self.platform.lease)["metadata"]["annotations"][OPERATOR_ADDRESS]).hostname
        pods = api.get(f"{self.platform.core}/pods")["items"]
        return next(pod["metadata"]["name"] for pod in pods if pod["status"].get("podIP") == address)

    def lose_leading_operator(self) -> str:
        """Kill the leader, so that none reports until its Lease has expired. Return its successor."""
        lost = eventually(self.leading_operator, "an operator leads")
        self.platform.kill_pod(lost)
        self.platform.api.call("DELETE", f"{self.platform.core}/pods/{lost}")
        eventually(lambda: self.leading_operator() != lost, "another operator leads")
        return self.leading_operator()

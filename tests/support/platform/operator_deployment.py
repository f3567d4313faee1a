"""The operator as in production: a Deployment of two pods from its image, on a real cluster."""

from __future__ import annotations

import random
import subprocess
import threading
import time
from dataclasses import dataclass, field
from typing import Any

import urllib3
import yaml

from tests.support.kube.api_client import ApiRefusal, eventually
from tests.support.permissions.operator_account import helm
from tests.support.platform.kubernetes_platform import ROOT, KubernetesPlatform, image
from tests.support.platform.platforms import operator_environment

LABEL = "app=pgherd-operator"


def _deployment(namespace: str, account: str) -> dict[str, Any]:
    labels = dict([LABEL.split("=")])
    container = {
        "name": "pgherd",
        "image": image("operator"),
        "imagePullPolicy": "IfNotPresent",
        "env": [{"name": k, "value": v} for k, v in operator_environment(namespace, namespace).items()],
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": True,
        },
    }
    pod = {
        "serviceAccountName": account,
        "securityContext": {
            "runAsNonRoot": True,
            "runAsUser": 54321,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "containers": [container],
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "pgherd-operator"},
        "spec": {
            "replicas": 2,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
    }


def _place_as_in_chart(template: dict[str, Any]) -> None:
    """Give a pod template the parts of the chart's template that decide on its pods' nodes and share of the CPU."""
    command = [str(helm()), "template", "pgherd", str(ROOT / "charts/pgherd"), "-s", "templates/deployment.yaml"]
    chart = yaml.safe_load(subprocess.check_output(command))["spec"]["template"]
    template["metadata"] = {"labels": chart["metadata"]["labels"] | template["metadata"]["labels"]}
    template["spec"] |= {key: chart["spec"].get(key) for key in ("topologySpreadConstraints", "tolerations")}
    container, in_chart = template["spec"]["containers"][0], chart["spec"]["containers"][0]
    container["env"] += [one for one in in_chart["env"] if one["name"] == "PGHERD_SPREAD"]
    container["resources"] = in_chart["resources"]


@dataclass
class OperatorDeployment:
    """Runs the Deployment with the platform's account for the duration of the block."""

    platform: KubernetesPlatform
    placed_as_in_chart: bool = False

    @property
    def path(self) -> str:
        return f"{self.platform.apps}/deployments/pgherd-operator"

    def __enter__(self) -> OperatorDeployment:
        platform = self.platform
        deployment = _deployment(platform.api.namespace, platform.account.granted.name)
        if self.placed_as_in_chart:
            _place_as_in_chart(deployment["spec"]["template"])
        platform.api.apply(self.path, deployment)
        eventually(lambda: self.leader() in self.pods(), "one of its pods leads")
        return self

    def __exit__(self, *_: object) -> None:
        self.platform.api.call("DELETE", self.path)

    def pods(self) -> dict[str, Any]:
        query = LABEL.replace("=", "%3D")
        found = self.platform.api.get(f"{self.platform.core}/pods?labelSelector={query}")["items"]
        return {one["metadata"]["name"]: one for one in found if "deletionTimestamp" not in one["metadata"]}

    def leader(self) -> str:
        """Return the name of the pod that holds the Lease. An identity starts with the host name."""
        return self.platform.lease_holder().rsplit("_", 2)[0]


@dataclass
class Killer:
    """Repeatedly force-deletes operator pods, mostly the leader.

    ``life`` is the longest time that a pod may lead, in seconds.
    """

    operators: OperatorDeployment
    seed: int
    life: float = 6.0
    deaths: list[str] = field(default_factory=list)

    def __enter__(self) -> Killer:
        self._random = random.Random(self.seed)
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join(60)

    def more(self, deaths: int) -> None:
        """Wait until this many more pods have been killed."""
        target = len(self.deaths) + deaths
        eventually(lambda: len(self.deaths) >= target, f"{deaths} more operator pods are killed")

    def _run(self) -> None:
        while not self._stop.is_set():
            try:
                pods, leader = self.operators.pods(), self.operators.leader()
                if leader in pods:
                    # A leader is working: kill it during its work or shortly after.
                    if self._stop.wait(self._random.uniform(0, self.life)):
                        return
                    victim = leader if self._random.random() < 0.7 else self._random.choice(sorted(pods))
                    path = f"{self.operators.platform.core}/pods/{victim}?gracePeriodSeconds=0"
                    self.operators.platform.api.call("DELETE", path)
                    self.deaths.append(victim)
            except (ApiRefusal, urllib3.exceptions.HTTPError):
                pass
            time.sleep(0.3)

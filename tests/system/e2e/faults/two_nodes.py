"""A cluster on real Kubernetes, of which one node can be lost."""

from __future__ import annotations

import base64
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from tests.support.clients.driver_clients import TABLE
from tests.support.platform.clusters import Cluster
from tests.support.platform.kubernetes_platform import KubernetesPlatform, platform
from tests.support.platform.operator_deployment import OperatorDeployment
from tests.support.platform.platforms import eventually

NAME = "acid-silent"


@dataclass
class Site:
    """Two nodes. Each has a member, a pooler and an operator."""

    place: KubernetesPlatform
    operators: OperatorDeployment
    cluster: Cluster

    def poolers(self) -> dict[str, str]:
        """Return the address of the pooler pod on each node."""
        pods = self.cluster.children("pods").values()
        poolers = [pod for pod in pods if "connection-pooler" in pod["metadata"]["labels"]]
        return {pod["spec"].get("nodeName", ""): pod["status"].get("podIP", "") for pod in poolers}

    def endpoints(self, suffix: str = "") -> set[str]:
        subsets = self.place.api.get(f"{self.place.core}/endpoints/{NAME}{suffix}").get("subsets") or ()
        return {one["ip"] for subset in subsets for one in subset.get("addresses", ())}

    def is_whole(self) -> bool:
        operators = {pod["spec"].get("nodeName") for pod in self.operators.pods().values()}
        poolers = self.poolers()
        is_spread = len(poolers) == 2 and operators == poolers.keys()
        return is_spread and self.endpoints("-pooler") == set(poolers.values()) and self.cluster.healthy()

    def lead_from(self, node: str) -> None:
        """Make the operator on this node the leader."""

        def leads_there() -> bool:
            pods, leader = self.operators.pods(), self.operators.leader()
            if leader in pods and pods[leader]["spec"]["nodeName"] != node:
                self.place.api.call("DELETE", f"{self.place.core}/pods/{leader}")
                return False
            return leader in pods

        eventually(leads_there, f"the operator on {node} leads")
        eventually(self.is_whole, "each node has a member, a pooler and an operator")

    def process_on(self, node: str) -> int:
        """Return a process whose network is that of a pod on this node."""
        (pod,) = (name for name, pod in self.operators.pods().items() if pod["spec"]["nodeName"] == node)
        return min(eventually(lambda: self.place.pids(pod), f"{pod} runs"))

    def keys(self) -> dict[str, str]:
        """Return the Secret's keys with addresses for names, because the clients do not use the DNS of pods."""
        secret = self.place.api.get(f"{self.place.core}/secrets/zalando.{NAME}.credentials.postgresql.acid.zalan.do")
        keys = {key: base64.b64decode(value).decode() for key, value in secret["data"].items()}
        for host, suffix in ((keys["host"], ""), (keys["pooler-host"], "-pooler")):
            address = self.cluster.service_address(suffix)
            keys = {key: value.replace(host, address) for key, value in keys.items()}
        return keys

    def promotion(self, heir: str) -> float:
        """Wait until this member accepts writes. Return the last time at which it did not."""
        with self.cluster.connect(self.cluster.pods()[heir]["status"]["podIP"]) as session:
            refused = [time.monotonic()]

            def is_promoted() -> bool:
                asked = time.monotonic()
                if session.execute("SELECT pg_is_in_recovery()").fetchall()[0][0]:
                    refused.append(asked)
                return refused[-1] != asked

            eventually(is_promoted, f"{heir} accepts writes")
        return refused[-1]

    def node_is_ready(self, node: str) -> bool:
        conditions = self.place.api.get(f"/api/v1/nodes/{node}")["status"]["conditions"]
        return any(one["type"] == "Ready" and one["status"] == "True" for one in conditions)


@contextmanager
def two_nodes(**spec: Any) -> Iterator[Site]:
    """Run a cluster with a pooler, and create the table for the clients."""
    apart = {"kubernetes": {"pod_antiaffinity_preferred_during_scheduling": False}}
    with platform(apart) as place, OperatorDeployment(place, placed_as_in_chart=True) as operators:
        cluster = Cluster(place.api, NAME).create(**spec)
        made = Site(place, operators, cluster)
        eventually(made.is_whole, "each node has a member, a pooler and an operator")
        with cluster.connect(database="foo", user="zalando") as session:
            session.execute(TABLE)
        yield made

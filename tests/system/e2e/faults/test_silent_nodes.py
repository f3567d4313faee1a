"""A node falls silent with a primary, a pooler and an operator on it, while clients of three drivers write.

The bounds are generous. The measured times are printed, and docs/availability.md states them.
"""

from __future__ import annotations

import base64
import time
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from tests.support.clients.driver_clients import TABLE, Clients, writing
from tests.support.platform.clusters import QUICK, SYNCHRONOUS, Cluster
from tests.support.platform.kubernetes_platform import KubernetesPlatform, hack, platform
from tests.support.platform.operator_deployment import OperatorDeployment
from tests.support.platform.platforms import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.disruptive,
    pytest.mark.needs("nodes", "outages"),
    pytest.mark.xdist_group("e2e-silent-nodes"),
]

NAME = "acid-silent"
RESUMES_WITHIN = 30
"""Seconds from the promotion to the next row of each session. A client that hangs needs at least 15 minutes."""
OUT_OF_SERVICE = {"key": "node.kubernetes.io/out-of-service", "value": "nodeshutdown", "effect": "NoExecute"}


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

    def check_clients(self, clients: Clients, heir: str, promoted: float) -> None:
        """Every session writes again, no acknowledged row is lost, and the status names the new primary."""
        delays = clients.wait_for_rows(promoted)
        for name, delay in delays.items():
            print(f"{name}: all sessions write {delay:.1f} s after the promotion")  # noqa: T201
        assert max(delays.values()) < RESUMES_WITHIN, {name: one.errors[-8:] for name, one in clients.each.items()}
        acknowledged, address = clients.acknowledged(), self.cluster.pods()[heir]["status"]["podIP"]
        stored = self.cluster.ask("SELECT array_agg(id::text) FROM driven", address, database="foo")
        assert acknowledged - set(stored) == set()
        eventually(lambda: self.cluster.condition("Ready")["message"].startswith(heir), "the status names the primary")
        print(f"status: follows within {time.monotonic() - promoted:.1f} s")  # noqa: T201


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    apart = {"kubernetes": {"pod_antiaffinity_preferred_during_scheduling": False}}
    with platform(apart) as place, OperatorDeployment(place, placed_as_in_chart=True) as operators:
        cluster = Cluster(place.api, NAME).create(patroni=SYNCHRONOUS, enableConnectionPooler=True)
        made = Site(place, operators, cluster)
        eventually(made.is_whole, "each node has a member, a pooler and an operator")
        with cluster.connect(database="foo", user="zalando") as session:
            session.execute(TABLE)
        yield made


def test_clients_continue_when_a_node_is_cut_off(site: Site) -> None:
    """The node also has the leading operator. It returns before Kubernetes has given it up."""
    primary, (heir,) = site.cluster.primary(), site.cluster.replicas()
    lost, other = site.place.node_of(primary), site.place.node_of(heir)
    site.lead_from(lost)
    silent = {site.poolers()[lost], site.cluster.pods()[primary]["status"]["podIP"]}
    with writing(site.keys(), site.process_on(other)) as clients:
        hack("node", lost, "cut")
        cut = time.monotonic()
        try:
            promoted = site.promotion(heir)
            print(f"promotion: {promoted - cut:.1f} s after the cut")  # noqa: T201
            eventually(lambda: silent.isdisjoint(site.endpoints() | site.endpoints("-pooler")), "no Service has them")
            assert site.node_is_ready(lost), "the pods leave their Services before Kubernetes notices the loss"
            site.check_clients(clients, heir, promoted)
        finally:
            hack("node", lost, "on")
    eventually(site.is_whole, "the pods of the node serve again")


def test_out_of_service_taint_releases_the_lock_at_once(site: Site) -> None:
    """A pass is waiting for the dead primary meanwhile. The taint also drives both operators onto one node."""
    primary, (heir,) = site.cluster.primary(), site.cluster.replicas()
    lost, other = site.place.node_of(primary), site.place.node_of(heir)
    site.lead_from(other)
    api, lock = site.place.api, f"{site.place.core}/configmaps/{NAME}-leader"
    with writing(site.keys(), site.process_on(other)) as clients:
        hack("node", lost, "off")
        try:
            site.cluster.annotate("example.org/starts-a-pass", "true")
            api.merge(f"/api/v1/nodes/{lost}", {"spec": {"taints": [OUT_OF_SERVICE]}})
            tainted = time.monotonic()
            eventually(lambda: api.get(lock)["metadata"]["annotations"].get("leader") != primary, "the lock is free")
            released = time.monotonic() - tainted
            print(f"lock: released {released:.1f} s after the taint")  # noqa: T201
            assert released < QUICK["ttl"] / 2
            site.check_clients(clients, heir, site.promotion(heir))
            eventually(
                lambda: [pod["spec"].get("nodeName") for pod in site.operators.pods().values()] == [other, other],
                "both operators are on the remaining node",
            )
        finally:
            hack("node", lost, "on")
            api.merge(f"/api/v1/nodes/{lost}", {"spec": {"taints": None}})
    leader = site.operators.leader()
    eventually(site.is_whole, "the standby operator has moved to the node that is back")
    assert site.operators.leader() == leader

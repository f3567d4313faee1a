"""A node falls silent with a primary, a pooler and an operator on it, while clients of three drivers write.

The bounds are generous. The measured times are printed, and docs/availability.md states them.
"""

from __future__ import annotations

import time
from collections.abc import Iterator

import pytest

from tests.support.clients.driver_clients import Clients, commands, writing
from tests.support.platform.clusters import QUICK, SYNCHRONOUS
from tests.support.platform.kubernetes_platform import hack
from tests.support.platform.platforms import eventually
from tests.system.e2e.faults.two_nodes import NAME, Site, two_nodes

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.disruptive,
    pytest.mark.needs("nodes", "outages"),
    pytest.mark.xdist_group("e2e-silent-nodes"),
]

RESUMES_WITHIN = 30
"""Seconds from the promotion to the next row of each session. A client that hangs needs at least 15 minutes."""
OUT_OF_SERVICE = {"key": "node.kubernetes.io/out-of-service", "value": "nodeshutdown", "effect": "NoExecute"}


def check_clients(site: Site, clients: Clients, heir: str, promoted: float) -> None:
    """Every session writes again, no acknowledged row is lost, and the status names the new primary."""
    delays = clients.wait_for_rows(promoted)
    for name, delay in delays.items():
        print(f"{name}: all sessions write {delay:.1f} s after the promotion")  # noqa: T201
    assert max(delays.values()) < RESUMES_WITHIN, {name: one.errors[-8:] for name, one in clients.each.items()}
    acknowledged, address = clients.acknowledged(), site.cluster.pods()[heir]["status"]["podIP"]
    stored = site.cluster.ask("SELECT array_agg(id::text) FROM driven", address, database="foo")
    assert acknowledged - set(stored) == set()
    eventually(lambda: site.cluster.condition("Ready")["message"].startswith(heir), "the status names the primary")
    print(f"status: follows within {time.monotonic() - promoted:.1f} s")  # noqa: T201


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    # Without requests, the remaining pods get almost no CPU while the lost node's pods start beside them.
    resources = {"requests": {"cpu": "500m"}}
    pooler = {"mode": "transaction", "resources": {"requests": {"cpu": "100m"}}}
    with two_nodes(
        patroni=SYNCHRONOUS, resources=resources, enableConnectionPooler=True, connectionPooler=pooler
    ) as made:
        yield made


def test_clients_continue_when_a_node_is_cut_off(site: Site) -> None:
    """The node also has the leading operator. It returns before Kubernetes has given it up."""
    primary, (heir,) = site.cluster.primary(), site.cluster.replicas()
    lost, other = site.place.node_of(primary), site.place.node_of(heir)
    site.lead_from(lost)
    silent = {site.poolers()[lost], site.cluster.pods()[primary]["status"]["podIP"]}
    with writing(commands(site.keys()), site.process_on(other)) as clients:
        hack("node", lost, "cut")
        cut = time.monotonic()
        try:
            promoted = site.promotion(heir)
            print(f"promotion: {promoted - cut:.1f} s after the cut")  # noqa: T201
            eventually(lambda: silent.isdisjoint(site.endpoints() | site.endpoints("-pooler")), "no Service has them")
            assert site.node_is_ready(lost), "the pods leave their Services before Kubernetes notices the loss"
            check_clients(site, clients, heir, promoted)
        finally:
            hack("node", lost, "on")
    eventually(site.is_whole, "the pods of the node serve again")


def test_out_of_service_taint_releases_the_lock_at_once(site: Site) -> None:
    """A pass is waiting for the dead primary meanwhile. The taint also drives both operators onto one node."""
    primary, (heir,) = site.cluster.primary(), site.cluster.replicas()
    lost, other = site.place.node_of(primary), site.place.node_of(heir)
    site.lead_from(other)
    api, lock = site.place.api, f"{site.place.core}/configmaps/{NAME}-leader"
    with writing(commands(site.keys()), site.process_on(other)) as clients:
        hack("node", lost, "off")
        try:
            site.cluster.annotate("example.org/starts-a-pass", "true")
            api.merge(f"/api/v1/nodes/{lost}", {"spec": {"taints": [OUT_OF_SERVICE]}})
            tainted = time.monotonic()
            eventually(lambda: api.get(lock)["metadata"]["annotations"].get("leader") != primary, "the lock is free")
            released = time.monotonic() - tainted
            print(f"lock: released {released:.1f} s after the taint")  # noqa: T201
            assert released < QUICK["ttl"] / 2
            check_clients(site, clients, heir, site.promotion(heir))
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

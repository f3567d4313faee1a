"""Each alert reaches the pager for its fault, and resolves after the cure. Routine work raises none.

The tests share one fleet, which the last one deletes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager

import pytest

from tests.support.host.polling import eventually
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import platform
from tests.system.e2e.alerts.faults import INCIDENTS, OF_OPERATORS, Fault, misspelled_image
from tests.system.e2e.alerts.fleet import NAMESPACE, Fleet
from tests.system.e2e.alerts.monitoring import Monitoring, monitoring
from tests.system.monitoring.expressions import alerts, dashboard_expressions

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.needs("faults", "folders", "full-volumes"),
    pytest.mark.xdist_group("e2e-alerts"),
]

QUICKLY = "10s"
SHORTEST_REAL_DELAY = "2m"


@pytest.fixture(scope="module")
def place() -> Iterator[LocalkubePlatform]:
    with platform({"kubernetes": {"enable_finalizers": True}}, limited=True) as made:
        assert isinstance(made, LocalkubePlatform)
        yield made


@pytest.fixture(scope="module")
def servers(place: LocalkubePlatform) -> Iterator[Monitoring]:
    with monitoring(place.api, place.home) as made:
        made.load_rules(QUICKLY)
        yield made


@pytest.fixture(scope="module")
def fleet(place: LocalkubePlatform, servers: Monitoring) -> Fleet:
    made = Fleet(place)
    made.create()
    return made


@pytest.fixture
def pager(fleet: Fleet, servers: Monitoring) -> Monitoring:
    """The monitoring of a healthy fleet. It has no pending alert and no notification."""
    servers.load_rules(QUICKLY)
    wait_quiet(fleet, servers)
    servers.received.clear()
    return servers


@pytest.mark.parametrize("name", INCIDENTS)
def test_alerts_fire_outlast_the_leader_and_resolve(fleet: Fleet, pager: Monitoring, name: str) -> None:
    incident = INCIDENTS[name]
    expected = set(incident.faults)
    with injected(fleet, incident.faults.values()):
        if incident.read_rarely:
            fleet.lose_leading_operator()
        wait(fleet, pager, lambda: pager.notified("firing") >= expected, "all alerts are received")
        alerting = sorted([*expected] * incident.clusters)
        wait(fleet, pager, lambda: pager.uninhibited() == alerting, "each fault has one alert for each cluster")
        before = {(alert, since) for alert, since in pager.active() if alert in expected}
        successor = fleet.lose_leading_operator()
        reports = f'pgherd_clusters{{pod="{successor}"}} offset 10s unless on () pgherd:unreported'
        wait(fleet, pager, lambda: pager.query(reports), "the new leader reports")
        assert pager.active() >= before
    if incident.read_rarely:
        fleet.lose_leading_operator()
    wait_quiet(fleet, pager)
    wait(fleet, pager, lambda: pager.notified("resolved") >= expected, "all alerts are resolved")
    # The shortened delay is less than the duration of the Lease.
    others = pager.notified("firing") - expected - set(OF_OPERATORS)
    if incident.interrupts_writes:
        others -= {"PostgresTakesNoWrites"}
    assert [alert for alert in others if alerts()[alert]["labels"]["severity"] == "critical"] == []


@pytest.mark.parametrize("alert", OF_OPERATORS)
def test_missing_operators_page_and_resolve_nothing(fleet: Fleet, pager: Monitoring, alert: str) -> None:
    with injected(fleet, [misspelled_image]):
        wait(fleet, pager, lambda: "PostgresChangeStuck" in pager.notified("firing"), "a cluster has an alert")
        before = pager.active()
        with injected(fleet, [OF_OPERATORS[alert]]):
            wait(fleet, pager, lambda: alert in pager.notified("firing"), "the alert is received")
            assert pager.active() > before
        wait(fleet, pager, lambda: alert in pager.notified("resolved"), "the alert is resolved")


def test_every_dashboard_query_returns_data(fleet: Fleet, pager: Monitoring) -> None:
    """A step fails, so that there is an alert to show. Queries that hide small values run without that filter."""

    def empty() -> list[str]:
        return [query for query in queries if not pager.query(query)]

    queries = []
    for query, _ in dashboard_expressions():
        filled = query.replace("$namespace", NAMESPACE).replace("$postgresql", fleet.shop.name).replace("$job", ".*")
        queries.append(filled.removesuffix(" > 0").removesuffix(" > 120"))
    fleet.platform.fault("status", verb="patch", resource="services", code=403, times=0)
    try:
        fleet.shop.change(serviceAnnotations={"step": "fails"})
        eventually(lambda: not empty(), "all queries return data", details=lambda: "\n".join(empty()))
    finally:
        fleet.platform.clear_faults()


def test_routine_work_raises_nothing(fleet: Fleet, pager: Monitoring) -> None:
    def wait_rest(evidence: str) -> None:
        wait(fleet, pager, lambda: pager.query(evidence), evidence)
        wait_quiet(fleet, pager)
        assert pager.notified("firing") == set()

    shop, api = fleet.shop, fleet.platform.api
    pager.load_rules(SHORTEST_REAL_DELAY)
    assert not pager.query("pgherd_queue_oldest_waiting_seconds > 0 and pgherd_leader == 0")

    pods = set(shop.uids().values())
    shop.change(env=[*shop.resource["spec"]["env"], {"name": "TZ", "value": "UTC"}])
    eventually(lambda: pods.isdisjoint(shop.uids().values()), "all pods are replaced")
    shop.wait_settled(members=2)
    wait_rest("pgherd_cluster_members_ready offset 6s == 2")

    api.call("DELETE", fleet.standby.path)
    wait_rest("pgherd_clusters offset 6s == 1")

    shop.change(hibernated=True)
    wait_rest("pgherd_cluster_members offset 40s == 0")
    shop.change(hibernated=False)
    shop.wait_settled(members=2)
    wait_rest("pgherd_cluster_members_ready offset 6s == 2")

    # As on Kubernetes, the resource outlasts its pods.
    api.merge(shop.path, {"metadata": {"finalizers": [*shop.resource["metadata"]["finalizers"], "example.com/slow"]}})
    api.call("DELETE", f"/api/v1/namespaces/{NAMESPACE}")
    wait(fleet, pager, lambda: pager.query("pgherd_cluster_members offset 10s == 0"), "the pods are gone")
    assert {alert for alert, _ in pager.active()} == {"PostgresChangeStuck"}, "pending, in case the deletion hangs"
    api.merge(shop.path, {"metadata": {"finalizers": None}})
    wait_rest("pgherd_clusters offset 6s == 0")


@contextmanager
def injected(fleet: Fleet, faults: Iterable[Fault]) -> Iterator[None]:
    """Cure the faults also after a failure, because the next test needs the fleet."""
    stack = ExitStack()
    try:
        for fault in faults:
            stack.enter_context(fault(fleet))
        yield
    finally:
        stack.close()


def wait_quiet(fleet: Fleet, pager: Monitoring) -> None:
    wait(fleet, pager, lambda: pager.query("count(pgherd_leader) == 2"), "both operators are scraped")
    wait(fleet, pager, lambda: not pager.active() and not pager.uninhibited(), "no alert is pending")


def wait(fleet: Fleet, pager: Monitoring, check: Callable[[], object], what: str) -> None:
    def details() -> str:
        clusters = fleet.tenant.api.get(fleet.tenant.resources)["items"]
        return "\n".join(map(str, [pager.active(), *(cluster.get("status") for cluster in clusters)]))

    eventually(check, what, details=details)

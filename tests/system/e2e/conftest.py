"""Platforms that the tests of one worker share. Each test deletes the clusters that it creates.

The platforms have package scope, because idle operators and clusters would take CPU from all later tests.
"""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Callable, Generator, Iterator
from contextlib import suppress

import pytest

from tests.support.clients.browser import axe, browser
from tests.support.kube.event_streams import EVENT_STREAMS
from tests.support.permissions.reference_role import reference_role
from tests.support.platform.clusters import SYNCHRONOUS, Cluster
from tests.support.platform.platforms import (
    NEEDS,
    ApiRefusal,
    Platform,
    broken_invariants,
    eventually,
    offered,
    platform,
)

__all__ = ["axe", "browser"]

LOG_TAIL = 60


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Skip a test that cannot run, before any fixture starts."""
    desired = [word for mark in item.iter_markers("needs") for word in mark.args]
    if missing := sorted(set(desired) - offered()):
        pytest.skip("needs " + "; ".join(NEEDS[word] for word in missing))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Attach the end of the platforms' logs to a failure."""
    report = yield
    if report.failed and isinstance(item, pytest.Function):
        # A fixture is a platform, or has one.
        places = [getattr(one, "place", one) for one in item.funcargs.values()]
        for used in {id(one): one for one in places if isinstance(one, Platform)}.values():
            report.sections += _log_tails(used)
    return report


def _log_tails(place: Platform) -> list[tuple[str, str]]:
    """Return (path, last lines) for each of the platform's logs."""
    tails = []
    for log in place.logs:
        with suppress(FileNotFoundError):  # a pod's logs end with the pod
            tails.append((str(log), "\n".join(log.read_text(errors="replace").splitlines()[-LOG_TAIL:])))
    return tails


@pytest.fixture(autouse=True)
def invariants() -> Iterator[None]:
    """Fail a test that saw a second primary, a stale leader or the loss of the last copy."""
    yield
    assert not broken_invariants()


@pytest.fixture(scope="package")
def shared() -> Iterator[Platform]:
    """A Kubernetes and one operator, with finalizers."""
    with platform({"kubernetes": {"enable_finalizers": True}}) as made:
        made.operator.start()
        yield made


@pytest.fixture(scope="package")
def machine() -> Iterator[Platform]:
    """A separate platform for tests that kill or reconfigure it. Patroni's state is in Endpoints."""
    with platform({"kubernetes_use_configmaps": False, "kubernetes": {"enable_finalizers": True}}) as made:
        made.operator.start()
        yield made


@pytest.fixture
def pair(machine: Platform) -> Cluster:
    """A synchronous cluster of two members on ``machine``. The first test that uses it creates it."""
    cluster = Cluster(machine.api, "acid-calm")
    if machine.api.find(cluster.path) is None:
        cluster.create(patroni=SYNCHRONOUS)
    cluster.wait_healthy()
    return cluster


@pytest.fixture(scope="package")
def paper() -> Iterator[Platform]:
    """A platform for clusters without members, which cost no processes. It watches network policies."""
    with platform({"kubernetes": {"enable_network_policies": False}}) as made:
        made.operator.start()
        yield made


@pytest.fixture(scope="module")
def bare() -> Iterator[Platform]:
    """A platform whose operator has only the Zalando operator's ClusterRole. Event streams are installed."""
    names = {"master_dns_name_format": "{cluster}.{namespace}.{hostedzone}"}
    with platform({"kubernetes": {"enable_finalizers": True}, "load_balancer": names}, reference_role) as made:
        path = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{EVENT_STREAMS['metadata']['name']}"
        made.api.apply(path, EVENT_STREAMS)
        made.operator.start()
        yield made


@pytest.fixture(scope="package")
def lasting(shared: Platform) -> Iterator[Callable[..., list[Cluster]]]:
    """Shared clusters of two members, by name. The first test creates one, and every test leaves it healthy."""
    made: dict[str, Cluster] = {}

    def take(*names: str) -> list[Cluster]:
        for name in names:
            if name not in made:
                made[name] = Cluster(shared.api, name).create(patroni=SYNCHRONOUS)
        for name in names:
            made[name].wait_healthy()
        return [made[name] for name in names]

    yield take
    for cluster in made.values():
        shared.api.call("DELETE", cluster.path)
    for cluster in made.values():
        _wait_for_deletion(shared, cluster)


def _wait_for_deletion(place: Platform, cluster: Cluster) -> None:
    """Fail with the pods and logs. The teardown of a shared fixture belongs to a test that may not have used it."""
    try:
        eventually(lambda: place.api.find(cluster.path) is None, f"{cluster.name} is deleted")
    except AssertionError as error:
        pods = [_describe_pod(place, cluster, name) for name in cluster.pods()]
        raise AssertionError("\n".join([str(error), *pods, *(text for _, text in _log_tails(place))])) from None


def _describe_pod(place: Platform, cluster: Cluster, name: str) -> str:
    """Return the status, the processes and the end of the log of a member that does not stop."""
    path = f"{cluster.core}/pods/{name}"
    processes = place.pids(name) if "processes" in offered() else {}
    log = place.api.stream(f"{path}/log?container=postgres&tailLines={LOG_TAIL}")
    return f"{name}: {place.api.get(path)['status']}\n{processes}\n{log}"


@pytest.fixture
def two(lasting: Callable[..., list[Cluster]]) -> Cluster:
    """A shared synchronous cluster of two members, on separate nodes if possible."""
    return lasting("acid-two")[0]


@pytest.fixture
def new_cluster(shared: Platform) -> Iterator[Callable[[], Cluster]]:
    """Generates cluster names, and deletes those clusters afterwards."""
    made: list[Cluster] = []

    def make() -> Cluster:
        made.append(Cluster(shared.api, f"acid-{secrets.token_hex(3)}"))
        return made[-1]

    yield make
    for cluster in made:
        with contextlib.suppress(ApiRefusal):
            shared.api.call("DELETE", cluster.path)
    for cluster in made:
        eventually(lambda cluster=cluster: shared.api.find(cluster.path) is None, f"{cluster.name} is deleted")

"""No mistake in a manifest takes a running database down (docs/develop/sweep.md)."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import socket
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import timedelta

import pytest

from pgherd.certificates import make_pair
from tests.support.platform.clusters import Cluster, manifest
from tests.support.platform.platforms import Platform, eventually, offered, platform
from tests.support.stores.object_stores import S3_KEYS
from tests.system.e2e.sweep.catalog import MISTAKES
from tests.system.e2e.sweep.client import Client
from tests.system.e2e.sweep.judge import Judge, write_spec
from tests.system.e2e.sweep.mistake import Edit, Mistake, edited

pytestmark = [pytest.mark.cluster, pytest.mark.long]

OPTIONS = {"kubernetes": {"enable_finalizers": True}, "timeouts": {"pod_label_wait_timeout": "45s"}}
"""By default, a pod has ten minutes to get a node."""
USER = DATABASE = "shop"
SPEC = {
    "users": {USER: []},
    "databases": {DATABASE: USER},
    # pgherd never lowers wal_level after spec.streams has raised it.
    "postgresql": {"version": "18", "parameters": {"wal_level": "logical"}},
}


@dataclass
class Subject:
    """The cluster that all mistakes share. It is replaced if one of them has left it unhealthy."""

    place: Platform
    members: int
    cluster: Cluster | None = None
    numbers: Iterator[int] = field(default_factory=itertools.count)

    def running(self, given: Edit) -> Cluster:
        if self.cluster is not None and not _recovers(self.cluster):
            self.place.api.call("DELETE", self.cluster.path)
            self.cluster = None
        cluster = self.cluster = self.cluster or Cluster(self.place.api, f"acid-shop{next(self.numbers)}")
        spec = edited(manifest(cluster.name, numberOfInstances=self.members, **SPEC)["spec"], given)
        write_spec(cluster, spec)
        cluster.wait_settled(self.members)
        return cluster


def _recovers(cluster: Cluster) -> bool:
    with contextlib.suppress(AssertionError):
        return eventually(cluster.settled, f"{cluster.name} is healthy", seconds=30)
    return False


def _furnish(place: Platform) -> None:
    """Create the objects that the catalog expects."""
    pair = asyncio.run(make_pair("acid-shop", {}, timedelta(days=90)))
    certificate = {"tls.crt": pair.certificate, "tls.key": pair.key.reveal()}
    for name, data in (("certificate", certificate), ("keys", S3_KEYS)):
        place.api.call("POST", f"{place.core}/secrets", {"metadata": {"name": name}, "stringData": data})
    if "nodes" in offered():
        place.api.merge(place.core, {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "baseline"}}})
        defaults = {"limits": [{"type": "Container", "defaultRequest": {"memory": "100Mi"}}]}
        place.api.call("POST", f"{place.core}/limitranges", {"metadata": {"name": "team"}, "spec": defaults})
        quota = {"hard": {"requests.memory": "1Ti", "requests.storage": "1Ti"}}
        place.api.call("POST", f"{place.core}/resourcequotas", {"metadata": {"name": "team"}, "spec": quota})


@pytest.fixture(
    scope="module",
    params=[
        pytest.param(1, id="single", marks=pytest.mark.xdist_group("sweep-single")),
        pytest.param(2, id="pair", marks=pytest.mark.xdist_group("sweep-pair")),
    ],
)
def subject(request: pytest.FixtureRequest) -> Iterator[Subject]:
    with platform(OPTIONS) as place:
        _furnish(place)
        place.operator.start()
        yield Subject(place, request.param)


@pytest.fixture(scope="module")
def closed_port() -> Iterator[str]:
    """A port that refuses connections, and that no other program can take."""
    with socket.socket() as holder:
        holder.bind(("127.0.0.1", 0))
        yield str(holder.getsockname()[1])


@pytest.mark.parametrize("mistake", [pytest.param(m, id=m.name, marks=pytest.mark.needs(m.needs)) for m in MISTAKES])
def test_mistake(subject: Subject, mistake: Mistake, closed_port: str) -> None:
    cluster = subject.running(mistake.given)
    image = cluster.pods()[f"{cluster.name}-0"]["spec"]["containers"][0]["image"]
    with Client(cluster, USER, DATABASE, "-pooler" if mistake.given.get("enableConnectionPooler") else "") as client:
        Judge(subject.place, cluster, client).judge(mistake.filled(CLOSED=closed_port, IMAGE=image))

"""The operator verifies a database's identity as soon as its pod has the manifest's certificate, and not before."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pgherd.facts.certificates import ServerIdentity
from pgherd.facts.named_objects import NamedObjects
from pgherd.planning.passes import superuser_addresses
from tests.pgherd.plan.worlds import LEADER, make_cluster, pod

IDENTITY = ServerIdentity("acid-demo.example.org", "an authority")
TLS = {"secretName": "tls", "caFile": "ca.crt", "caSecretName": "authority"}


@pytest.mark.parametrize(
    ("mounted", "identity"), [(["tls", "authority"], IDENTITY), (["tls"], None), ([], None)], ids=str
)
def test_the_leader_of_a_cluster(mounted: list[str], identity: ServerIdentity | None) -> None:
    body = pod(0, LEADER, "", {"postgres": "unknown"})
    body["spec"]["volumes"] = [{"name": name, "secret": {"secretName": name}} for name in mounted]
    cluster = make_cluster([LEADER], spec={"tls": TLS}, extra=[body])
    observed = replace(cluster.observed, named=NamedObjects(certificate=IDENTITY))
    addresses = superuser_addresses(observed, cluster.context)
    assert addresses
    assert {address.identity for address in addresses} == {identity}

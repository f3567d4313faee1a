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


@pytest.mark.parametrize(
    ("rules", "allowed"),
    [
        ([], False),
        (["hostssl all +zalandos all pam", "hostssl all app all password", "hostssl all all all md5"], False),
        (["hostssl all postgres all md5", "hostssl all all all ldap ldapserver=a"], False),
        (["hostssl all postgres 10.0.0.0/8 md5", "hostssl all all all ldap ldapserver=a"], True),
        (["local all all password", "hostssl all all all md5"], False),
        (["host all all all password"], True),
    ],
)
def test_cleartext_follows_the_wanted_and_the_running_rules(rules: list[str], allowed: bool) -> None:
    spec = {"patroni": {"pg_hba": rules}}
    for cluster in (make_cluster([LEADER], spec=spec), make_cluster([LEADER], was=spec)):
        assert {one.allows_cleartext for one in superuser_addresses(cluster.observed, cluster.context)} == {allowed}

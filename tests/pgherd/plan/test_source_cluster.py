"""A standby's Secrets have the passwords of its source, and never those of another namespace."""

from __future__ import annotations

import base64
from typing import Any

import pytest

from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.facts.source import SourceCluster
from pgherd.facts.unknown import Unknown
from pgherd.kube.caches import Caches
from pgherd.kube.resources import SECRETS, SERVICES
from pgherd.observe.source_cluster import service_name, source_cluster
from tests.pgherd.desired.contexts import configuration, manifest
from tests.pgherd.plan.worlds import KEY, decoded

SUPERUSER = "postgres.acid-source.credentials.postgresql.acid.zalan.do"


def source(namespace: str, host: str) -> SourceCluster:
    """The facts that a standby of ``host`` has about the cluster ``acid-source`` in a namespace."""
    caches = Caches()
    metadata: dict[str, Any] = {
        "namespace": namespace,
        "resourceVersion": "1",
        "labels": {"cluster-name": "acid-source"},
    }
    service = {"metadata": {**metadata, "name": "acid-source"}, "spec": {"clusterIP": "10.0.0.9"}}
    secret = {"metadata": {**metadata, "name": SUPERUSER}, "data": {"password": base64.b64encode(b"secret").decode()}}
    caches.store(SERVICES).put(decoded({"apiVersion": "v1", "kind": "Service", **service}))
    caches.store(SECRETS).put(decoded({"apiVersion": "v1", "kind": "Secret", **secret}))
    desired = parse_postgresql(manifest(standby={"standby_host": host}))
    return source_cluster(caches, desired, configuration(), Unknown("not asked"))


@pytest.mark.parametrize("host", ["acid-source", "10.0.0.9"])
def test_a_source_beside_it(host: str) -> None:
    found = source(KEY.namespace, host)
    assert (found.name, found.address, set(found.secrets)) == ("acid-source", "10.0.0.9", {"postgres"})


@pytest.mark.parametrize("host", ["db.example.org", "db.", "db.theirs/secrets?"])
def test_other_hosts_name_no_service(host: str) -> None:
    """A forecast puts the namespace into the path of a request."""
    assert service_name(host, KEY.namespace) is None


@pytest.mark.parametrize("host", ["acid-source.theirs", "acid-source.theirs.svc", "10.0.0.9"])
def test_a_source_in_another_namespace_keeps_its_passwords(host: str) -> None:
    found = source("theirs", host)
    assert (found.name, found.address, set(found.secrets)) == ("acid-source.theirs", "10.0.0.9", set())

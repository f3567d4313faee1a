"""The variables that select etcd, and what Patroni gets of them."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd_instance.config import dcs
from pgherd_instance.config.environment import parse

POD = {"HOSTNAME": "a-0", "POD_IP": "127.0.0.1", "POD_NAMESPACE": "team"}


def section(**variables: str) -> dict[str, Any]:
    return dcs.section(parse({**POD, **variables}))


def of_a_service(name: str) -> dict[str, str]:
    """Return the variables that Kubernetes gives each pod for a Service."""
    return {
        f"{name}_SERVICE_HOST": "10.0.0.1",
        f"{name}_SERVICE_PORT": "2379",
        f"{name}_SERVICE_PORT_CLIENT": "2379",
        f"{name}_PORT": "tcp://10.0.0.1:2379",
        f"{name}_PORT_2379_TCP": "tcp://10.0.0.1:2379",
        f"{name}_PORT_2379_TCP_PORT": "2379",
        f"{name}_PORT_2379_TCP_ADDR": "10.0.0.1",
    }


@pytest.mark.parametrize("service", ["ETCD", "ETCD3", "ETCD_CLIENT", "ZOOKEEPER", "CONSUL"])
def test_a_service_selects_and_changes_no_store(service: str) -> None:
    assert section(**of_a_service(service)) == {}
    assert section(**of_a_service(service), ETCD_HOST="a:1") == {"etcd": {"host": "a:1"}}


def test_a_version_counts_only_with_an_address() -> None:
    assert section(ETCD3_PROTOCOL="https", ETCD_HOST="a", ETCD_PORT="1") == {"etcd": {"host": "a", "port": "1"}}
    assert section(ETCD3_HOST="b:2", ETCD_HOST="a:1") == {"etcd3": {"host": "b:2"}}


@pytest.mark.parametrize("text", ["[::1]:1,b:2", "[::1]:1, b:2,", '"[::1]:1","b:2"', '["[::1]:1", "b:2"]'])
def test_several_hosts(text: str) -> None:
    assert section(ETCD3_HOSTS=text) == section(ETCD3_HOST=text) == {"etcd3": {"hosts": ["[::1]:1", "b:2"]}}


def test_files_and_switches() -> None:
    given = {"ETCD3_HOST": "a", "ETCD3_CACERT": "/etcd/ca.crt", "PGHERD_POD_ROOT": "/pod"}
    assert section(**given, ETCD3_USE_PROXIES="false") == {"etcd3": {"host": "a", "cacert": "/pod/etcd/ca.crt"}}
    assert section(**given, ETCD3_USE_PROXIES="true")["etcd3"]["use_proxies"] is True


def test_the_copies_go_to_the_namespace_of_the_pod() -> None:
    generated = section(ETCD_HOST="a", NAMESPACE="/prefix", KUBERNETES_SERVICE_HOST="10.0.0.1")
    assert (generated["namespace"], generated[dcs.COPIES]["namespace"]) == ("/prefix", "team")
    assert "kubernetes" not in generated

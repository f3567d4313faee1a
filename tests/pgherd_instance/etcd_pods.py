"""Pods whose store is etcd."""

from __future__ import annotations

import json
import urllib.error
from typing import Any

from tests.pgherd_instance.pods import DCS, INITDB, Pod, Pods, wait
from tests.support.servers.etcd_server import USER, Etcd


def on_etcd(pods: Pods, etcd: Etcd, name: str, *, family: str = "ETCD3", **dynamic: Any) -> Pod:
    """Create a pod with the operator's variables, and with those of a Service named etcd."""
    configuration = {"namespace": "/pgherd/default/uid", "bootstrap": {"initdb": INITDB, "dcs": {**DCS, **dynamic}}}
    variables = {
        "DCS_ENABLE_KUBERNETES_API": "",
        "SPILO_CONFIGURATION": json.dumps(configuration),
        f"{family}_HOSTS": etcd.host,
        "ETCD_PORT": f"tcp://{etcd.host}",
        "ETCD_SERVICE_HOST": etcd.address,
    }
    if etcd.tls:
        files = {"CACERT": "ca.crt", "CERT": "client.crt", "KEY": "client.key"}
        variables |= {f"{family}_{key}": f"/etcd/{file}" for key, file in files.items()}
        variables[f"{family}_PROTOCOL"] = "https"
    if etcd.password:
        variables |= {f"{family}_USERNAME": USER, f"{family}_PASSWORD": etcd.password}
    pod = pods.make(name, 18, **variables)
    (pod.root / "etcd").symlink_to(etcd.folder)
    pods.api.call("PATCH", f"pods/{name}/status", {"status": {"podIP": pod.address}})
    return pod


def pair(pods: Pods, etcd: Etcd, scope: str, **options: Any) -> tuple[Pod, Pod]:
    """Start two members, and return the primary and the replica."""
    first, second = (on_etcd(pods, etcd, f"{scope}-{number}", **options) for number in (0, 1))
    first.start()
    second.start()
    for pod in (first, second):
        wait(f"{pod.name} runs", lambda pod=pod: pod.is_primary() or pod.is_streaming(), first, second)
    return (first, second) if first.is_primary() else (second, first)


def annotations(pods: Pods, path: str) -> dict[str, str]:
    """Return the annotations of an object such as ``pods/NAME``; none if it does not exist."""
    try:
        return dict(pods.api.call("GET", path)["metadata"].get("annotations") or {})
    except urllib.error.HTTPError:
        return {}

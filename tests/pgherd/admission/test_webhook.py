"""The webhook with a real API server and two operators, of which one leads and one stops."""

from __future__ import annotations

import secrets
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.host.addresses import free_port, own_address
from tests.support.host.polling import eventually
from tests.support.host.schedules import lasting_today
from tests.support.host.system_processes import Process
from tests.support.kube.kubeservers import KubeServer

pytestmark = pytest.mark.system

CONFIGURATIONS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
FAULT = "spec.users.app: has the flags LOGIN and NOLOGIN; keep one of them"
FAULTY = {"users": {"app": ["login", "nologin"]}}


class Herd:
    """Two operators in their own namespace. A label on each cluster selects the one whose webhook is called."""

    def __init__(self, server: KubeServer, home: Path) -> None:
        self.server = server
        self.namespace = f"admission-{secrets.token_hex(3)}"
        self.core = f"/api/v1/namespaces/{self.namespace}"
        self.clusters = f"/apis/acid.zalan.do/v1/namespaces/{self.namespace}/postgresqls"
        self.places = {name: f"{own_address()}:{free_port(own_address())}" for name in ("one", "two")}
        self.operators = {name: self._operator(name, place, home) for name, place in self.places.items()}

    def _operator(self, name: str, place: str, home: Path) -> Process:
        command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(self.server.kubeconfig), "run"]
        environment = {
            "OPERATOR_NAMESPACE": self.namespace,
            "WATCHED_NAMESPACE": self.namespace,
            "CONFIG_MAP_NAME": "settings",
            "PGHERD_WEBHOOK": self.namespace,
            "PGHERD_WEBHOOK_LISTEN": place,
        }
        return Process(command, home / f"{name}.log", environment)

    def prepare(self) -> None:
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace}})
        data = {"delete_annotation_date_key": "delete-date", "enable_finalizers": "false"}
        self.call("POST", f"{self.core}/configmaps", {"metadata": {"name": "settings"}, "data": data})
        self.call("POST", CONFIGURATIONS, {"metadata": {"name": self.namespace}, "webhooks": self._webhooks()})

    def _webhooks(self) -> list[dict[str, Any]]:
        rule = {"apiGroups": ["acid.zalan.do"], "apiVersions": ["v1"], "resources": ["postgresqls"]}
        return [
            {
                "name": f"{name}.pgherd.io",
                "clientConfig": {"url": f"https://{place}/validate"},
                "rules": [{**rule, "operations": ["CREATE", "UPDATE", "DELETE"]}],
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": self.namespace}},
                "objectSelector": {"matchLabels": {"asks": name}},
                "failurePolicy": "Ignore",
                "sideEffects": "None",
                "admissionReviewVersions": ["v1"],
            }
            for name, place in self.places.items()
        ]

    def call(self, method: str, path: str, body: Any = None) -> Any:
        answer = self.server.call(method, path, body)
        assert answer.code < 300, answer.body
        return answer.body

    def create(self, name: str, asks: str, **spec: Any) -> tuple[int, str]:
        """Return the HTTP status and the message."""
        body = {
            "apiVersion": "acid.zalan.do/v1",
            "kind": "postgresql",
            "metadata": {"name": name, "labels": {"asks": asks}},
            "spec": {"teamId": "acid", "numberOfInstances": 0, "volume": {"size": "1Gi"}, **spec},
        }
        body["spec"].setdefault("postgresql", {"version": "18"})
        answer = self.server.call("POST", self.clusters, body)
        return answer.code, str(answer.body.get("message"))

    def refuses(self, asked: str) -> bool:
        """True if the webhook refuses an invalid cluster. A cluster that was stored is removed again."""
        name = f"acid-{secrets.token_hex(3)}"
        if self.create(name, asked, **FAULTY)[0] == 422:
            return True
        self.server.call("DELETE", f"{self.clusters}/{name}")
        return False

    def leader(self) -> str:
        lease = self.server.call("GET", f"/apis/coordination.k8s.io/v1/namespaces/{self.namespace}/leases/pgherd").body
        holder = str((lease.get("spec") or {}).get("holderIdentity"))
        return next(
            (name for name, one in self.operators.items() if one.running and f"_{one.running.pid}_" in holder), ""
        )


@pytest.fixture
def herd(kubernetes_server: KubeServer, tmp_path: Path) -> Iterator[Herd]:
    herd = Herd(kubernetes_server, tmp_path)
    herd.prepare()
    for operator in herd.operators.values():
        operator.start()
    yield herd
    for operator in herd.operators.values():
        operator.stop()
    kubernetes_server.call("DELETE", f"{CONFIGURATIONS}/{herd.namespace}")
    kubernetes_server.call("DELETE", f"/api/v1/namespaces/{herd.namespace}")


def test_both_operators_answer_and_a_missing_one_blocks_no_request(herd: Herd) -> None:
    eventually(lambda: herd.server.call("GET", herd.clusters).code == 200, "the definitions are there")
    for name in herd.operators:
        eventually(lambda name=name: herd.refuses(name), f"operator {name} is asked")
        code, message = herd.create("acid-bad", name, **FAULTY)
        assert (code, message) == (
            422,
            f'admission webhook "{name}.pgherd.io" denied the request: postgresql {herd.namespace}/acid-bad: {FAULT}',
        )

    # A large object is checked, too: an API server accepts up to 3 MiB.
    assert herd.create("acid-large", "one", **FAULTY, podAnnotations={"a": "x" * 1_200_000})[0] == 422

    # Without the webhook, the condition has the same message.
    assert herd.create("acid-bad", "nobody", **FAULTY)[0] == 201
    path = f"{herd.clusters}/acid-bad"
    eventually(lambda: condition(herd.call("GET", path), "ConfigurationValid") == FAULT, "the condition says it")
    assert herd.server.call("DELETE", path).code == 200

    assert herd.create("acid-good", "two")[0] == 201
    today = lasting_today()
    refused = herd.server.call("DELETE", f"{herd.clusters}/acid-good")
    assert refused.code == 403
    assert f"delete-date={today}" in refused.body["message"]

    leader = eventually(herd.leader, "one leads")
    other = "two" if leader == "one" else "one"
    herd.operators[leader].kill()
    assert herd.create("acid-unchecked", leader, **FAULTY)[0] == 201
    assert herd.refuses(other)


def condition(resource: dict[str, Any], kind: str) -> str:
    conditions = resource.get("status", {}).get("conditions", [])
    return next((str(one["message"]) for one in conditions if one["type"] == kind), "")

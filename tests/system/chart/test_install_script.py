"""`make install` and `make uninstall` against a real API server. Nothing runs there, so nothing gets ready."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.facts.deletion_protection import has_policies
from tests.pgherd.api.scripts import ROOT
from tests.system.chart.servers import Audited, audited

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("install-script")]

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
DEPLOYMENT = "/apis/apps/v1/namespaces/pgherd/deployments/pgherd"
SETTINGS = "/api/v1/namespaces/pgherd/configmaps/pgherd"
POD_ROLE = "/apis/rbac.authorization.k8s.io/v1/clusterroles/postgres-pod"
BINDINGS = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"
CLUSTERS = "/apis/acid.zalan.do/v1/namespaces/default/postgresqls"


@dataclass(frozen=True)
class Script:
    """``hack/installers/install.py`` with only the given programs on its PATH."""

    at: Audited
    programs: Path
    home: Path

    def __call__(self, *words: str) -> tuple[int, str]:
        environment = {
            "PATH": f"{self.programs}:/usr/bin:/bin",
            "HOME": str(self.home),
            "KUBECONFIG": str(self.at.server.kubeconfig),
            "INSTALL_TIMEOUT": "1s",
        }
        command = [sys.executable, str(ROOT / "hack/installers/install.py"), *words]
        done = subprocess.run(command, capture_output=True, text=True, env=environment, check=False, timeout=300)
        return done.returncode, done.stdout + done.stderr

    def offer(self, name: str, program: Path) -> None:
        (self.programs / name).symlink_to(program)

    def get(self, path: str) -> Any:
        answer = self.at.server.call("GET", path)
        return answer.body if answer.code == 200 else None


@pytest.fixture(scope="module")
def at(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Audited]:
    with audited(tmp_path_factory.mktemp("kubernetes")) as server:
        yield server


@pytest.fixture
def script(at: Audited, kubectl_path: Path, tmp_path: Path) -> Iterator[Script]:
    """Uninstalls at the end. As for a user, the cluster and the objects that pods need remain."""
    programs = tmp_path / "programs"
    programs.mkdir()
    one = Script(at, programs, tmp_path)
    one.offer("kubectl", kubectl_path)
    yield one
    one("uninstall")


def a_cluster(script: Script) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    answer = script.at.server.call("POST", CLUSTERS, manifest)
    assert answer.code in (201, 409), answer


def edit(script: Script, image: str) -> None:
    """Edit like ``kubectl edit``."""
    body = {"data": {"docker_image": image}}
    kind = "application/merge-patch+json"
    answer = script.at.server.call("PATCH", f"{SETTINGS}?fieldManager=kubectl-edit", body, Content_Type=kind)
    assert answer.code == 200, answer


def remains(script: Script) -> None:
    assert script.get(DEPLOYMENT) is None
    assert script.get(POD_ROLE) is not None
    assert len(script.get(CLUSTERS)["items"]) == 1


@pytest.mark.long
def test_without_helm(script: Script) -> None:
    script("install")
    assert script.get(DEPLOYMENT)["spec"]["replicas"] == 2
    assert has_policies(one["metadata"]["name"] for one in script.get(BINDINGS)["items"])
    a_cluster(script)
    code, said = script("install", "--set", "replicaCount=3")
    assert code == 1
    assert "values need Helm" in said
    _, said = script("install")  # an update
    assert "conflict with" not in said
    edit(script, "registry.example/postgres:1")
    code, said = script("install")
    assert code == 1
    assert '"kubectl-edit"' in said, "who set it, and how to go on"
    assert script.get(SETTINGS)["data"]["docker_image"] == "registry.example/postgres:1"
    code, said = script("uninstall")
    assert code == 0, said
    remains(script)


def another_operator(script: Script, name: str, replicas: int, controller: str = "") -> None:
    """Create an operator as the Zalando chart does."""
    labels = {"app.kubernetes.io/name": "postgres-operator"}
    env = [{"name": "CONTROLLER_ID", "value": controller}] if controller else []
    container = {"name": "operator", "image": "operator:1", "env": env}
    spec = {
        "replicas": replicas,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
    }
    body = {"metadata": {"name": name, "labels": labels}, "spec": spec}
    answer = script.at.server.call("POST", DEPLOYMENTS, body)
    assert answer.code in (201, 409), answer


@pytest.fixture
def others(script: Script) -> Iterator[None]:
    """Three other operators: a running one, a stopped one, and one with clusters of its own."""
    another_operator(script, "former", 1)
    another_operator(script, "stopped", 0)
    another_operator(script, "elsewhere", 1, "elsewhere")
    yield
    script.at.server.call("DELETE", DEPLOYMENTS)


def warned(said: str) -> None:
    assert "WARNING: Deployment default/former is an operator with the same controller ID." in said
    assert "If the two watch different namespaces, leave it running." in said
    assert said.count("WARNING") == 1, said


@pytest.mark.long
def test_the_script_names_another_operator_for_the_same_clusters(script: Script, others: None) -> None:
    warned(script("install")[1])


@pytest.mark.long
def test_with_helm(script: Script, helm_path: Path, others: None) -> None:
    script.offer("helm", helm_path)
    code, said = script("install", "--wait=false", "--set", "replicaCount=3")
    assert code == 0, said
    warned(said)
    assert script.get(DEPLOYMENT)["spec"]["replicas"] == 3
    a_cluster(script)
    code, said = script("install", "--wait=false")
    assert code == 0, said
    assert script.get(DEPLOYMENT)["spec"]["replicas"] == 3  # Helm keeps the values
    code, said = script("uninstall")
    assert code == 0, said
    remains(script)


@pytest.mark.long
def test_an_applied_installation_is_not_handed_to_helm(script: Script, helm_path: Path) -> None:
    script("install")
    script.offer("helm", helm_path)
    _, said = script("install")
    assert "+ kubectl apply" in said
    code, said = script("uninstall")
    assert code == 0, said
    assert script.get(DEPLOYMENT) is None


def test_no_cluster(script: Script, tmp_path: Path) -> None:
    environment = {
        "PATH": f"{script.programs}:/usr/bin:/bin",
        "HOME": str(tmp_path),
        "KUBECONFIG": str(tmp_path / "no"),
    }
    command = [sys.executable, str(ROOT / "hack/installers/install.py"), "install"]
    done = subprocess.run(command, capture_output=True, text=True, env=environment, check=False, timeout=300)
    assert done.returncode == 1
    assert "no cluster answers" in done.stderr
    assert os.fspath(tmp_path / "no") in done.stderr

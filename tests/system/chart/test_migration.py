"""The migration in docs/zalando/migrate.md and its rollback, on a real API server.

The previous release is a stand-in for the Zalando chart. The cluster is a worked example of the specification, written
as the Zalando operator writes it.
"""

from __future__ import annotations

import contextlib
import copy
import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from typer.testing import CliRunner

from pgherd.api.configuration.compat import plain
from pgherd.api.configuration.crd_form import parse_operator_configuration
from pgherd.api.configuration.options import all_options, value_of
from pgherd.cli.application import app
from pgherd.kube.resources import resource_of
from tests.pgherd.api.scripts import program
from tests.pgherd.desired.golden.files import load, objects
from tests.support.host.polling import eventually
from tests.support.host.releases import VERSION_0_3, installed
from tests.support.platform.migration_guide import Guide, block
from tests.support.platform.zalando_chart import OPERATOR_IMAGE, write_chart
from tests.system.chart.conftest import CHART, Helm
from tests.system.chart.servers import Audited, audited, operator

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("migration")]

RELEASE = "postgres-operator"
OPERATORS, CLUSTERS, NAME = "db", "pg-demo", "acid-demo"
OLD_VALUES: dict[str, Any] = {
    "configGeneral": {"workers": 4},
    "configKubernetes": {"watched_namespace": CLUSTERS},
    "configLoggingRestApi": {"api_port": 18080},
    "configTeamsApi": {"team_api_role_configuration": {"work_mem": "8MB"}},
}
RBAC = "rbac.authorization.k8s.io"
DEPLOYMENT = f"/apis/apps/v1/namespaces/{OPERATORS}/deployments/{RELEASE}"
CONFIGURATION = f"/apis/acid.zalan.do/v1/namespaces/{OPERATORS}/operatorconfigurations/{RELEASE}"
CLUSTER = f"/apis/acid.zalan.do/v1/namespaces/{CLUSTERS}/postgresqls/{NAME}"
STATEFULSET = f"/apis/apps/v1/namespaces/{CLUSTERS}/statefulsets/{NAME}"


def in_place_of(thing: Any, old: str, new: str) -> Any:
    text = json.dumps(thing).replace(old, new)
    return json.loads(text)


def cluster_of_the_reference(at: Audited) -> None:
    """Create the resource, its children under the Zalando field manager, and the pods of its StatefulSet."""
    at.server.call("POST", "/api/v1/namespaces", {"metadata": {"name": CLUSTERS}})
    resource = load("a", "input.yaml")
    uid = resource["metadata"].pop("uid")
    made = at.server.call("POST", f"/apis/acid.zalan.do/v1/namespaces/{CLUSTERS}/postgresqls", resource)
    assert made.code == 201, made
    reference = {"apiGroup": RBAC, "kind": "ClusterRole", "name": "postgres-pod"}
    place = {"metadata": {"name": "postgres-pod", "namespace": CLUSTERS}}
    children = [
        {"apiVersion": "v1", "kind": "ServiceAccount", **place},
        {"apiVersion": f"{RBAC}/v1", "kind": "RoleBinding", "roleRef": reference, **place},
        *(in_place_of(one, uid, made.body["metadata"]["uid"]) for one in objects("a").values()),
    ]
    for child in children:
        create(at, child, "postgres-operator")
    statefulset = next(one for one in children if one["kind"] == "StatefulSet")
    for ordinal in range(statefulset["spec"]["replicas"]):
        template = copy.deepcopy(statefulset["spec"]["template"])
        claim = {"name": "pgdata", "persistentVolumeClaim": {"claimName": f"pgdata-{NAME}-{ordinal}"}}
        template["spec"]["volumes"] = [*(template["spec"].get("volumes") or []), claim]
        template["metadata"] |= {"name": f"{NAME}-{ordinal}", "namespace": CLUSTERS}
        create(at, {"apiVersion": "v1", "kind": "Pod", **template}, "kube-controller-manager")


def create(at: Audited, manifest: dict[str, Any], manager: str) -> None:
    path = resource_of(manifest["kind"]).path(CLUSTERS)
    answer = at.server.call("POST", f"{path}?fieldManager={manager}", manifest)
    assert answer.code == 201, answer


def pods(at: Audited) -> dict[str, Any]:
    found = at.server.call("GET", f"/api/v1/namespaces/{CLUSTERS}/pods").body["items"]
    return {one["metadata"]["name"]: (one["metadata"]["uid"], one["spec"]) for one in found}


@pytest.fixture
def at(tmp_path_factory: pytest.TempPathFactory, helm_path: Path) -> Iterator[Audited]:
    with audited(tmp_path_factory.mktemp("kubernetes")) as server:
        yield server


def install_zalando(at: Audited, folder: Path, helm: str, version: str) -> Guide:
    chart = write_chart(folder, version)
    words = {"NAMESPACE": OPERATORS, "TEAM": CLUSTERS, "acid-main": NAME, "OLD_CHART": str(chart), "REVISION": "1"}
    guide = Guide(folder, at.server.kubeconfig, program(helm), words)
    (folder / "values.yaml").write_text(yaml.safe_dump(OLD_VALUES))
    guide.run(f"helm install {RELEASE} OLD_CHART -n NAMESPACE --create-namespace -f values.yaml")
    return guide


def stored(at: Audited) -> dict[str, Any]:
    found: dict[str, Any] = at.server.call("GET", CONFIGURATION).body
    return found


def effective(configuration: dict[str, Any]) -> dict[str, Any]:
    config = parse_operator_configuration(configuration)
    return {path: plain(value_of(config, path)) for path in all_options()}


def migrate(at: Audited, guide: Guide) -> None:
    """Follow steps 1 to 3, and check that each option keeps its value."""
    before = effective(stored(at))
    guide.follow("--replicas=0")
    preview = guide.follow("pgherd helm-values")
    assert "no option differs" in preview
    assert "assumed" not in preview
    guide.follow("pgherd crd")
    guide.follow("upgrade postgres-operator")
    assert effective(stored(at)) == before
    assert at.server.call("GET", DEPLOYMENT).body["spec"]["replicas"] == 2


def run_operator(at: Audited, folder: Path) -> contextlib.AbstractContextManager[None]:
    (container,) = at.server.call("GET", DEPLOYMENT).body["spec"]["template"]["spec"]["containers"]
    return operator(container, OPERATORS, at.account_kubeconfig(folder, OPERATORS, RELEASE), folder / "operator.log")


def roll_back(at: Audited, guide: Guide, previous: dict[str, Any]) -> None:
    """Follow "Return to the Zalando operator", and check that the configuration is the ``previous`` one."""
    for text in ("--replicas=0", "--subresource=status", "ignored_annotations", "rollback postgres-operator"):
        guide.follow(text)
    deployment = at.server.call("GET", DEPLOYMENT).body["spec"]
    assert deployment["replicas"] == 1
    assert [one["image"].partition(":")[0] for one in deployment["template"]["spec"]["containers"]] == [OPERATOR_IMAGE]
    returned = stored(at)
    assert "pgherd.io/applied" in returned["configuration"]["kubernetes"].pop("ignored_annotations")
    assert (returned["configuration"], returned["status"]) == (previous, {})
    assert at.server.call("GET", f"/apis/{RBAC}/v1/clusterroles/postgres-pod").code == 200
    assert at.server.call("GET", "/apis/policy/v1/poddisruptionbudgets?labelSelector=!cluster-name").body["items"] == []


def test_migration_and_rollback(at: Audited, tmp_path: Path) -> None:
    guide = install_zalando(at, tmp_path, "helm", "2.0.1")
    cluster_of_the_reference(at)
    before, previous = pods(at), stored(at)["configuration"]
    plan = f"pgherd plan {NAME} -n TEAM --configuration NAMESPACE/{RELEASE} -o json 2>plan.log"
    steps = steps_of(guide.run(plan))
    others = [one["step"] for one in steps if not one["step"].startswith("update the connection keys")]
    assert [step.split()[0] for step in others] == ["adopt"], steps

    migrate(at, guide)
    with run_operator(at, tmp_path):
        eventually(lambda: "pgherd.io/applied" in annotations(at), "the cluster is adopted")
        eventually(lambda: not steps_of(guide.run(plan)), "there is nothing left to do")
    assert pods(at) == before
    assert not at.used(f"{OPERATORS}:{RELEASE}").refusals

    roll_back(at, guide, previous)
    assert pods(at) == before


@pytest.mark.parametrize("helm", [pytest.param("helm@3", marks=pytest.mark.long), "helm"])
def test_version_1_gets_its_configuration_back(at: Audited, tmp_path: Path, helm: str) -> None:
    guide = install_zalando(at, tmp_path, helm, "1.15.1")
    previous = stored(at)["configuration"]
    assert previous["kubernetes_use_configmaps"] is False
    manifest = {**load("a", "input.yaml"), "metadata": {"name": NAME, "namespace": CLUSTERS}}
    (tmp_path / "cluster.yaml").write_text(yaml.safe_dump(manifest))
    apply = "kubectl apply --server-side -f cluster.yaml"
    guide.run(f"kubectl create namespace TEAM; {apply}")

    migrate(at, guide)
    with run_operator(at, tmp_path):
        eventually(lambda: "members" in at.server.call("GET", CLUSTER).body["status"], "the cluster has a status")
        verdict = eventually(lambda: "observedGeneration" in (status := stored(at)["status"]) and status, "a verdict")
    assert "removed" not in str(verdict), "the user has not set the options that the CRD of 1.x wrote"

    roll_back(at, guide, previous)
    assert at.server.call("GET", CLUSTER).body["status"] == {"PostgresClusterStatus": "Running"}
    guide.run(apply)
    guide.run(f"helm upgrade {RELEASE} OLD_CHART -n NAMESPACE -f values.yaml")


@pytest.mark.long
@pytest.mark.parametrize("helm", ["helm@3", "helm"])
def test_our_definition_gives_version_1_no_other_value(at: Audited, tmp_path: Path, helm: str) -> None:
    """The user rolls back without restoring the CRDs. 1.15.1 applies its own default to an absent option."""
    guide = install_zalando(at, tmp_path, helm, "1.15.1")
    previous = flat(stored(at)["configuration"])
    migrate(at, guide)
    guide.follow("--replicas=0")
    guide.run(block("rollback postgres-operator").splitlines()[-1])
    returned = flat(stored(at)["configuration"])
    assert {path: value for path, value in returned.items() if previous.get(path, value) != value} == {}
    assert previous.keys() - returned.keys() <= {"kubernetes_use_configmaps"}


@pytest.mark.long
def test_0_3_reads_the_same_options(at: Audited, tmp_path: Path) -> None:
    """After a rollback to 0.3.0, the API server fills in fewer defaults than that release expects."""
    guide = install_zalando(at, tmp_path, "helm", "1.15.1")
    migrate(at, guide)
    sections = {option.section: {} for option in all_options().values() if option.section}
    for name, content in (("empty", {}), ("sections", sections)):
        body = {"apiVersion": "acid.zalan.do/v1", "kind": "OperatorConfiguration", "metadata": {"name": name}}
        assert at.server.call("POST", CONFIGURATION.rpartition("/")[0], {**body, "configuration": content}).code == 201

    def shown(prefix: str) -> dict[tuple[str, str], Any]:
        command = f"{prefix} {sys.executable} -m pgherd.cli config show -o json --configuration NAMESPACE/"
        answers = {name: json.loads(guide.run(command + name)) for name in (RELEASE, "empty", "sections")}
        return {(name, path): one["value"] for name in answers for path, one in answers[name]["options"].items()}

    released = f"PYTHONPATH={installed(VERSION_0_3)}"
    ours, theirs = shown(""), shown(released)
    changed = {path for (name, path), value in theirs.items() if ours[name, path] != value}
    assert changed == {"patroni.enable_patroni_failsafe_mode", "enable_server_certificates"}, "as in the changelog"
    guide.run(f"{released} {sys.executable} -m pgherd.cli crd | kubectl apply --server-side --force-conflicts -f -")
    empty = CONFIGURATION.replace(RELEASE, "empty")
    eventually(lambda: "docker_image" in at.server.call("GET", empty).body["configuration"], "0.3.0's CRD is served")
    assert shown(released) == theirs


def flat(configuration: dict[str, Any]) -> dict[str, Any]:
    sections = {option.section for option in all_options().values()} & configuration.keys()
    inner = {f"{name}.{key}": value for name in sections for key, value in configuration[name].items()}
    return inner | {key: value for key, value in configuration.items() if key not in sections}


ZALANDO_CONFIG_MAP = {
    "watched_namespace": "plain",
    "kubernetes_use_configmaps": "false",
    "enable_spilo_wal_path_compat": "true",
    "api_port": "18081",
    "cluster_labels": "application:pg",
}


@pytest.mark.long
def test_beside_plain_manifests(at: Audited, helm_path: Path, tmp_path: Path) -> None:
    """A ConfigMap and a ClusterRole that belong to no release. The Zalando operator is scaled to zero."""
    helm = Helm(helm_path, tmp_path, at.server.kubeconfig)
    at.server.call("POST", "/api/v1/namespaces", {"metadata": {"name": "plain"}})
    settings = {"metadata": {"name": RELEASE}, "data": ZALANDO_CONFIG_MAP}
    at.server.call("POST", "/api/v1/namespaces/plain/configmaps", settings)
    role = f"/apis/{RBAC}/v1/clusterroles"
    answer = at.server.call("POST", role, {"metadata": {"name": "postgres-pod"}, "rules": []})
    assert answer.code == 201, answer
    bound = {"apiGroup": RBAC, "kind": "ClusterRole", "name": "postgres-pod"}
    place = {"metadata": {"name": "postgres-pod", "namespace": "plain"}}
    at.server.call("POST", "/api/v1/namespaces/plain/serviceaccounts", place)
    bindings = f"/apis/{RBAC}/v1/namespaces/plain/rolebindings"
    assert at.server.call("POST", bindings, {"roleRef": bound, **place}).code == 201
    for crd in sorted((CHART / "crds").glob("*.yaml")):
        at.server.call(
            "POST",
            "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
            yaml.load(crd.read_text(), yaml.CSafeLoader),
        )
    previous, new = tmp_path / "former.yaml", tmp_path / "settings.yaml"
    previous.write_text(yaml.safe_dump({"kind": "ConfigMap", **settings}))
    converted = CliRunner().invoke(app, ["config", "convert", "--config", str(previous), "--to", "crd", "--anyway"])
    assert converted.exit_code == 0, converted.output
    new.write_text(converted.stdout[converted.stdout.index("configuration:") :])
    words = ["--set", f"existingConfiguration={RELEASE}", "--set", "configTarget=ConfigMap"]
    words += ["-f", str(new), "--set", "podPriorityClass.create=false", "--set", "rbac.clusterWide=true"]
    forced = [] if helm("version", "--template", "{{.Version}}").startswith("v3") else ["--force-conflicts"]
    helm("install", "pgherd", str(CHART), "-n", "plain", "--take-ownership", *forced, *words)
    assert at.server.call("GET", f"{role}/postgres-pod").body["rules"]
    deployment = at.server.call("GET", "/apis/apps/v1/namespaces/plain/deployments/pgherd").body
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    assert container["ports"][0]["containerPort"] == 18081, "where the probes of the kubelet ask"
    policy = at.server.call("GET", "/apis/networking.k8s.io/v1/namespaces/plain/networkpolicies/pgherd").body["spec"]
    assert {"matchLabels": {"application": "pg"}} in [
        peer["podSelector"] for rule in policy["egress"] for peer in rule.get("to", ())
    ]
    config = at.account_kubeconfig(tmp_path, "plain", "pgherd")
    log = tmp_path / "operator.log"
    with operator(container, "plain", config, log):
        eventually(lambda: "is the leader" in log.read_text(), "the operator leads")
    settings = at.server.call("GET", f"/api/v1/namespaces/plain/configmaps/{RELEASE}").body
    assert settings["data"] == ZALANDO_CONFIG_MAP
    assert not at.used("plain:pgherd").refusals
    helm("uninstall", "pgherd", "-n", "plain")
    assert at.server.call("GET", f"{role}/postgres-pod").code == 200
    assert at.server.call("GET", f"/api/v1/namespaces/plain/configmaps/{RELEASE}").code == 200


def annotations(at: Audited) -> dict[str, str]:
    found: dict[str, str] = at.server.call("GET", STATEFULSET).body["metadata"].get("annotations", {})
    return found


def steps_of(answer: str) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads(answer)["steps"]
    return found

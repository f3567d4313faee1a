"""The chart's output is valid in every supported Kubernetes, and unknown values are refused."""

from __future__ import annotations

import json
import re
import textwrap
from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.api.crd import crds
from pgherd.api.types import KUBERNETES_VERSIONS
from pgherd.desired.poolers.container import OWN_POD, PLACES
from pgherd.kube.election import lease_name
from pgherd_pooler.metrics import AFTER_GATE
from tests.pgherd.api.scripts import ROOT
from tests.pgherd.desired.schemas import schema_errors
from tests.support.permissions.rights import granted
from tests.system.chart.conftest import CHART, Helm
from tests.system.chart.values import CONSOLE, EVERYTHING_OF_CONSOLE, VARIANTS, WATCHED, configuration, one_of, version

POLICIES = {"ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"}
CLUSTER_WIDE = {"ClusterRole", "ClusterRoleBinding", "PriorityClass", "ValidatingWebhookConfiguration", *POLICIES}


def kinds(objects: list[dict[str, Any]]) -> set[str]:
    return {one["kind"] for one in objects}


def test_lint(helm: Helm) -> None:
    helm("lint", "--strict", str(CHART))


@pytest.mark.long  # the next test validates the same variants
@pytest.mark.parametrize("variant", VARIANTS)
def test_lint_with_values(helm: Helm, variant: str) -> None:
    helm("lint", "--strict", str(CHART), *helm.given(VARIANTS[variant]))


@pytest.mark.parametrize("variant", VARIANTS)
def test_strict_schema_of_every_version(helm: Helm, variant: str) -> None:
    objects = helm.objects(VARIANTS[variant])
    known = [one for one in objects if not one["apiVersion"].startswith("acid.zalan.do")]
    assert known
    for kubernetes in KUBERNETES_VERSIONS:
        has_policies = int(kubernetes.split(".")[1]) >= 30  # the chart omits them for an earlier version
        for one in known:
            if has_policies or one["kind"] not in POLICIES:
                assert schema_errors(one, kubernetes) == []


@pytest.mark.parametrize("variant", VARIANTS)
def test_every_name_is_unique_and_every_namespace_is_explicit(helm: Helm, variant: str) -> None:
    objects = helm.objects(VARIANTS[variant])
    names = [(one["kind"], one["metadata"].get("namespace"), one["metadata"]["name"]) for one in objects]
    assert len(set(names)) == len(names)
    assert all(bool(namespace) != (kind in CLUSTER_WIDE) for kind, namespace, _ in names)


def test_roles_only_in_the_watched_namespaces(helm: Helm) -> None:
    objects = helm.objects({WATCHED: "one, two"})
    assert kinds(objects) & CLUSTER_WIDE == {"PriorityClass"}
    assert configuration(objects).enable_crd_registration is False
    for namespace in ("one", "two"):
        here = {
            (one["kind"], one["metadata"]["name"]) for one in objects if one["metadata"].get("namespace") == namespace
        }
        pods = {(kind, "postgres-pod") for kind in ("ServiceAccount", "Role", "RoleBinding")}
        assert here == pods | {(kind, "demo-pgherd-clusters") for kind in ("Role", "RoleBinding")}


def test_webhook_permissions_are_granted_only_if_it_is_enabled(helm: Helm) -> None:
    def about(values: dict[str, Any]) -> list[str]:
        objects = helm.objects({WATCHED: "one", **values})
        return [one["kind"] for one in objects if "validatingwebhookconfigurations" in str(one.get("rules"))]

    assert about({}) == []
    assert about({"webhook.enabled": True}) == ["ClusterRole"]


def test_objects_that_database_pods_need_are_kept(helm: Helm) -> None:
    for values in ({}, {WATCHED: "one"}):
        objects = helm.objects(values)
        kept = {
            (one["kind"], one["metadata"]["name"])
            for one in objects
            if (one["metadata"].get("annotations") or {}).get("helm.sh/resource-policy") == "keep"
        }
        assert kept == {
            (one["kind"], one["metadata"]["name"])
            for one in objects
            if one["metadata"]["name"] == "postgres-pod" or one["kind"] == "PriorityClass"
        }
        assert len(kept) > 1


def test_rights_have_no_wildcard_and_no_escalation(helm: Helm) -> None:
    for values in VARIANTS.values():
        for one in helm.objects(values):
            for rule in one.get("rules", ()):
                assert "*" not in [*rule["apiGroups"], *rule["resources"], *rule["verbs"]]
                assert "escalate" not in rule["verbs"]
                # Unrestricted impersonation would grant every permission.
                assert "impersonate" not in rule["verbs"] or (
                    rule.get("resourceNames") or rule["resources"] == ["userextras/login"]
                )
                assert "bind" not in rule["verbs"] or rule["resourceNames"] == ["postgres-pod"]


def test_the_operator_is_restricted(helm: Helm) -> None:
    pod = one_of(helm.objects({}), "Deployment")["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    assert pod["securityContext"] == {
        "runAsNonRoot": True,
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    assert container["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        "readOnlyRootFilesystem": True,
    }
    assert container["image"] == f"ghcr.io/pgherd/operator:{version()}"


def test_the_console_may_only_read(helm: Helm) -> None:
    """It also shares neither its name nor its pods with the operator."""

    def rights(values: dict[str, Any]) -> set[Any]:
        return {right for one in helm.objects(values) for right in granted(one.get("rules", ()))}

    (account,) = (
        one for one in helm.objects(CONSOLE) if one["metadata"]["name"] == "demo-pgherd-console" and "rules" in one
    )
    assert {(one.resource, one.verb) for one in granted(account["rules"])} == {
        (resource, verb) for resource in ("postgresqls", "pods") for verb in ("list", "watch")
    }
    assert {one.verb for one in rights(CONSOLE) - rights({})} <= {"get"}
    gained = rights(EVERYTHING_OF_CONSOLE) - rights(CONSOLE)
    assert {(one.resource, one.name) for one in gained} == {
        ("users", "pgherd-person"),
        ("users", "ann@example.org"),
        ("groups", "payments"),
        ("groups", "Data Science"),
        ("userextras/login", ""),
    }
    deployments = {one["metadata"]["name"]: one for one in helm.objects(CONSOLE) if one["kind"] == "Deployment"}
    operator, console = deployments["demo-pgherd"], deployments["demo-pgherd-console"]
    labels = console["spec"]["template"]["metadata"]["labels"]
    assert not operator["spec"]["selector"]["matchLabels"].items() <= labels.items()
    pods = [one["spec"]["template"]["spec"] for one in (operator, console)]
    assert pods[0]["securityContext"] == pods[1]["securityContext"]
    assert pods[0]["containers"][0]["securityContext"] == pods[1]["containers"][0]["securityContext"]


def test_the_documented_values_are_enough_for_a_console(helm: Helm, tmp_path: Path) -> None:
    text = (ROOT / "docs/console.md").read_text().partition("## For a team")[2]
    first, second = (textwrap.dedent(part.partition("```")[0]) for part in text.split("```yaml\n")[1:3])
    values = tmp_path / "values.yaml"
    values.write_text(first + textwrap.indent(textwrap.dedent(second), "  "))
    objects = helm.objects({}, "-f", str(values))
    assert {one["kind"] for one in objects if one["metadata"]["name"].endswith("-console")} == {
        *("Deployment", "Service", "Ingress", "NetworkPolicy", "ServiceAccount", "ClusterRole", "ClusterRoleBinding")
    }
    (role,) = (one for one in objects if one["metadata"]["name"].endswith("-impersonation") and "rules" in one)
    assert role["rules"][1]["resourceNames"] == ["payments", "shop"]


@pytest.mark.parametrize(
    ("value", "told"),
    [
        ({"console.address": ""}, "console.address"),
        ({"console.signIn.issuer": ""}, "console.signIn.issuer"),
        ({"console.impersonate.groups": ["system:masters"]}, "system:masters"),
        ({"console.impersonate.users": ["system:admin"]}, "system:admin"),
        ({"console.address": "pgherd.example.org"}, "address"),
    ],
    ids=str,
)
def test_a_broken_or_overprivileged_console_is_refused(helm: Helm, value: dict[str, Any], told: str) -> None:
    said = helm("template", "demo", str(CHART), *helm.given(CONSOLE | value), fails=True)
    assert told in said


def test_one_port(helm: Helm) -> None:
    objects = helm.objects({"configuration.logging_rest_api.api_port": 9080})
    (container,) = one_of(objects, "Deployment")["spec"]["template"]["spec"]["containers"]
    assert container["ports"][0]["containerPort"] == 9080
    assert one_of(objects, "Service")["spec"]["ports"][0]["port"] == 9080
    assert one_of(objects, "NetworkPolicy")["spec"]["ingress"][0]["ports"][0]["port"] == 9080
    assert container["readinessProbe"]["httpGet"] == {"path": "/readyz", "port": "api"}


def test_the_documented_policies_let_the_operator_in(helm: Helm) -> None:
    policies = list(yaml.load_all((ROOT / "examples/network-policies.yaml").read_text(), yaml.CSafeLoader))
    assert {policy["kind"] for policy in policies} == {"NetworkPolicy"}
    for policy in policies:
        for version_of_kubernetes in KUBERNETES_VERSIONS:
            assert schema_errors(policy, version_of_kubernetes) == []
    peers = next(one for one in policies if one["metadata"]["name"] == "database-pods")["spec"]["ingress"][0]["from"]
    labels = one_of(helm.objects({}), "Deployment")["spec"]["template"]["metadata"]["labels"]
    (operator,) = (peer["podSelector"]["matchLabels"] for peer in peers if "namespaceSelector" in peer)
    assert operator.items() <= labels.items()


def test_monitoring_only_if_enabled(helm: Helm) -> None:
    assert "ServiceMonitor" not in kinds(helm.objects({}))
    monitor = one_of(helm.objects({"serviceMonitor.enabled": True}), "ServiceMonitor")
    (endpoint,) = monitor["spec"]["endpoints"]
    assert endpoint == {"port": "api", "path": "/metrics", "interval": "30s", "honorLabels": True}


def test_pod_monitors_select_members_and_poolers(helm: Helm) -> None:
    assert "PodMonitor" not in kinds(helm.objects({}))
    labels = {"application": "postgres", "tier": "data"}
    objects = helm.objects({"podMonitors.enabled": True, "configuration.kubernetes.cluster_labels": labels})
    poolers, members = sorted(
        (one for one in objects if one["kind"] == "PodMonitor"), key=lambda one: one["metadata"]["name"]
    )
    assert members["spec"]["selector"]["matchLabels"] == labels
    assert poolers["spec"]["selector"]["matchLabels"] == {"application": "db-connection-pooler", "tier": "data"}
    keep, *replacements = members["spec"]["podMetricsEndpoints"][0]["relabelings"]
    scraped = {rule["regex"].removeprefix("(.+):"): rule["replacement"].removeprefix("${1}:") for rule in replacements}
    assert scraped == {"5432": "8080"} | {str(one.port): str(one.gate + AFTER_GATE) for one in PLACES.values()}
    for container, port in (("postgres", 5432), *((one.container, one.port) for one in (OWN_POD, *PLACES.values()))):
        assert re.fullmatch(keep["regex"], f"{container};{port}")
    assert not re.fullmatch(keep["regex"], "postgres;8008")


def test_the_crds_are_the_models() -> None:
    found = {path.stem: yaml.load(path.read_text(), yaml.CSafeLoader) for path in (CHART / "crds").glob("*.yaml")}
    assert found == {crd["spec"]["names"]["plural"]: crd for crd in crds()}


def test_one_version() -> None:
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == version()
    assert chart["kubeVersion"] == f">={KUBERNETES_VERSIONS[0]}.0-0"


@pytest.mark.parametrize("name", ["", "second", "Ours_2", "-a.b-", "???"])
def test_the_operator_has_permissions_for_its_lease(helm: Helm, name: str) -> None:
    objects = helm.objects({"controllerID.create": True, "controllerID.name": name})
    (deployment,) = (one for one in objects if one["kind"] == "Deployment")
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    (controller,) = (one["value"] for one in container["env"] if one["name"] == "CONTROLLER_ID")
    assert controller == (name or "demo-pgherd")
    rights = {right for one in objects for right in granted(one.get("rules", ()))}
    assert {one.name for one in rights if one.resource == "leases"} == {"", lease_name(controller)}


def test_alerts_and_dashboards_are_switched_on_by_one_value_each(helm: Helm) -> None:
    assert not kinds(helm.objects({})) & {"PrometheusRule", "ServiceMonitor"}
    values = {"prometheusRule.enabled": True, "prometheusRule.runbooks": "https://wiki.example/pg/"}
    rule = one_of(helm.objects({**values, "prometheusRule.labels": {"release": "monitoring"}}), "PrometheusRule")
    assert rule["metadata"]["labels"]["release"] == "monitoring"
    text = (CHART / "monitoring/alerts.yaml").read_text()
    (address,) = set(re.findall(r"(https://.+)/\w+\.md", text))
    assert rule["spec"] == yaml.safe_load(text.replace(address, "https://wiki.example/pg"))

    rule = one_of(helm.objects({"prometheusRule.enabled": True, **CONSOLE}), "PrometheusRule")
    assert "https://pgherd.example.org:8443/docs/runbooks/PgherdDoesNotWork.md" in str(rule["spec"]), (
        "the console has the pages"
    )

    usual = {one["metadata"]["name"] for one in helm.objects({})}
    objects = helm.objects({"dashboards.enabled": True, "dashboards.annotations": {"grafana_folder": "PostgreSQL"}})
    pages = [one for one in objects if one["metadata"]["name"] not in usual]
    assert [one["metadata"]["labels"]["grafana_dashboard"] for one in pages] == ["1", "1", "1"]
    assert {one["metadata"]["annotations"]["grafana_folder"] for one in pages} == {"PostgreSQL"}
    files = {name: json.loads(content) for one in pages for name, content in one["data"].items()}
    assert files == {path.name: json.loads(path.read_text()) for path in (CHART / "monitoring/dashboards").iterdir()}

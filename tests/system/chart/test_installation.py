"""Install, upgrade, rollback and uninstall on a real API server, with an operator that has only the chart's rights.

There are no controllers or nodes, so the tests create the pods that the operator needs.
"""

from __future__ import annotations

import contextlib
import functools
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.api.configuration.configmap import parse_configmap
from pgherd.api.configuration.crd_form import parse_operator_configuration
from pgherd.api.configuration.options import all_options, value_of
from pgherd.api.crd import operator_configuration_crd, postgresql_crd
from tests.pgherd.api.scripts import ROOT
from tests.support.host.addresses import free_port
from tests.support.host.polling import eventually
from tests.support.permissions.rights import Right, granted
from tests.system.chart.conftest import CHART, Helm
from tests.system.chart.servers import Audited, audited, operator
from tests.system.chart.unexercised_rights import NOT_SEEN_HERE, WITHOUT_CLUSTER_WIDE_RIGHTS

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("chart-server")]

NAMESPACE = "operators"
NAME = "demo-pgherd"
POSTGRESQLS = "/apis/acid.zalan.do/v1/namespaces/{}/postgresqls"
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
CHILDREN = {
    "/api/v1/namespaces/{}/services": {"acid-minimal-cluster", "acid-minimal-cluster-repl"},
    "/apis/apps/v1/namespaces/{}/statefulsets": {"acid-minimal-cluster"},
    "/apis/policy/v1/namespaces/{}/poddisruptionbudgets": {"postgres-acid-minimal-cluster-pdb"},
    "/api/v1/namespaces/{}/serviceaccounts": {"postgres-pod"},
    "/apis/rbac.authorization.k8s.io/v1/namespaces/{}/rolebindings": {"postgres-pod"},
    "/api/v1/namespaces/{}/secrets": {"postgres.acid-minimal-cluster.credentials.postgresql.acid.zalan.do"},
}


@pytest.fixture(scope="module")
def at(tmp_path_factory: pytest.TempPathFactory, helm_path: Path) -> Iterator[Audited]:
    with audited(tmp_path_factory.mktemp("kubernetes")) as server:
        yield server


@pytest.fixture
def helm(at: Audited, helm_path: Path, tmp_path: Path) -> Iterator[Helm]:
    """Helm with the cluster. The release and the objects in its namespaces are removed afterwards."""
    one = Helm(helm_path, tmp_path, at.server.kubeconfig)
    yield one
    for release in json.loads(one("list", "-n", NAMESPACE, "-o", "json")):
        one("uninstall", release["name"], "-n", NAMESPACE)


def install(helm: Helm, values: dict[str, Any], *words: str, release: str = "demo") -> None:
    given = helm.given({"configuration.logging_rest_api.api_port": free_port()} | values)
    helm("upgrade", "--install", release, str(CHART), "-n", NAMESPACE, "--create-namespace", *given, *words)


def names(at: Audited, path: str) -> set[str]:
    answer = at.server.call("GET", path)
    assert answer.code == 200, answer
    return {one["metadata"]["name"] for one in answer.body["items"]}


def deployment(at: Audited, name: str = NAME) -> dict[str, Any]:
    found: dict[str, Any] = at.server.call("GET", f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/{name}").body
    return found


def create_cluster(at: Audited, namespace: str, controller: str = "") -> None:
    at.server.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    if controller:
        manifest["metadata"]["annotations"] = {"acid.zalan.do/controller": controller}
    answer = at.server.call("POST", POSTGRESQLS.format(namespace), manifest)
    assert answer.code == 201, answer


def has_children(at: Audited, namespace: str) -> bool:
    return all(expected <= names(at, path.format(namespace)) for path, expected in CHILDREN.items())


def status(at: Audited, namespace: str) -> Any:
    found = at.server.call("GET", f"{POSTGRESQLS.format(namespace)}/acid-minimal-cluster").body
    return found.get("status", {}).get("PostgresClusterStatus")


def rights(helm: Helm, values: dict[str, Any]) -> set[Right]:
    """Return the operator's permissions according to the chart's rules."""
    roles = [one for one in helm.objects(values) if one["metadata"]["name"].startswith(NAME)]
    return {right for one in roles for right in granted(one.get("rules", ()))}


def test_install_upgrade_roll_back_uninstall(at: Audited, helm: Helm, tmp_path: Path) -> None:
    install(helm, {})
    first = deployment(at)
    assert first["spec"]["replicas"] == 2
    eventually(lambda: at.server.call("GET", POSTGRESQLS.format("life")).code == 200, "postgresqls are served")
    config = at.account_kubeconfig(tmp_path, NAMESPACE, NAME)
    (container,) = first["spec"]["template"]["spec"]["containers"]
    with operator(container, NAMESPACE, config, tmp_path / "operator.log"):
        create_cluster(at, "life")
        eventually(lambda: has_children(at, "life"), "the children of the cluster")

    install(helm, {"replicaCount": 3, "configuration.workers": 4})
    configuration = f"/apis/acid.zalan.do/v1/namespaces/{NAMESPACE}/operatorconfigurations/{NAME}"
    second = deployment(at)
    assert second["spec"]["replicas"] == 3
    assert at.server.call("GET", configuration).body["configuration"]["workers"] == 4
    annotation = "checksum/config"
    template = [one["spec"]["template"]["metadata"]["annotations"][annotation] for one in (first, second)]
    assert template[0] != template[1]

    helm("rollback", "demo", "1", "-n", NAMESPACE)
    assert deployment(at)["spec"]["replicas"] == 2
    assert at.server.call("GET", configuration).body["configuration"]["workers"] == 8  # the schema fills it in

    before = {path: names(at, path.format("life")) for path in CHILDREN}
    helm("uninstall", "demo", "-n", NAMESPACE)
    assert names(at, f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments") == set()
    assert names(at, POSTGRESQLS.format("life")) == {"acid-minimal-cluster"}
    assert {path: names(at, path.format("life")) for path in CHILDREN} == before
    assert {"postgresqls.acid.zalan.do", "operatorconfigurations.acid.zalan.do"} <= names(at, CRDS)
    roles = names(at, "/apis/rbac.authorization.k8s.io/v1/clusterroles")
    assert "postgres-pod" in roles
    assert NAME not in roles
    assert f"{NAME}-pod" in names(at, "/apis/scheduling.k8s.io/v1/priorityclasses")

    install(helm, {})  # again, over the kept objects
    assert deployment(at)["spec"]["replicas"] == 2


@pytest.mark.long
@pytest.mark.parametrize("target", ["OperatorConfigurationCRD", "ConfigMap"])
def test_an_upgrade_sets_the_images_that_the_values_omit(at: Audited, helm: Helm, target: str) -> None:
    former = {
        "docker_image": "docker.io/pgherd/postgres:0.1.0",
        "connection_pooler.connection_pooler_image": "ghcr.io/zalando/postgres-operator/pgbouncer:v2.0.1",
        "logical_backup.logical_backup_docker_image": "ghcr.io/zalando/postgres-operator/logical-backup:v2.0.1",
    }

    def images(values: dict[str, Any]) -> list[str]:
        install(helm, {"configTarget": target} | values)
        if target == "ConfigMap":
            data = at.server.call("GET", f"/api/v1/namespaces/{NAMESPACE}/configmaps/{NAME}").body["data"]
            return [data[path.rpartition(".")[2]] for path in former]
        stored = at.server.call("GET", f"/apis/acid.zalan.do/v1/namespaces/{NAMESPACE}/operatorconfigurations/{NAME}")
        return [functools.reduce(dict.__getitem__, path.split("."), stored.body["configuration"]) for path in former]

    install(helm, {"configTarget": target} | {f"configuration.{path}": image for path, image in former.items()})
    published = images({})
    assert all(image.startswith("ghcr.io/pgherd/") for image in published)
    assert images({"keepUnpublishedImages": True}) == published, "stored values have this key"


@pytest.mark.long
def test_crds_of_another_version_are_kept_on_request(at: Audited, helm: Helm) -> None:
    """Helm 4 applies them at installation even if they exist, and reports conflicts with the operator's changes."""
    install(helm, {})
    helm("uninstall", "demo", "-n", NAMESPACE)
    written = operator_configuration_crd()
    other = operator_configuration_crd()
    other["spec"]["versions"][0]["additionalPrinterColumns"] = []
    path = f"{CRDS}/{written['metadata']['name']}"

    def operator_writes(definition: dict[str, Any]) -> None:
        query, kind = "?fieldManager=pgherd&force=true", "application/apply-patch+yaml"
        assert at.server.call("PATCH", path + query, definition, Content_Type=kind).code == 200

    def columns() -> list[Any]:
        found: list[Any] = at.server.call("GET", path).body["spec"]["versions"][0].get("additionalPrinterColumns", [])
        return found

    operator_writes(other)
    install(helm, {}, "--skip-crds")
    assert deployment(at)["spec"]["replicas"] == 2
    assert columns() == []
    operator_writes(written)
    assert columns()


SAME_EFFECT = {
    "kubernetes.oauth_token_secret_name": "only with the Teams API",
    "kubernetes.node_readiness_label_merge": "only with a readiness label",
    "kubernetes.persistent_volume_claim_retention_policy": "nothing said means retain",
    "aws_or_gcp.aws_region": "only with S3",
    "teams_api.team_admin_role": "only with admin roles",
    "scalyr.*": "only with its key",
}
"""Options whose defaults differ between the two forms, and why this does not affect the chart's defaults."""


@pytest.mark.long
def test_both_forms_give_the_same_configuration(at: Audited, helm: Helm) -> None:
    """This includes the schema defaults that the API server fills in."""
    install(helm, {"configuration.logging_rest_api.api_port": 8080})
    served = at.server.call("GET", f"/apis/acid.zalan.do/v1/namespaces/{NAMESPACE}/operatorconfigurations/{NAME}").body
    crd = parse_operator_configuration(served)
    (one,) = [one for one in helm.objects({"configTarget": "ConfigMap"}) if one["kind"] == "ConfigMap"]
    flat = parse_configmap(one["data"])
    differing = {path for path in all_options() if value_of(crd, path) != value_of(flat, path)}
    assert {path if not path.startswith("scalyr.") else "scalyr.*" for path in differing} <= SAME_EFFECT.keys()


def test_no_permission_is_missing_or_unused(at: Audited, helm: Helm, tmp_path: Path) -> None:
    environment = f"{NAMESPACE}/environment"
    values = {
        "configuration.kubernetes.enable_finalizers": True,
        "configuration.kubernetes.pod_environment_configmap": environment,
    }
    install(helm, values)
    at.server.call("POST", f"/api/v1/namespaces/{NAMESPACE}/configmaps", {"metadata": {"name": "environment"}})
    before = at.now
    config = at.account_kubeconfig(tmp_path, NAMESPACE, NAME)
    (container,) = deployment(at)["spec"]["template"]["spec"]["containers"]
    log = tmp_path / "operator.log"
    with operator(container, NAMESPACE, config, log):
        live_and_die(at, "rights", {"enableLogicalBackup": True})
    done = at.used(f"{NAMESPACE}:{NAME}")
    assert not at.used(f"{NAMESPACE}:{NAME}", since=before).refusals, log.read_text()
    assert done.lacking(rights(helm, values)) == []
    assert sorted(set(done.idle(rights(helm, values))) - NOT_SEEN_HERE.keys()) == []
    assert '"level": "error"' not in log.read_text()


@pytest.mark.parametrize("finalizers", [False, pytest.param(True, marks=pytest.mark.long)])
def test_clusters_outlive_their_definition(at: Audited, helm: Helm, tmp_path: Path, finalizers: bool) -> None:
    """A user deletes the CRD, and with it all resources of the kind. Then both are applied again."""
    install(helm, {"configuration.kubernetes.enable_finalizers": finalizers})
    config = at.account_kubeconfig(tmp_path, NAMESPACE, NAME)
    (container,) = deployment(at)["spec"]["template"]["spec"]["containers"]
    log = tmp_path / "operator.log"
    namespace = f"outlives-{finalizers}".lower()
    crd = f"{CRDS}/postgresqls.acid.zalan.do"
    with operator(container, NAMESPACE, config, log):
        create_cluster(at, namespace)
        eventually(lambda: has_children(at, namespace), "the children of the cluster")
        eventually(lambda: status(at, namespace) == "Creating", "the status of the cluster")
        before = {path: uids(at, path.format(namespace)) for path in CHILDREN}
        at.server.call("DELETE", crd)
        if finalizers:
            eventually(lambda: "deletion is held back" in conditions(at, namespace), "the deletion is held back")
            take_finalizers_away(at)
        eventually(lambda: f"{namespace}/acid-minimal-cluster: the resource is gone" in log.read_text(), "it is seen")
        eventually(lambda: at.server.call("GET", crd).code == 404, "the CRD is gone")
        assert {path: uids(at, path.format(namespace)) for path in CHILDREN} == before
        at.server.call("POST", CRDS, postgresql_crd())
        eventually(lambda: at.server.call("GET", POSTGRESQLS.format(namespace)).code == 200, "clusters are served")
        create_cluster(at, namespace)
        eventually(lambda: status(at, namespace), "the cluster is looked after again")
        assert {path: uids(at, path.format(namespace)) for path in CHILDREN} == before


def conditions(at: Audited, namespace: str) -> str:
    found = at.server.call("GET", f"{POSTGRESQLS.format(namespace)}/acid-minimal-cluster").body
    return json.dumps(found.get("status", {}))


def take_finalizers_away(at: Audited) -> None:
    """Remove the finalizers of all clusters, because deleting the CRD waits for each."""
    for one in at.server.call("GET", "/apis/acid.zalan.do/v1/postgresqls").body["items"]:
        path = f"{POSTGRESQLS.format(one['metadata']['namespace'])}/{one['metadata']['name']}"
        kind = "application/merge-patch+json"
        at.server.call("PATCH", path, {"metadata": {"finalizers": None}}, Content_Type=kind)


def uids(at: Audited, path: str) -> set[str]:
    return {one["metadata"]["uid"] for one in at.server.call("GET", path).body["items"]}


def live_and_die(at: Audited, namespace: str, more: dict[str, Any]) -> None:
    """Create, change and delete a cluster with all its children."""
    create_cluster(at, namespace)
    eventually(lambda: has_children(at, namespace), "the children of the cluster")
    eventually(lambda: status(at, namespace) == "Creating", "the status of the cluster")
    cluster = f"{POSTGRESQLS.format(namespace)}/acid-minimal-cluster"
    merge = "application/merge-patch+json"
    at.server.call("PATCH", cluster, {"spec": more}, Content_Type=merge)
    if "enableLogicalBackup" in more:
        jobs = f"/apis/batch/v1/namespaces/{namespace}/cronjobs"
        eventually(lambda: names(at, jobs) == {"logical-backup-acid-minimal-cluster"}, "the backup job")
    at.server.call("DELETE", cluster)
    # The role binding and its account remain, because other clusters in the namespace need them.
    gone = [path for path in CHILDREN if "serviceaccounts" not in path and "rolebindings" not in path]

    def all_gone() -> bool:
        collect_garbage(at, namespace)
        return not any(names(at, path.format(namespace)) & CHILDREN[path] for path in gone)

    eventually(all_gone, "all children are gone")
    eventually(lambda: not names(at, POSTGRESQLS.format(namespace)), "the resource is gone")


def collect_garbage(at: Audited, namespace: str) -> None:
    """Act as the garbage collector for a StatefulSet that was deleted with its pods orphaned."""
    path = f"/apis/apps/v1/namespaces/{namespace}/statefulsets"
    for one in at.server.call("GET", path).body["items"]:
        if one["metadata"].get("deletionTimestamp"):
            kind = "application/merge-patch+json"
            at.server.call(
                "PATCH", f"{path}/{one['metadata']['name']}", {"metadata": {"finalizers": None}}, Content_Type=kind
            )


def test_roles_alone_are_enough(at: Audited, helm: Helm, tmp_path: Path) -> None:
    """Watching two namespaces needs no permission outside them. A third namespace is left alone."""
    for namespace in ("one", "two", "three"):
        at.server.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
    values = {"configuration.kubernetes.watched_namespace": "one,two"}
    install(helm, values)
    assert NAME not in names(at, "/apis/rbac.authorization.k8s.io/v1/clusterroles")
    before = at.now
    config = at.account_kubeconfig(tmp_path, NAMESPACE, NAME)
    (container,) = deployment(at)["spec"]["template"]["spec"]["containers"]
    log = tmp_path / "operator.log"
    with operator(container, NAMESPACE, config, log):
        create_cluster(at, "three")
        for namespace in ("one", "two"):
            live_and_die(at, namespace, {"numberOfInstances": 1})
        assert not status(at, "three")
    refused = {str(right) for right in at.used(f"{NAMESPACE}:{NAME}", since=before).refusals}
    assert refused == WITHOUT_CLUSTER_WIDE_RIGHTS.keys(), log.read_text()
    at.server.call("DELETE", f"{POSTGRESQLS.format('three')}/acid-minimal-cluster")


@pytest.mark.long
def test_registration_without_permission_is_logged_and_not_fatal(at: Audited, helm: Helm, tmp_path: Path) -> None:
    """A migrated configuration enables registration, and the operator has only Roles."""
    for namespace in ("four",):
        at.server.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
    data = {"watched_namespace": "four", "enable_crd_registration": "true", "api_port": str(free_port())}
    at.server.call("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
    taken = {"metadata": {"name": "postgres-operator"}, "data": data}
    at.server.call("POST", f"/api/v1/namespaces/{NAMESPACE}/configmaps", taken)
    values = {
        "configuration.kubernetes.watched_namespace": "four",
        "configTarget": "ConfigMap",
        "existingConfiguration": "postgres-operator",
    }
    install(helm, values)
    config = at.account_kubeconfig(tmp_path, NAMESPACE, NAME)
    (container,) = deployment(at)["spec"]["template"]["spec"]["containers"]
    log = tmp_path / "operator.log"
    with operator(container, NAMESPACE, config, log):
        create_cluster(at, "four")
        eventually(lambda: has_children(at, "four"), "the children of the cluster")
    assert "pgherd crd | kubectl apply --server-side -f -" in log.read_text()


@pytest.mark.long  # tests/pgherd/server covers controller IDs
def test_two_releases_in_one_namespace_manage_separate_clusters(at: Audited, helm: Helm, tmp_path: Path) -> None:
    """The controller ID assigns each cluster. Each ID has its own Lease, so both operators lead."""
    values = {"controllerID.create": True}
    install(helm, values)
    taken = helm("install", "other", str(CHART), "-n", NAMESPACE, *helm.given(values), fails=True)
    assert "postgres-pod" in taken  # the first release owns the role of the database pods
    others = {"configuration.kubernetes.pod_service_account_name": "other-pod", "controllerID.name": "The other_one"}
    install(helm, values | others, release="other")
    before = at.now
    with contextlib.ExitStack() as running:
        for name in (NAME, "other-pgherd"):
            (tmp_path / name).mkdir()
            config = at.account_kubeconfig(tmp_path / name, NAMESPACE, name)
            (container,) = deployment(at, name)["spec"]["template"]["spec"]["containers"]
            running.enter_context(operator(container, NAMESPACE, config, tmp_path / name / "log"))
        for namespace, controller in (("five", NAME), ("six", "The other_one")):
            create_cluster(at, namespace, controller)
        eventually(lambda: has_children(at, "five"), "the children of the first one's cluster")
        eventually(lambda: names(at, "/api/v1/namespaces/six/serviceaccounts") >= {"other-pod"}, "those of the other's")
    leases = names(at, f"/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases")
    assert leases >= {f"pgherd-{NAME}", "pgherd-the-other-one"}
    for name in (NAME, "other-pgherd"):
        assert not at.used(f"{NAMESPACE}:{name}", since=before).refusals, (tmp_path / name / "log").read_text()

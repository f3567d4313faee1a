"""Commands as a user with the role ``edit`` in one namespace, on a real API server with the chart's roles.

An operator runs in another namespace, but no pods do. :mod:`tests.system.e2e.access.test_namespace_user` has the
commands that need them.
"""

from __future__ import annotations

import contextlib
import json
import os
import secrets
import sys
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Event, Thread
from typing import Any

import pytest
import urllib3
import yaml

from pgherd.api.crd import crds
from pgherd.cli.commands.clusters import WOULD_ACT
from pgherd.cli.invocation import Invocation
from pgherd.client.author import author_of
from tests.pgherd.api.scripts import ROOT
from tests.support.host.addresses import free_port
from tests.support.host.system_processes import Kept
from tests.support.kube.api_client import Api, eventually
from tests.support.kube.kubeservers import KubeServer
from tests.support.permissions.namespace_user import (
    OTHER_NAMES,
    People,
    aggregated,
    all_commands,
    covered_commands,
    covers,
    people,
)
from tests.support.platform.clusters import Cluster, manifest
from tests.support.platform.platforms import CONFIGURATION, operator_environment

NAME = "acid-shop"
WITHOUT_KUBECONFIG = {"up", "down", "local status", "local reset"}
"""They manage the Kubernetes on the user's own machine."""
SECRETS = {
    what: f"{what}-{secrets.token_hex(8)}" for what in ("bucket", "dump", "sidecar", "robot", "token", "outsider")
}


@dataclass
class Installation:
    """``system`` is the operator's namespace, and ``cluster`` is in the user's."""

    people: People
    system: Api
    cluster: Cluster

    @property
    def configuration(self) -> str:
        return f"{self.system.root('acid.zalan.do/v1')}/operatorconfigurations/{CONFIGURATION}"

    def published(self, name: str = NAME) -> str:
        found = self.cluster.api.find(f"{self.cluster.core}/configmaps/{name}-history")
        return str(found["data"].get("settings", "")) if found else ""

    def wait(self) -> None:
        """Wait until the operator has done all that is possible without pods."""

        def is_done() -> bool:
            status = self.cluster.resource.get("status", {})
            is_seen = status.get("observedGeneration") == self.cluster.resource["metadata"]["generation"]
            return is_seen and "RoleBinding" in self.published()

        eventually(is_done, "the operator has processed the manifest")


class TeamsApi(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200 if self.headers["Authorization"] == f"Bearer {SECRETS['token']}" else 401)
        self.end_headers()
        self.wfile.write(json.dumps({"member": ["from_the_api"]}).encode())

    def log_message(self, *_: object) -> None:
        return


def configuration(teams_api: str, watched: str) -> dict[str, Any]:
    """Options that change every object, with credentials and with objects in the operator's namespace."""
    sidecar = {"name": "agent", "image": "agent:1", "env": [{"name": "KEY", "value": SECRETS["sidecar"]}]}
    named = {
        "watched_namespace": watched,
        "pod_environment_configmap": "variables",
        "infrastructure_roles_secrets": [{"secretname": "robot", "userkey": "user", "passwordkey": "password"}],
        "oauth_token_secret_name": "token",
        "pod_priority_class_name": "system-cluster-critical",
        "enable_secrets_deletion": False,
    }
    return {
        "docker_image": "registry.example/postgres:1",
        "enable_crd_registration": False,
        "max_instances": 5,
        "sidecars": [sidecar],
        "kubernetes": OTHER_NAMES | named,
        "logical_backup": {"logical_backup_s3_bucket": "dumps", "logical_backup_s3_secret_access_key": SECRETS["dump"]},
        "teams_api": {"enable_postgres_team_crd": True, "enable_teams_api": True, "teams_api_url": teams_api},
    }


def install(system: Api, settings: dict[str, Any]) -> None:
    def create(path: str, name: str, **content: Any) -> None:
        eventually(lambda: system.call("POST", path, {"metadata": {"name": name}, **content}), f"{name} is stored")

    for definition in crds():
        system.apply(
            f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{definition['metadata']['name']}", definition
        )
    create(f"{system.root()}/configmaps", "variables", data={"AWS_SECRET_ACCESS_KEY": SECRETS["bucket"]})
    create(f"{system.root()}/secrets", "robot", stringData={"user": "robot", "password": SECRETS["robot"]})
    token = {"read-only-token-type": "Bearer", "read-only-token-secret": SECRETS["token"]}
    create(f"{system.root()}/secrets", "token", stringData=token)
    acid, version = system.root("acid.zalan.do/v1"), {"apiVersion": "acid.zalan.do/v1"}
    members = {"additionalMembers": {"acid": ["colleague"], "other": [SECRETS["outsider"]]}}
    create(f"{acid}/postgresteams", "teams", **version, kind="PostgresTeam", spec=members)
    for name, content in ((CONFIGURATION, settings), ("unused", {"max_instances": 1})):
        create(f"{acid}/operatorconfigurations", name, **version, kind="OperatorConfiguration", configuration=content)


@pytest.fixture(scope="module")
def here(kubernetes_server: KubeServer, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    server, home, suffix = kubernetes_server, tmp_path_factory.mktemp("people"), secrets.token_hex(3)
    system, api = (Api(server.url, server.token, f"{name}-{suffix}", server.pool) for name in ("system", "team"))
    for place in (system, api):
        place.call("POST", "/api/v1/namespaces", {"metadata": {"name": place.namespace}})
    command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(server.kubeconfig), "run", "--kubeqps", "500"]
    watched = f"{api.namespace},{system.namespace}"
    operator = Kept(command, home / "operator.log", operator_environment(system.namespace, ""))
    with ThreadingHTTPServer(("127.0.0.1", 0), TeamsApi) as teams:
        Thread(target=teams.serve_forever, daemon=True).start()
        install(system, configuration(f"http://127.0.0.1:{teams.server_port}", watched))
        operator.start()
        try:
            with people(api, server.kubeconfig, home, aggregates=False) as both:
                made = Installation(both, system, Cluster(api, NAME).create(enableLogicalBackup=True))
                made.wait()
                yield made
        finally:
            operator.stop()
            teams.shutdown()
            for plural in ("operatorconfigurations", "postgresteams"):
                system.call("DELETE", f"{system.root('acid.zalan.do/v1')}/{plural}")


@contextlib.contextmanager
def releasing_statefulsets(api: Api) -> Iterator[None]:
    """Let deleted StatefulSets go. A teardown waits for that, and this API server has no garbage collector."""
    path, ended = f"{api.root('apps/v1')}/statefulsets", Event()

    def release() -> None:
        while not ended.wait(0.3):
            for metadata in (one["metadata"] for one in api.get(path)["items"]):
                if "deletionTimestamp" in metadata:
                    api.merge(f"{path}/{metadata['name']}", {"metadata": {"finalizers": None}})

    Thread(target=release, daemon=True).start()
    try:
        yield
    finally:
        ended.set()


def written(folder: Path, content: object) -> str:
    (folder / "file.yaml").write_text(yaml.safe_dump(content))
    return str(folder / "file.yaml")


def test_every_command_is_tested_as_this_user() -> None:
    """To fix: run the new command as ``people.user`` here or in e2e, and name it in ``covers``."""
    assert all_commands() - WITHOUT_KUBECONFIG == covered_commands()


@pytest.mark.long
@pytest.mark.system
@covers("plan")
def test_the_forecast_is_the_administrators(here: Installation, tmp_path: Path) -> None:
    unchanged = here.people.same_plan("-f", written(tmp_path, here.cluster.resource), code=WOULD_ACT)
    assert [step["step"] for step in unchanged["steps"] if step["pass"] == 1] == [], "the others wait for pods"
    assert (unchanged["heldBack"], unchanged["notSeen"]) == ([], [])
    changed = manifest(NAME, enableConnectionPooler=True, resources={"limits": {"memory": "1Gi"}})
    assert here.people.same_plan("-f", written(tmp_path, changed), code=WOULD_ACT)["steps"]
    new = here.people.same_plan("-f", written(tmp_path, manifest("acid-new")), code=WOULD_ACT)
    steps = [step["step"] for step in new["steps"]]
    assert "create Secret/acid-new-robot-login" in steps
    assert all(any(role in step for step in steps) for role in ("colleague", "from_the_api")), steps


@pytest.mark.system
def test_a_team_in_an_unwatched_namespace_is_in_no_forecast(here: Installation) -> None:
    path = f"/apis/acid.zalan.do/v1/namespaces/default/postgresteams/{here.system.namespace}"
    team = {"apiVersion": "acid.zalan.do/v1", "kind": "PostgresTeam", "spec": {"additionalMembers": {"acid": ["eve"]}}}
    here.system.apply(path, {**team, "metadata": {"name": here.system.namespace}})
    try:
        assert "role/eve" not in json.dumps(here.people.same_plan(NAME))
    finally:
        here.system.call("DELETE", path)


@pytest.mark.system
def test_no_credential_and_no_other_team_is_published(here: Installation) -> None:
    stored = json.dumps(here.cluster.api.get(f"{here.cluster.core}/configmaps"))
    assert [what for what, value in SECRETS.items() if value in stored] == []
    assert "AWS_SECRET_ACCESS_KEY" in here.published()
    assert json.loads(here.published())["options"].get("kubernetes.watched_namespace") == "<withheld>"


@pytest.mark.system
def test_the_settings_follow_the_configuration(here: Installation) -> None:
    """The operator keeps its settings when it rejects a change, and so does the forecast."""

    def shown() -> list[Any]:
        both = (here.people.admin, here.people.user)
        return [one.run("config", "show", "-o", "json").data["options"]["max_instances"]["value"] for one in both]

    here.system.merge(here.configuration, {"configuration": {"max_instances": 6}})
    eventually(lambda: '"max_instances":6' in here.published(), "the change is published")
    assert shown() == [6, 6]
    invalid = {"max_instances": 7, "connection_pooler": {"connection_pooler_user": "postgres"}}
    here.system.merge(here.configuration, {"configuration": invalid})
    assert shown() == [6, 6]
    here.system.merge(here.configuration, {"configuration": {"max_instances": 5, "connection_pooler": None}})
    eventually(lambda: '"max_instances":5' in here.published(), "the change is published")


@pytest.mark.system
@covers("get", "status", "history", "why", "password", "version", "now", "wait", "pg check", "pg list")
def test_reading(here: Installation) -> None:
    same, user = here.people.same, here.people.user
    assert NAME in user.run("get").out
    assert NAME in user.run("pg", "list").out
    assert user.run("wait", NAME, "--timeout", "0", "-o", "json", code=124).data[0]["state"] == "InProgress"
    status = user.run("status", NAME, "-o", "json")
    assert (status.err, {service["name"] for service in status.data["services"]}) == ("", {NAME, f"{NAME}-repl"})
    assert status.data["events"]
    assert same("password", NAME, "-U", "robot").out.strip() == SECRETS["robot"]
    assert "create StatefulSet" in same("history", NAME, "-o", "json").out
    for words in (("why", NAME, "-o", "json"), ("now", NAME, "--dry-run"), ("version",), ("pg", "check")):
        assert "forbidden" not in same(*words).text


@pytest.mark.system
@covers("create", "apply", "set", "scale", "hibernate", "wake", "delete")
def test_changing(here: Installation, tmp_path: Path) -> None:
    same, user, cluster = here.people.same, here.people.user, Cluster(here.cluster.api, "acid-changed")
    assert user.run("apply", "-f", written(tmp_path, manifest(cluster.name))).err == ""
    eventually(lambda: cluster.condition("Ready"), "the cluster is created")
    for words in (("set", NAME, "volume.size=2Gi"), ("scale", NAME, "3"), ("hibernate", NAME)):
        assert "forbidden" not in same(*words, "--dry-run").text
        user.run(words[0], cluster.name, *words[2:], "--yes")
    assert (cluster.resource["spec"]["numberOfInstances"], cluster.resource["spec"]["hibernated"]) == (3, True)
    user.run("wake", cluster.name, "--yes")
    assert "hibernated" not in cluster.resource["spec"]
    assert f"keep        Secret/{NAME}-postgres-login" in same("delete", NAME, "--dry-run").out
    with releasing_statefulsets(cluster.api):
        user.run("delete", cluster.name, "--yes")
        assert cluster.api.find(cluster.path) is None
        assert "created" in user.run("create", "acid-created", "--yes").err
        user.run("delete", "acid-created", "--yes")


@pytest.mark.long
@pytest.mark.system
@covers("pg create", "pg update", "pg scale", "pg add-user", "pg add-db", "pg ext-volume", "pg delete")
def test_the_verbs_of_the_zalando_plugin(here: Installation, tmp_path: Path) -> None:
    user, cluster = here.people.user, Cluster(here.cluster.api, "acid-plugin")
    user.run("pg", "create", "-f", written(tmp_path, manifest(cluster.name, numberOfInstances=0)))
    user.run("pg", "update", "-f", written(tmp_path, manifest(cluster.name, numberOfInstances=1)), "--yes")
    assert "max_instances (5)" in here.people.same("pg", "scale", "6", "-c", cluster.name, code=1).err
    eventually(lambda: cluster.condition("Ready"), "the cluster is created")
    for words in (("add-user", "app"), ("add-db", "shop", "--owner", "app"), ("ext-volume", "2Gi")):
        user.run("pg", *words, "-c", cluster.name)
    assert (cluster.resource["spec"]["databases"]["shop"], cluster.resource["spec"]["volume"]["size"]) == ("app", "2Gi")
    with releasing_statefulsets(cluster.api):
        user.run("pg", "delete", cluster.name, "--yes")


@pytest.mark.system
@covers("config show", "config convert", "login", "run", "report", "doctor")
def test_what_needs_more_permissions_says_so(here: Installation, tmp_path: Path) -> None:
    user = here.people.user
    shown = user.run("config", "show", "--given")
    assert OTHER_NAMES["secret_name_template"] in shown.out
    assert SECRETS["dump"] not in shown.text
    assert "ask an administrator" in user.run("config", "convert", code=1).err
    assert "permission to create and get certificatesigningrequests" in user.run("login", NAME, code=1).err
    assert "To fix: ask an administrator" in user.run("pg", "logs", "--operator", code=1).err
    assert "which no role in a namespace gives" in user.run("get", "-A", code=1).err
    environment = {**os.environ, **operator_environment(here.system.namespace, user.namespace)}
    assert "forbidden" in user.spawn("run", code=1, environment=environment).err
    user.run("report", NAME, "--file", str(tmp_path / "report.tar.gz"))
    with tarfile.open(tmp_path / "report.tar.gz") as bundle:
        text = b"".join(file.read() for member in bundle if (file := bundle.extractfile(member))).decode()
    assert "the operator's log: " in text
    assert [what for what, value in SECRETS.items() if value in text] == []
    checks = user.run("doctor", "--cluster", "-o", "json").data["cluster"]
    assert {check["result"] for check in checks[1:] if check["state"] != "ok"} == {"unknown, because it has no pods"}
    assert max(len(check["result"] + check["fix"]) for check in checks) < 240


@pytest.mark.system
@covers("render", "validate", "explain", "schema", "helm-values", "crd")
def test_offline_commands_need_no_permission(here: Installation, tmp_path: Path) -> None:
    minimal, values = str(ROOT / "examples/minimal.yaml"), written(tmp_path, {"configGeneral": {"workers": 2}})
    commands = [("render", "-f", minimal), ("validate", "-f", minimal), ("explain", "spec.volume.size")]
    for words in (*commands, ("schema", "postgresql"), ("helm-values", "-f", values), ("crd",)):
        assert here.people.user.run(*words).text


@pytest.mark.long
@pytest.mark.system
@covers("console")
def test_the_console_uses_the_published_settings(here: Installation) -> None:
    with here.people.user.running("console", "--no-browser", "--port", str(free_port("127.0.0.1"))) as console:
        assert console.stdout is not None
        link, pool = console.stdout.readline().split()[-1], urllib3.PoolManager()
        cookie = eventually(lambda: pool.request("GET", link, redirect=False), "it listens").headers["set-cookie"]
        page = f"{link.rpartition('/')[0]}/clusters/{here.cluster.api.namespace}/{NAME}/delete"
        text = pool.request("GET", page, headers={"Cookie": cookie.partition(";")[0]}).data.decode()
    assert f"{NAME}-postgres-login" in text.replace("<wbr>", "")
    assert "not seen" not in text


@pytest.mark.system
def test_a_viewer_is_told_what_is_missing(here: Installation) -> None:
    viewer = here.people.account("viewer", aggregated(here.people.roles, "view"), "list acid.zalan.do postgresqls")
    planned = viewer.run("plan", NAME, "-o", "json").data
    assert [step["step"] for step in planned["steps"] if step["pass"] == 1] == []
    assert any("may not read Secret" in sentence for sentence in planned["notSeen"])


@pytest.mark.system
def test_without_the_charts_roles_the_error_names_the_value(here: Installation) -> None:
    user = here.people.account("plain", aggregated([], "edit"), "create apps statefulsets")
    assert "rbac.createAggregateClusterRoles=true" in user.run("get", code=1).err
    *others, versions = user.run("doctor", "--cluster", "-o", "json").data["cluster"]
    assert "rbac.createAggregateClusterRoles=true" in str(others)
    assert (versions["title"], versions["state"]) == ("versions", "warning")


@pytest.mark.system
def test_without_published_settings_there_is_no_false_forecast(here: Installation, tmp_path: Path) -> None:
    """The cluster belongs to an operator that publishes nothing, such as an earlier release."""
    user, cluster = here.people.user, Cluster(here.cluster.api, "acid-earlier")
    new = manifest(cluster.name)
    new["metadata"]["annotations"] = {"acid.zalan.do/controller": "earlier"}
    assumed = "the built-in defaults are assumed: cannot read the operator's configuration"
    for command, code in (("plan", WOULD_ACT), ("apply", 0)):
        assert assumed in user.run(command, "-f", written(tmp_path, new), code=code).err
    statefulsets = f"{cluster.api.root('apps/v1')}/statefulsets"
    spec = cluster.api.get(f"{statefulsets}/{NAME}")["spec"]
    cluster.api.call("POST", statefulsets, {"metadata": {"name": cluster.name}, "spec": spec})
    for words in (("plan", cluster.name), ("delete", cluster.name, "--dry-run")):
        refused = user.run(*words, code=1)
        assert (refused.out, "To fix: ask an administrator" in refused.err) == ("", True)
    assert "Pass --yes" in user.run("scale", cluster.name, "3", code=1).err
    user.run("scale", cluster.name, "3", "--yes")
    assert cluster.resource["spec"]["numberOfInstances"] == 3
    cluster.api.call("DELETE", cluster.path)


async def test_the_author_of_a_command_is_the_kubernetes_user(here: Installation) -> None:
    async with Invocation(here.people.user.kubeconfig).light_session() as session:
        assert (await author_of(session)).startswith(f"system:serviceaccount:{session.namespace}:")

"""Masked branches between two clusters. After each test, a judge searches the receiver for the source's values."""

from __future__ import annotations

import contextlib
import json
import secrets
import signal
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import psycopg
import pytest

from pgjobs.keys import REFRESH_TEMPLATES
from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.kube.tenant_objects import database_request, requests_path, secret_keys, wait_for_reason
from tests.support.platform.clusters import Cluster
from tests.support.platform.kubernetes_platform import image
from tests.support.platform.platforms import ON_KUBERNETES, Api, Platform, eventually, offered, platform, signal_all
from tests.support.safety import planted
from tests.system.e2e.commands import command, done, pgherd

__all__ = ["kubectl_path"]

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("branches")]

ROWS, RUNS = 50, 20
RULES = {"email": "email", "name": "name", "notes": "remove"}
TABLE = """
CREATE EXTENSION citext;
CREATE TABLE customers (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, email citext UNIQUE, name text, notes text)
"""
STOCK = "SELECT count(*) FROM pg_database WHERE datname ~ '^pgherd_template_'"
SENDING = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'advisory'"
HELD = {"sql": "(SELECT 'held' FROM pg_catalog.pg_advisory_xact_lock_shared(1))"}


@dataclass
class Pair:
    """A source, its receiver, and the namespace of the branches. ``values`` must never leave the source."""

    place: Platform
    source: Cluster
    receiver: Cluster
    ci: Api
    values: list[str]

    @property
    def template(self) -> Any:
        return self.receiver.resource["status"]["templates"][0]

    @property
    def entry(self) -> dict[str, Any]:
        return {"source": {"name": self.source.name, "database": "shop"}, "schedule": "0 0 29 2 *"}

    @property
    def receiver_name(self) -> str:
        return f"{self.receiver.api.namespace}/{self.receiver.name}"

    def mask(self, **rules: Any) -> None:
        shop = {"receivers": [self.receiver_name], "tables": {"public.customers": RULES | rules}}
        self.source.change(masking={"shop": shop})

    def alter(self, statements: str) -> None:
        with self.source.connect(database="shop", user="shop") as session:
            session.execute(statements.encode())

    def request_refresh(self) -> str:
        self.receiver.annotate(REFRESH_TEMPLATES, request := secrets.token_hex(4))
        return request

    def refresh(self) -> None:
        request = self.request_refresh()
        self.until(lambda one: one.get("request") == request and one["spares"] and "refreshing" not in one)

    def until(self, holds: Any) -> Any:
        try:
            return eventually(lambda: holds(template := self.template) and template, "the template is as expected")
        except AssertionError as failure:
            failure.add_note(str(self.receiver.resource["status"].get("templates")))
            raise

    def problem(self) -> str:
        """Return the cause of the failed refresh, once its database is dropped and the cluster warns."""
        problem: str = self.until(lambda one: one["problem"])["problem"]
        eventually(lambda: self.receiver.ask(STOCK) == 1, "only the previous template is left")
        eventually(lambda: problem[:40] in self.receiver.condition("ConfigurationValid")["message"], "a warning")
        return problem

    def manifest(self, name: str) -> dict[str, Any]:
        return database_request(f"{self.ci.namespace}/{name}", self.receiver_name, **{"from": "shop"})

    @contextlib.contextmanager
    def branch(self) -> Iterator[str]:
        name = f"pr-{secrets.token_hex(2)}"
        self.ci.call("POST", requests_path(self.ci), self.manifest(name))
        wait_for_reason(self.ci, name)
        yield name
        self.ci.call("DELETE", f"{requests_path(self.ci)}/{name}")

    def ask(self, branch: str, query: str) -> Any:
        def connect() -> psycopg.Connection[Any]:
            uri = secret_keys(self.ci, f"{branch}-postgres")["uri"]
            return psycopg.connect(uri, hostaddr=self.receiver.service_address(), connect_timeout=10, autocommit=True)

        with eventually(connect, "the branch's login gets in") as session:
            return session.execute(query.encode()).fetchall()[0][0]

    def serves(self) -> bool:
        with self.branch() as name:
            return bool(self.ask(name, "SELECT count(*) FROM customers WHERE email ~ '@example.invalid$'") == ROWS)

    @contextlib.contextmanager
    def held_refresh(self) -> Iterator[None]:
        """Start a refresh with a rule that waits in the source until the block ends."""
        with contextlib.closing(self.source.connect(database="shop")) as session:
            session.execute("SELECT pg_advisory_lock(1)")
            self.mask(name={"sql": f"{HELD['sql']} || '{secrets.token_hex(2)}'"})
            eventually(lambda: self.source.ask(SENDING) and self.template["refreshing"], "the job is sending rows")
            yield

    def events(self, cluster: Cluster) -> set[str]:
        events = self.place.api.get(f"{cluster.core}/events")["items"]
        return {one["reason"] for one in events if one["involvedObject"]["name"] == cluster.name}


@pytest.fixture(scope="module")
def clusters() -> Iterator[Pair]:
    with platform({}) as place:
        api, ci = place.api, replace(place.api, namespace=f"ci-{place.api.namespace}")
        api.call("POST", "/api/v1/namespaces", {"metadata": {"name": ci.namespace}})
        place.operator.environment = {
            **place.operator.environment,
            "WATCHED_NAMESPACE": f"{api.namespace},{ci.namespace}",
        }
        place.operator.start()
        source = Cluster(api, "acid-shop").create(numberOfInstances=1, users={"shop": []}, databases={"shop": "shop"})
        consent = {"namespaces": [ci.namespace], "maxPerNamespace": 3}
        receiver = Cluster(api, "acid-preview")
        receiver.create(numberOfInstances=1, databases={}, tenants=consent, enableServerCertificate=True)
        pair = Pair(place, source, receiver, ci, [planted.value() for _ in range(3)])
        try:
            source.wait_settled(members=1)
            rows = "SELECT '{}' || n, '{}', '{}' FROM generate_series(1, {}) n".format(*pair.values, ROWS)
            pair.alter(f"{TABLE}; INSERT INTO customers (email, name, notes) {rows}")
            receiver.wait_settled(members=1)
            yield pair
        finally:
            api.call("DELETE", f"/api/v1/namespaces/{ci.namespace}")


@pytest.fixture
def pair(clusters: Pair) -> Iterator[Pair]:
    """The pair with a fresh template."""
    clusters.mask()
    clusters.receiver.change(templates={"shop": clusters.entry})
    clusters.refresh()
    yield clusters
    if "processes" in offered():
        eventually(lambda: clusters.receiver.connect().execute("CHECKPOINT").connection.close() is None, "a checkpoint")
        assert planted.traces(clusters.place, clusters.receiver, clusters.values, clusters.source) == []


def test_a_pipeline_in_another_namespace_gets_twenty_fresh_branches(pair: Pair) -> None:
    ci, rbac = pair.ci, "rbac.authorization.k8s.io"
    rules = [
        {"apiGroups": ["pgherd.io"], "resources": ["postgresdatabases"], "verbs": ["create", "get", "delete"]},
        {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]},
    ]
    named, role = {"metadata": {"name": "pipeline"}}, {"apiGroup": rbac, "kind": "Role", "name": "pipeline"}
    subject = {"kind": "ServiceAccount", "name": "pipeline", "namespace": ci.namespace}
    ci.call("POST", f"{ci.root()}/serviceaccounts", named)
    ci.call("POST", f"{ci.root(f'{rbac}/v1')}/roles", named | {"rules": rules})
    ci.call("POST", f"{ci.root(f'{rbac}/v1')}/rolebindings", named | {"roleRef": role, "subjects": [subject]})
    without_dns = {"API": ci.server, "PGHOSTADDR": pair.receiver.service_address()}
    variables = {"API": "https://kubernetes.default.svc"} if ON_KUBERNETES else without_dns
    variables |= {"RUNS": str(RUNS), "MANIFEST": json.dumps(pair.manifest("tests"))}
    container = {
        "name": "tests",
        "image": image("postgres") if ON_KUBERNETES else "pgherd/postgres",
        "imagePullPolicy": "IfNotPresent",
        "command": ["python3", "-c", Path(__file__).with_name("pipeline.py").read_text()],
        "env": [{"name": name, "value": value} for name, value in variables.items()],
    }
    pod = {"restartPolicy": "Never", "serviceAccountName": "pipeline", "containers": [container]}
    jobs = f"{ci.root('batch/v1')}/jobs"
    ci.call("POST", jobs, named | {"spec": {"backoffLimit": 0, "template": {"spec": pod}}})

    eventually(lambda: ci.get(f"{jobs}/pipeline")["status"].keys() & {"succeeded", "failed"}, "the job ends")
    [ended] = ci.get(f"{ci.root()}/pods")["items"]
    assert ci.stream(f"{ci.root()}/pods/{ended['metadata']['name']}/log") == f"{ROWS + 1}\n" * RUNS
    eventually(lambda: not pair.receiver.resource["status"].get("tenants"), "the last branch is dropped")
    pair.until(lambda one: "branches" not in one and one["spares"] == 1)
    for cluster in (pair.source, pair.receiver):
        assert pair.events(cluster) >= {"RefreshStarted", "Refreshed"}


@pytest.mark.long
def test_a_new_column_stops_the_refresh_until_it_has_a_rule(pair: Pair) -> None:
    pair.alter(f"ALTER TABLE customers ADD nickname text; UPDATE customers SET nickname = '{pair.values[0]}'")
    pair.request_refresh()
    assert "nickname" in pair.problem()
    assert pair.serves()
    eventually(lambda: "TemplateStale" in pair.events(pair.receiver), "the receiver has an event")
    eventually(lambda: "RefreshFailed" in pair.events(pair.source), "the source has an event")

    pair.mask(nickname="remove")
    pair.until(lambda one: "problem" not in one and "refreshing" not in one)
    pair.alter("ALTER TABLE customers DROP nickname")
    pair.mask(nickname=None)


@pytest.mark.long
def test_the_commands_know_templates(pair: Pair) -> None:
    place, receiver = pair.place, pair.receiver.name
    assert "full: " in done(place, "status", receiver)
    assert json.loads(done(place, "status", receiver, "-o", "json"))["templates"][0]["name"] == "shop"
    refused = pgherd(place, "set", pair.source.name, "masking.shop.receivers=[]")
    assert "and all of its branches" in " ".join(refused.stdout.split())
    with pair.held_refresh():
        pair.request_refresh()
        assert "template shop: refreshing" in pgherd(place, "wait", receiver, "--timeout", "0").stderr
    done(place, "wait", receiver)
    assert pair.template["request"] == pair.receiver.resource["metadata"]["annotations"][REFRESH_TEMPLATES]


@pytest.mark.long
def test_masked_rows_that_violate_a_constraint_name_it(pair: Pair) -> None:
    pair.alter("ALTER TABLE customers ADD CONSTRAINT has_notes CHECK (notes IS NOT NULL)")
    pair.request_refresh()
    assert "has_notes" in pair.problem()
    assert pair.serves()
    pair.alter("ALTER TABLE customers DROP CONSTRAINT has_notes")


@pytest.mark.long
@pytest.mark.needs("processes")
@pytest.mark.parametrize("side", ["source", "receiver"])
def test_a_primary_that_dies_in_a_refresh_leaves_the_previous_template_and_its_branches(pair: Pair, side: str) -> None:
    cluster: Cluster = getattr(pair, side)
    with pair.branch() as name:
        pair.ask(name, "UPDATE customers SET notes = 'mine' RETURNING notes")
        with pair.held_refresh():
            pair.place.kill_pod(f"{cluster.name}-0")
        assert pair.problem()
        cluster.wait_settled(members=1)
        assert pair.ask(name, "SELECT min(notes) FROM customers") == "mine"
    pair.until(lambda one: "problem" not in one and "refreshing" not in one)  # without any help
    with pair.branch() as name:
        assert pair.ask(name, "SELECT min(name) FROM customers").startswith("held")


@pytest.mark.long
def test_a_new_operator_finishes_the_refresh_of_its_predecessor(pair: Pair) -> None:
    with pair.held_refresh():
        began = pair.template["refreshing"]
        pair.place.operator.stop(signal.SIGKILL)
    pair.place.operator.start()
    pair.place.free_lease()
    pair.until(lambda one: one["refreshed"] == began)
    assert pair.serves()


@pytest.mark.long
@pytest.mark.needs("processes")
def test_the_source_restarts_while_its_receiver_hangs(pair: Pair) -> None:
    with contextlib.ExitStack() as frozen:
        with pair.held_refresh():
            processes = list(pair.place.pids(f"{pair.receiver.name}-0"))
            signal_all(processes, signal.SIGSTOP)
            frozen.callback(signal_all, processes, signal.SIGCONT)
        started = pair.source.ask("SELECT pg_postmaster_start_time()")
        command(pair.place, "restart", pair.source.name)
        assert pair.source.ask("SELECT pg_postmaster_start_time()") > started
    pair.receiver.wait_settled(members=1)
    assert pair.serves()


@pytest.mark.long
def test_a_removed_receiver_loses_everything_even_during_a_refresh(pair: Pair) -> None:
    with pair.branch() as name:
        with pair.held_refresh():
            pair.source.change(masking={"shop": {"receivers": []}})
            wait_for_reason(pair.ci, name, "NotAllowed")
            eventually(lambda: not pair.source.ask(SENDING), "the job has ended")
        eventually(
            lambda: not pair.receiver.ask("SELECT count(*) FROM pg_database WHERE oid >= 16384"), "all is dropped"
        )
        assert "must add it to spec.masking.shop.receivers" in pair.template["problem"]


@pytest.mark.long
@pytest.mark.needs("folders")
def test_an_image_without_the_job_is_named(pair: Pair, kubectl_path: Path, tmp_path: Path) -> None:
    kubectl = Kubectl(kubectl_path, pair.place.kubeconfig, tmp_path, pair.place.api.namespace)
    rename = ("exec", f"{pair.source.name}-0", "--", "sh", "-c", 'cd "${PGHERD_POD_ROOT:?}/scripts" && mv "$0" "$1"')
    kubectl(*rename, "job.sh", "away")
    try:
        pair.request_refresh()
        assert "cannot mask rows" in pair.problem()
    finally:
        kubectl(*rename, "away", "job.sh")


@pytest.mark.long
def test_an_upgrade_waits_until_the_templates_are_removed_and_keeps_the_branches(pair: Pair) -> None:
    check = ("upgrade", pair.receiver.name, "--to", "19", "--check")
    assert "remove spec.templates" in " ".join(pgherd(pair.place, *check).stderr.split())
    with pair.branch() as name:
        pair.receiver.change(templates=None)
        eventually(lambda: "templates" not in pair.receiver.resource["status"], "the template is dropped")
        assert pair.receiver.ask("SELECT array_agg(datname) FROM pg_database WHERE NOT datallowconn") == ["template0"]
        assert pair.ask(name, "SELECT count(*) FROM customers") == ROWS

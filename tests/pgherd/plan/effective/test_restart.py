"""A refusal outlasts a restart of the operator, even if the new process cannot repeat the trial."""

from __future__ import annotations

import json
import socket
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from pgherd.errors import DatabaseError, Forbidden
from pgherd.facts.trials import PATIENCE, Obstacle, ObstacleKind, TrialResults
from pgherd.facts.verdicts import Outcome
from pgherd.kube.client import Kube, connect
from pgherd.observe.trials import Trials, kind_of_error
from pgherd.plan.cluster import Cluster
from pgherd.plan.effective.follow_up import StoreRefusals, plan_verdicts
from pgherd.plan.planner import plan_cluster
from pgherd.planning.passes import PlannedPass
from pgjobs.keys import REFUSALS
from pgjobs.trials import NotTried
from tests.pgherd.plan.worlds import CRASHING, LEADER, NOW, REPLICA, One, make_cluster, seeing, written_manifest

ANY = "host all all all md5"
LDAP = "host all app all ldap ldapbindpasswd=hunter2"


def server(**parameters: str) -> dict[str, Any]:
    return {"postgresql": {"version": "18", "parameters": parameters}}


REFUSED = {
    "parameter": (server(timezone="Europe/Berln"), TrialResults(parameters={"timezone": "invalid value"})),
    "client": (server(statement_timeout="5"), TrialResults(sessions={"statement_timeout": "keeps clients from it"})),
    "library": (server(shared_preload_libraries="x"), TrialResults(parameters={"shared_preload_libraries": "absent"})),
    "tuning": ({"postgresql": {"version": "18", "tuning": "auto"}}, TrialResults(parameters={"wal_compression": "no"})),
    "rule": ({"patroni": {"pg_hba": [LDAP, ANY]}}, TrialResults(rules={LDAP: "ldapserver is missing"})),
    "lockout": (
        {"patroni": {"pg_hba": ["host all all 10.9.0.0/16 md5"]}},
        TrialResults(clients={"postgres": ["10.2.0.1"]}),
    ),
}


@pytest.fixture
async def kube(tmp_path: Path) -> AsyncIterator[Kube]:
    """A client whose API server refuses connections."""
    with socket.socket() as holder:
        holder.bind(("127.0.0.1", 0))
        config = {
            "current-context": "a",
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
            "clusters": [{"name": "a", "cluster": {"server": f"http://127.0.0.1:{holder.getsockname()[1]}"}}],
            "users": [{"name": "a", "user": {}}],
        }
        (tmp_path / "kubeconfig").write_text(json.dumps(config))
        client = await connect(tmp_path / "kubeconfig")
        yield client
        await client.close()


@dataclass
class Edit:
    """An edited cluster. Only the annotation connects its passes."""

    spec: Mapping[str, Any]
    members: tuple[One, ...] = (LEADER, REPLICA)
    patroni: str = ""
    annotations: dict[str, str] = field(default_factory=dict)

    def cluster(self) -> Cluster:
        metadata = {"annotations": self.annotations}
        return make_cluster(self.members, spec=self.spec, was={}, patroni=self.patroni, metadata=metadata)

    def pass_with(self, results: TrialResults) -> Cluster:
        cluster = seeing(self.cluster(), trials=results)
        for step in plan_verdicts(cluster):
            if isinstance(step, StoreRefusals):
                self.annotations = {key: text for key, text in step.patch["metadata"]["annotations"].items() if text}
        return cluster

    async def pass_after_restart(self, kube: Kube, later: timedelta = timedelta()) -> Cluster:
        cluster = self.cluster()
        requested = replace(cluster.context, postgresql=written_manifest(cluster))
        return self.pass_with(await Trials().results(kube, NOW + later, cluster.observed, requested, None))


def outcomes(cluster: Cluster) -> set[Outcome]:
    return {verdict.outcome for verdict in cluster.context.verdicts}


def warnings(cluster: Cluster) -> list[str]:
    return [one.reason for one in PlannedPass(cluster.observed, plan_cluster(cluster), cluster.context).advice]


@pytest.mark.parametrize("kind", REFUSED)
async def test_a_refusal_stays_until_a_trial_passes(kube: Kube, kind: str) -> None:
    spec, results = REFUSED[kind]
    edit = Edit(spec)
    held = edit.pass_with(results).statefulset["spec"]
    assert "hunter2" not in edit.annotations[REFUSALS]

    edit.patroni = "no route to host"
    await edit.pass_after_restart(kube)
    edit.patroni = ""
    for later in (timedelta(), 2 * PATIENCE):
        cluster = await edit.pass_after_restart(kube, later)
        assert outcomes(cluster) == {Outcome.REFUSED}
        assert cluster.statefulset["spec"] == held

    assert edit.pass_with(TrialResults()).statefulset["spec"] != held
    assert edit.annotations == {}


@pytest.mark.parametrize("kind", REFUSED)
async def test_a_transient_error_delays_a_change_for_a_limited_time(kube: Kube, kind: str) -> None:
    edit = Edit(REFUSED[kind][0])
    for later in (timedelta(), PATIENCE / 2):
        waiting = await edit.pass_after_restart(kube, later)
        assert outcomes(waiting) == {Outcome.PENDING}
        assert any("cannot be tried yet" in step.reason for step in plan_cluster(waiting).steps)
    applied = await edit.pass_after_restart(kube, PATIENCE)
    assert waiting.statefulset != applied.statefulset == edit.cluster().statefulset
    assert "CheckIncomplete" in warnings(applied)


@pytest.mark.parametrize("kind", ["library", "rule"])
async def test_a_change_waits_while_patroni_does_not_answer(kube: Kube, kind: str) -> None:
    edit = Edit(REFUSED[kind][0], patroni="no route to host")
    waiting = await edit.pass_after_restart(kube)
    assert outcomes(waiting) == {Outcome.PENDING}
    applied = await edit.pass_after_restart(kube, PATIENCE)
    assert waiting.statefulset != applied.statefulset == edit.cluster().statefulset


@pytest.mark.parametrize("spec", [{}, REFUSED["tuning"][0], server(work_mem="8MB")])
async def test_nothing_waits_for_a_trial_if_patroni_has_the_value(kube: Kube, spec: dict[str, Any]) -> None:
    edit = Edit(spec, patroni="no route to host")
    assert Outcome.PENDING not in outcomes(await edit.pass_after_restart(kube))
    assert edit.annotations == {}


async def test_each_value_has_its_own_time_to_wait(kube: Kube) -> None:
    edit = Edit(server(timezone="Europe/Berlin", work_mem="8MB"))
    await edit.pass_after_restart(kube)
    edit.patroni = "no route to host"
    await edit.pass_after_restart(kube, PATIENCE / 2)
    edit.patroni, edit.spec = "", server(timezone="Europe/Berlin", work_mem="9MB", shared_preload_libraries="x")
    verdicts = (await edit.pass_after_restart(kube, PATIENCE)).context.verdicts
    assert {one.fault.path.rpartition(".")[2]: one.outcome for one in verdicts} == {
        "timezone": Outcome.UNTRIED,
        "work_mem": Outcome.PENDING,
        "shared_preload_libraries": Outcome.PENDING,
    }


@pytest.mark.parametrize(
    ("error", "kind"),
    [
        (DatabaseError("sorry, too many clients already", sqlstate="53300"), ObstacleKind.TRANSIENT),
        (NotTried("FATAL: sorry, too many clients already"), ObstacleKind.TRANSIENT),
        (Forbidden("Unauthorized", code=401), ObstacleKind.TRANSIENT),
        (Forbidden("pods/exec is forbidden", code=403), ObstacleKind.LASTING),
    ],
)
def test_only_a_missing_permission_is_a_lasting_error(error: Exception, kind: ObstacleKind) -> None:
    assert kind_of_error(error) is kind


async def test_a_correction_may_repair_a_broken_cluster_at_once(kube: Kube) -> None:
    spec, results = REFUSED["library"]
    edit = Edit(spec)
    edit.pass_with(results)
    edit.members = (CRASHING,)
    assert outcomes(await edit.pass_after_restart(kube)) == {Outcome.REFUSED}
    edit.spec = server(shared_preload_libraries="auto_explain")
    assert outcomes(await edit.pass_after_restart(kube)) == {Outcome.UNTRIED}


def test_a_missing_permission_delays_nothing() -> None:
    untried = {"spec.postgresql.parameters.timezone": Obstacle(ObstacleKind.LASTING, "pods/exec is forbidden")}
    cluster = Edit(server(timezone="UTC")).pass_with(TrialResults(untried=untried))
    assert cluster.postgresql == written_manifest(cluster)
    assert "CheckIncomplete" in warnings(cluster)


@pytest.mark.parametrize("text", ["", "[]", '{"refused": {"a": 1}}', '{"failing": "today"}', '{"failing_since": 1}'])
async def test_an_invalid_annotation_counts_as_empty(kube: Kube, text: str) -> None:
    edit = Edit(server(timezone="UTC"), annotations={REFUSALS: text})
    assert outcomes(await edit.pass_after_restart(kube)) == {Outcome.PENDING}

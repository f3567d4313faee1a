"""The documents of ``-o json``, from a real API server without an operator. So each wait ends in its timeout."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.cli.application import app, hoisted
from pgherd.cli.failures import guarded
from pgherd.cli.results import declared_results, result_type
from pgherd.client.results.schema import schema_of
from pgherd.kube.resources import NAMESPACES, POSTGRES_OPERATIONS, POSTGRESQLS
from pgjobs.keys import ROLLOUT_GROUP
from tests.pgherd.cli.servers import ROOT, Server
from tests.support.host.results import valid_result

pytestmark = pytest.mark.system

RESULTS = declared_results(app)
MINIMAL = ROOT / "examples/minimal.yaml"
WAIT = "--yes --timeout 0"
EXAMPLES = {
    "get": 0,
    "status acid-shop": 0,
    "status -A": 0,
    "plan acid-shop": 0,
    "plan -A": 1,
    f"plan -f {MINIMAL}": 2,
    f"plan -f {MINIMAL} --prune": 2,
    "history acid-shop": 0,
    "why -A": 0,
    "doctor --no-machine": 0,
    "doctor --no-machine -l stage=absent": 1,
    "version": 0,
    f"validate -f {MINIMAL}": 0,
    "explain pg.spec.patroni.ttl --cluster acid-shop": 0,
    "config show": 0,
    "local status": 0,
    "report acid-shop": 0,
    "create acid-new --dry-run": 0,
    f"create acid-new --wait {WAIT}": 124,
    f"apply -f {MINIMAL} --wait {WAIT}": 124,
    f"set acid-shop volume.size=20Gi --wait {WAIT}": 124,
    "set acid-shop volume.size=20Gi --dry-run": 0,
    f"scale acid-shop 3 --wait {WAIT}": 124,
    f"hibernate acid-shop --wait {WAIT}": 124,
    f"wake acid-shop --wait {WAIT}": 124,
    f"now acid-shop --wait {WAIT}": 124,
    "wait --timeout 0": 124,
    **{
        f"{command} acid-shop {WAIT}": 124
        for command in ("switchover", "restart", "reload", "pause", "resume", "rotate", "backup")
    },
    "restart acid-shop --yes --no-wait": 0,
    f"upgrade acid-shop --confirm {WAIT}": 124,
    f"upgrade acid-shop --to 19 --check {WAIT}": 124,
    f"restore acid-shop --back {WAIT}": 124,
    "delete acid-shop --dry-run": 0,
    f"delete acid-shop {WAIT}": 124,
    f"promote acid-shop {WAIT}": 124,
    f"demote acid-shop --follow acid-other {WAIT}": 124,
}
"""The exit code of each command line."""
NEED_MEMBERS = (
    "slow advise failover rebuild move clone recover rehearse import export connect sessions logs cancel terminate "
    "dump load masking backups"
)
"""tests/system/e2e/lifecycle/test_results.py checks these."""

Call = Callable[[str], Awaitable[tuple[int, Any]]]


def command_of(line: str) -> str:
    return next(command for command in RESULTS if f"{line} ".startswith(f"{command} "))


async def create(server: Server, namespace: str, name: str, **labels: str) -> None:
    if await server.kube.find(NAMESPACES.at("", namespace)) is None:
        await server.kube.create(NAMESPACES, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
    manifest = yaml.safe_load(MINIMAL.read_text())
    await server.kube.create(
        POSTGRESQLS, manifest | {"metadata": {"name": name, "namespace": namespace, "labels": labels}}
    )


@pytest.fixture
async def call(
    server: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Call:
    """Return the exit code and the valid result of a command line. A process for each would take a second."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PGHERD_HOME", str(server.home))
    monkeypatch.setenv("KUBECONFIG", str(server.kubeconfig))
    await create(server, "default", "acid-shop")

    async def run(line: str) -> tuple[int, Any]:
        code = await asyncio.to_thread(guarded, lambda: app(hoisted([*line.split(), "-o", "json"])))
        out, err = capsys.readouterr()
        assert out, err
        return code, valid_result(command_of(line), out)

    return run


def test_the_parts_of_a_resource_are_described() -> None:
    get, status = (schema_of(result_type(RESULTS[command]), command) for command in ("get", "status"))
    assert get["anyOf"][0]["properties"]["spec"]["properties"]["numberOfInstances"]["type"] == "integer"
    assert get["$defs"]["ResourceList"]["properties"]["items"]["items"] == get["anyOf"][0]
    parts = status["$defs"]["ClusterStatus"]["properties"]
    for part, field in (("conditions", "reason"), ("tuning", "value"), ("tenants", "state")):
        assert parts[part]["items"]["properties"][field]["description"]


def test_each_result_has_an_example() -> None:
    assert RESULTS.keys() - set(map(command_of, EXAMPLES)) == set(NEED_MEMBERS.split())


@pytest.mark.parametrize("line", EXAMPLES, ids=lambda line: line.replace(f"{ROOT}/", ""))
async def test_a_command_prints_one_valid_document(call: Call, line: str) -> None:
    code, _ = await call(line)
    assert code == EXAMPLES[line]


async def test_a_change_names_its_fields_its_plan_and_its_rollout(call: Call) -> None:
    _, change = await call(f"scale acid-shop 5 --wait {WAIT}")
    assert (change["outcome"], change["dryRun"], change["rollout"]["state"]) == ("Changed", False, "InProgress")
    assert [one.partition(":")[0] for one in change["differences"]] == ["spec.numberOfInstances"]
    assert change["plan"]["steps"]
    _, again = await call("scale acid-shop 5")
    assert (again["outcome"], again["rollout"]) == ("Unchanged", None)
    _, status = await call("status acid-shop")
    assert (status["desiredMembers"], status["generation"], status["state"]) == (5, 2, None)


async def test_a_fleet_stops_at_the_canary_and_names_the_rest(call: Call, server: Server) -> None:
    await create(server, "wiki", "acid-wiki", **{ROLLOUT_GROUP: "1"})
    code, changes = await call(f"hibernate -A {WAIT}")
    assert (code, [(one["name"], one["outcome"]) for one in changes]) == (
        124,
        [("acid-wiki", "Changed"), ("acid-shop", "Skipped")],
    )
    code, restarts = await call(f"restart -A {WAIT}")
    (requested,) = await server.kube.list(POSTGRES_OPERATIONS)
    assert (code, [(one["cluster"], one["operation"]) for one in restarts]) == (
        124,
        [("acid-wiki", requested.metadata.name), ("acid-shop", None)],
    )
    _, statuses = await call(f"status -A -l {ROLLOUT_GROUP}=1")
    assert [(one["namespace"], one["name"]) for one in statuses] == [("wiki", "acid-wiki")]


async def test_an_unreadable_cluster_fails_a_fleet_but_leaves_a_document(call: Call) -> None:
    assert await call("advise -A") == (1, [])

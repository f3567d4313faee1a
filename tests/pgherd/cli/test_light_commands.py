"""Everyday commands start quickly: each imports only the clients and models that it uses."""

from __future__ import annotations

import asyncio
import os
import sys

import certifi
import pytest
import yaml

from pgherd.kube.resources import POSTGRES_OPERATIONS, POSTGRESQLS
from tests.pgherd.cli.servers import ROOT, Server
from tests.pgherd.cli.servers import run as run_program

pytestmark = pytest.mark.system

NAME = "acid-minimal-cluster"
POOL = {"aiohttp", "kubernetes", "pgherd.kube.pool"}
MODELS = {"pydantic", "pgherd.api.base"}
PLANNER = {"psycopg", "pgherd.plan.planner", "pgherd.controllers", "localkube"}
HEAVY = POOL | MODELS | PLANNER | {"pgherd.api", "rich"}

COUNTING = """
import atexit, ssl, sys
loads, load = [], ssl.SSLContext.set_default_verify_paths
ssl.SSLContext.set_default_verify_paths = lambda context: loads.append(load(context))
atexit.register(lambda: print("bundles:", len(loads)))
from pgherd.cli import main
main()
"""
"""Runs a command, and prints how often it has read the system's certificate authorities."""


@pytest.fixture
async def variables(server: Server) -> dict[str, str]:
    """The environment of a command. The server has one cluster, without pods."""
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    await server.kube.create(POSTGRESQLS, manifest)
    return {"PGHERD_HOME": str(server.home), "KUBECONFIG": str(server.kubeconfig)}


@pytest.mark.parametrize("words", [["get"], ["get", "-o", "wide"], ["status", NAME], ["version"]])
async def test_a_reading_command_imports_nothing_heavy(variables: dict[str, str], words: list[str]) -> None:
    out, imported = await run(words, **variables)
    assert NAME in out or "server:" in out
    assert "pgherd.kube.plain_connection" in imported
    assert sorted(imported & HEAVY) == []


async def test_psql_and_operations_import_nothing_heavy(server: Server, variables: dict[str, str]) -> None:
    _, by_switchover = await run(["switchover", NAME, "--yes", "--no-wait"], **variables)
    assert [one.spec.action for one in await server.kube.list(POSTGRES_OPERATIONS)] == ["Switchover"]
    _, by_psql = await run(["psql", NAME, "-c", "SELECT 1"], 1, **variables)  # it has no primary
    assert "pgherd.kube.execute" in by_psql
    assert sorted((by_switchover | by_psql) & HEAVY) == []


@pytest.mark.parametrize(
    ("words", "status", "used", "unused"),
    [
        (["password", NAME], 1, "pgherd.cli.password", POOL | MODELS),
        (["history", NAME], 0, "pgherd.observe.history", POOL | MODELS),
        (["slow", NAME], 1, "pgherd.client.views.performance", POOL | MODELS),
        (["sessions", NAME], 1, "pgherd.client.views.sessions", POOL | MODELS),
        (["connect", NAME], 1, "pgherd.kube.pool", MODELS),
        (["logs", NAME], 1, "pgherd.kube.pool", MODELS),
        (["advise", NAME], 1, "pgherd.client.views.care", POOL | MODELS),
        (["doctor"], 0, "pgherd.client.settings", POOL | {"pgherd.api.manifest.spec"}),
    ],
    ids=lambda value: value[0] if isinstance(value, list) else "",
)
async def test_a_command_without_a_forecast_imports_only_what_it_uses(
    variables: dict[str, str], words: list[str], status: int, used: str, unused: set[str]
) -> None:
    _, imported = await run(words, status, **variables)
    assert {used, "pgherd.kube.credentials"} <= imported
    assert sorted(imported & (unused | PLANNER)) == []


@pytest.mark.parametrize("words", [["plan", NAME], ["scale", NAME, "3", "--dry-run"]], ids=lambda words: words[0])
async def test_a_forecast_imports_one_http_client_and_nothing_that_acts(
    variables: dict[str, str], words: list[str]
) -> None:
    _, imported = await run(words, 0, **variables)
    assert {"aiohttp", "pgherd.plan.planner"} <= imported
    assert sorted(imported & {"h11", "websocket", "rich", "pgherd.controllers", "pgherd.act.executor"}) == []


async def test_the_list_of_backups_needs_no_models() -> None:
    """Only a cluster without a running member needs them, for the pod that reads its archive."""
    program = "import sys, pgherd.cli.recovery.backups, pgherd.kube.connection; print(*sys.modules)"
    imported = set((await run_program(sys.executable, "-c", program, environment=dict(os.environ))).out.split())
    assert "pgherd.client.recovery.archive" in imported
    assert sorted(imported & (MODELS | PLANNER)) == []


@pytest.mark.parametrize("words", [["plan"], ["why"], ["scale", "3", "--dry-run"], ["logs"]], ids=" ".join)
async def test_a_command_reads_no_authorities_that_it_does_not_need(
    variables: dict[str, str], words: list[str]
) -> None:
    command = (sys.executable, "-X", "importtime", "-c", COUNTING, words[0], NAME, *words[1:])
    ended = await run_program(*command, environment=os.environ | variables)
    assert "aiohttp.connector" in ended.err
    assert ended.out.endswith("bundles: 0\n")


async def test_later_contexts_have_the_authorities_of_the_system() -> None:
    program = "import ssl, pgherd.http_library; print(len(ssl.create_default_context().get_ca_certs()))"
    ended = await run_program(
        sys.executable, "-c", program, environment=os.environ | {"SSL_CERT_FILE": certifi.where()}
    )
    assert int(ended.out) > 0


async def test_an_explanation_needs_no_models() -> None:
    out, imported = await run(["explain", "pg.spec.patroni.ttl"])
    assert "30 seconds" in out
    assert "pgherd.fields.explanation" in imported
    assert sorted(imported & HEAVY) == []


async def run(words: list[str], status: int = 0, /, **variables: str) -> tuple[str, set[str]]:
    """Return a command's output and the modules that it imports."""
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-X", "importtime", "-m", "pgherd.cli", *words),
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        env={**os.environ, **variables},
    )
    out, err = await process.communicate()
    assert process.returncode == status, err
    return out.decode(), {line.rpartition("|")[2].strip() for line in err.decode().splitlines()}

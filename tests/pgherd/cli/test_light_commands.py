"""Everyday commands start quickly: they import neither the pool of connections nor the models."""

from __future__ import annotations

import asyncio
import os
import sys

import pytest
import yaml

from pgherd.kube.resources import POSTGRES_OPERATIONS, POSTGRESQLS
from tests.pgherd.cli.servers import ROOT, Server

pytestmark = pytest.mark.system

HEAVY = {"aiohttp", "kubernetes", "psycopg", "pydantic", "pgherd.api", "pgherd.controllers", "localkube"}


@pytest.mark.parametrize("words", [["get"], ["get", "-o", "wide"], ["status", "acid-minimal-cluster"], ["version"]])
async def test_a_reading_command_imports_nothing_heavy(server: Server, words: list[str]) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    await server.kube.create(POSTGRESQLS, manifest)
    out, imported = await run(words, PGHERD_HOME=str(server.home), KUBECONFIG=str(server.kubeconfig))
    assert "acid-minimal-cluster" in out or "server:" in out
    assert "pgherd.kube.plain_connection" in imported
    assert sorted(imported & HEAVY) == []


async def test_psql_and_operations_import_nothing_heavy(server: Server) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    await server.kube.create(POSTGRESQLS, manifest)
    variables = {"PGHERD_HOME": str(server.home), "KUBECONFIG": str(server.kubeconfig)}
    _, by_switchover = await run(["switchover", "acid-minimal-cluster", "--yes", "--no-wait"], **variables)
    assert [one.spec.action for one in await server.kube.list(POSTGRES_OPERATIONS)] == ["Switchover"]
    _, by_psql = await run(["psql", "acid-minimal-cluster", "-c", "SELECT 1"], 1, **variables)  # it has no primary
    assert "pgherd.kube.execute" in by_psql
    assert sorted((by_switchover | by_psql) & HEAVY) == []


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

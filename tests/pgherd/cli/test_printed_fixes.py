"""Commands that cannot do what was asked say why, and the command that they print works."""

from __future__ import annotations

import asyncio
import os
import shlex
from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.cli import password
from pgherd.cli.actions.operations import OperationRequest, ask
from pgherd.cli.changes import set_fields
from pgherd.cli.connect.one_string import Choice, show_one
from pgherd.cli.connect.route import ConnectOptions
from pgherd.errors import PgherdError
from pgherd.kube.resources import (
    NAMESPACES,
    POSTGRES_DATABASES,
    POSTGRES_OPERATIONS,
    POSTGRESQLS,
    SECRETS,
    STATEFUL_SETS,
)
from tests.pgherd.cli.servers import ROOT, Server, run
from tests.support.host.polling import until
from tests.support.kube.kubectl import kubectl_path

__all__ = ["kubectl_path"]

pytestmark = pytest.mark.system

NAME = "acid-minimal-cluster"
CLUSTER = POSTGRESQLS.at("default", NAME)
TENANT = {"namespace": "wiki", "name": "main", "database": "wiki_main", "state": "Served"}
YES = set_fields.ChangeOptions(yes=True)


async def make_cluster(server: Server, **spec: Any) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    manifest["spec"] |= spec
    await server.kube.create(POSTGRESQLS, manifest)


async def add_tenant(server: Server) -> None:
    """Store what the operator leaves behind for a tenant that is ready."""
    kube, place = server.kube, {"name": "main", "namespace": "wiki"}
    await kube.create(NAMESPACES, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "wiki"}})
    request = {"apiVersion": "pgherd.io/v1alpha1", "kind": "PostgresDatabase", "metadata": place}
    await kube.create(POSTGRES_DATABASES, request | {"spec": {"cluster": {"namespace": "default", "name": NAME}}})
    await kube.patch(POSTGRES_DATABASES.at("wiki", "main"), {"status": {"secret": "wiki-db"}}, subresource="status")
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": place | {"name": "wiki-db"}}
    await kube.create(SECRETS, secret | {"stringData": {"password": "its password", "node-uri": "its URI"}})
    await kube.patch(CLUSTER, {"status": {"tenants": [TENANT]}}, subresource="status")


async def add_statefulset(server: Server) -> None:
    labels = {"application": "spilo", "cluster-name": NAME}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "postgres", "image": "postgres"}]}}
    metadata = {"name": NAME, "namespace": "default", "labels": labels}
    spec = {"replicas": 0, "serviceName": NAME, "selector": {"matchLabels": labels}, "template": pod}
    await server.kube.create(
        STATEFUL_SETS, {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": spec}
    )


async def in_shell(server: Server, kubectl: Path, command: str) -> str:
    path = f"{kubectl.parent}{os.pathsep}{os.environ['PATH']}"
    variables = {"PATH": path, "KUBECONFIG": str(server.kubeconfig), "HOME": str(server.kubeconfig.parent)}
    ended = await run("bash", "-o", "pipefail", "-c", command, environment=variables)
    assert ended.code == 0, ended.err
    return ended.out


async def test_commands_lead_to_the_secret_of_a_tenant(
    server: Server, kubectl_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    await make_cluster(server)
    await add_tenant(server)
    with pytest.raises(PgherdError, match="Rotate would fail"):
        await ask(server.invocation, NAME, OperationRequest("Rotate", role="wiki_main", dry_run=True))
    problem, _, lookup = capsys.readouterr().out.partition("To find it: ")
    assert "wiki_main belongs to PostgresDatabase wiki/main" in problem
    assert "wiki-db" in await in_shell(server, kubectl_path, lookup)

    await add_statefulset(server)
    commands = {
        "its password": lambda: password.show(server.invocation, NAME, "wiki_main"),
        "its URI": lambda: show_one(
            server.invocation, NAME, ConnectOptions(database="wiki_main"), Choice("node", "uri")
        ),
    }
    for expected, command in commands.items():
        with pytest.raises(PgherdError, match="PostgresDatabase wiki/main, which has the Secret wiki-db") as caught:
            await command()
        assert await in_shell(server, kubectl_path, str(caught.value).partition("To fix: ")[2]) == expected


async def test_the_password_of_a_rotated_role_is_that_of_its_login(server: Server) -> None:
    await make_cluster(server)
    await add_statefulset(server)
    metadata = {"name": "app", "namespace": "default", "labels": {"application": "spilo", "cluster-name": NAME}}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata}
    await server.kube.create(SECRETS, secret | {"stringData": {"username": "app270108", "password": "rotated"}})
    printed = await server.pgherd("password", NAME, "-U", "app")
    assert (printed.code, printed.out) == (0, "rotated\n")
    assert "app logs in as app270108" in printed.err
    assert "has no Secret for role ap;" in (await server.pgherd("password", NAME, "-U", "ap")).err


async def test_a_restore_without_a_terminal_asks_for_yes_before_it_reads_the_archive(server: Server) -> None:
    await make_cluster(server)
    refusal = await server.pgherd("restore", NAME, "--at", "latest")
    assert refusal.code
    assert "Pass --yes to confirm" in refusal.err


async def test_a_backup_of_a_hibernated_cluster_asks_to_wake_it(server: Server) -> None:
    await make_cluster(server, hibernated=True)
    preview = await server.pgherd("backup", NAME, "--dry-run")
    _, *fix = shlex.split(preview.out.partition("is hibernated. To fix: ")[2])
    assert (await server.pgherd(*fix, "--yes")).code == 0
    assert "hibernated" not in (await server.kube.get(POSTGRESQLS.whole().at("default", NAME)))["spec"]


@pytest.mark.parametrize("is_withdrawn", [False, True])
async def test_hibernate_returns_only_once_no_operation_holds_it_back(
    server: Server, capsys: pytest.CaptureFixture[str], is_withdrawn: bool
) -> None:
    await make_cluster(server)
    upgrade = POSTGRES_OPERATIONS.at("default", "upgrade")
    spec = {"cluster": NAME, "action": "Upgrade", "arguments": {"to": "18", "strategy": "logical"}}
    head = {"apiVersion": "pgherd.io/v1alpha1", "kind": "PostgresOperation"}
    await server.kube.create(
        POSTGRES_OPERATIONS, head | {"metadata": {"name": "upgrade", "namespace": "default"}, "spec": spec}
    )
    await server.kube.patch(upgrade, {"status": {"phase": "Running", "message": "copying"}}, subresource="status")
    hibernating = asyncio.create_task(set_fields.sleep(server.invocation, NAME, YES, asleep=True))
    await until(lambda: hibernating.done() or "waits for PostgresOperation upgrade: copying" in capsys.readouterr().err)
    assert not hibernating.done()
    if is_withdrawn:
        await set_fields.sleep(server.invocation, NAME, YES, asleep=False)
        with pytest.raises(PgherdError, match="was not hibernated"):
            await hibernating
    else:
        await server.kube.patch(upgrade, {"status": {"phase": "Succeeded"}}, subresource="status")
        await hibernating

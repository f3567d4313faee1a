"""An operation and its manifest arrive through separate watches. Here, one of the watches delivers nothing."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Coroutine
from pathlib import Path
from typing import Any

import pytest

from pgherd.api.crd import postgres_operation_crd
from pgherd.cli.actions.upgrade import Target, upgrade_logically
from pgherd.cli.invocation import Invocation
from pgherd.client.operations import requests
from pgherd.kube.resources import POSTGRES_OPERATIONS
from pgherd.observe.observer import Observer
from tests.support.host.polling import until
from tests.system.crash.stage import NAME, OPERATIONS, RESOURCES, Run, stage

pytestmark = pytest.mark.system


@pytest.fixture
async def run(tmp_path: Path) -> AsyncIterator[Run]:
    async with stage(tmp_path) as platform:
        made = platform.run()
        made.create(numberOfInstances=1, postgresql={"version": "17"})
        await made.operate(made.settled)
        yield made


@contextlib.asynccontextmanager
async def in_background(work: Coroutine[Any, Any, Any]) -> AsyncIterator[None]:
    async with asyncio.TaskGroup() as group:
        task = group.create_task(work)
        yield
        task.cancel()


@contextlib.asynccontextmanager
async def operator_without_events(run: Run, resource: str) -> AsyncIterator[None]:
    run.disturb("drop-events", resource=resource, times=0)
    run.caches = None
    async with in_background(run.operate(lambda: False)):
        await until(lambda: run.caches)
        assert run.caches is not None
        await run.caches.synced()
        yield


def invocation(run: Run) -> Invocation:
    return Invocation(run.stage.kubeconfig, namespace=run.namespace)


def statuses(run: Run) -> list[tuple[str, str]]:
    written = (one["status"] for one in run.list(OPERATIONS) if one.get("status"))
    return [(status["phase"], status["message"]) for status in written]


async def test_a_command_waits_for_the_manifest_that_it_has_seen(run: Run) -> None:
    async with operator_without_events(run, RESOURCES), invocation(run).session() as session:
        run.change(standby={"standby_host": "acid-source"})
        await requests.request(session, NAME, await requests.operation_manifest(session, NAME, "Demote", {}))
        await until(lambda: statuses(run))
    assert statuses(run) == [("Pending", "waits for generation 2 of the manifest")]


async def test_a_command_works_with_a_definition_that_drops_the_generation(run: Run) -> None:
    definition = postgres_operation_crd()
    spec = definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    spec["properties"] = {name: field for name, field in spec["properties"].items() if "manifest" not in name}
    definitions = "customresourcedefinitions.apiextensions.k8s.io"
    run.stage.cluster.api.patch(definitions, "", OPERATIONS, {"spec": definition["spec"]})
    async with operator_without_events(run, RESOURCES), invocation(run).session() as session:
        run.change(standby={"standby_host": "acid-source"})
        manifest = await requests.operation_manifest(session, NAME, "Promote", {})
        assert (await requests.request(session, NAME, manifest)).spec.manifest_generation is None
        await until(lambda: statuses(run))
    assert statuses(run)[0][1].startswith("spec.standby is in the manifest")


async def test_an_operation_that_arrives_during_a_pass_sees_the_newest_manifest(
    run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The real observation runs, but only after the user has acted. By then the pass has chosen its manifest."""
    observe = Observer.observe

    async def late(self: Observer, *arguments: Any) -> Any:
        if not run.list(OPERATIONS):
            run.change(standby={"standby_host": "acid-source"})
            run.ask("Promote")
            await until(lambda: self.caches.children(POSTGRES_OPERATIONS, arguments[0]))
        return await observe(self, *arguments)

    monkeypatch.setattr(Observer, "observe", late)
    async with operator_without_events(run, RESOURCES):
        await until(lambda: statuses(run))
    assert statuses(run)[0][1].startswith("spec.standby is in the manifest")


async def test_a_logical_upgrade_never_becomes_an_upgrade_in_place(run: Run) -> None:
    async with (
        operator_without_events(run, OPERATIONS),
        invocation(run).session() as session,
        in_background(upgrade_logically(session, NAME, Target("18", logical=True))),
    ):
        await until(lambda: run.resource["status"]["observedGeneration"] == 2)
        assert "the operation of its logical upgrade is gone" in str(run.resource["status"]["conditions"])
    (operation,) = run.list(OPERATIONS)
    assert operation["spec"]["arguments"] == {"to": "18", "strategy": "logical"}
    assert operation["spec"]["manifestGeneration"] == run.resource["metadata"]["generation"] == 2

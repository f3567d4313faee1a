"""A status that reports success does not end a wait if the edit was taken back, or if a pod has ended."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest
import yaml

from pgherd.client.views.rollouts import POD_ENDED, TAKEN_BACK
from pgherd.client.waiting import attempts
from pgherd.kube.resources import POSTGRESQLS
from tests.pgherd.cli.servers import ROOT, Server
from tests.support.host.polling import PATIENCE

pytestmark = pytest.mark.system

NAME = "acid-minimal-cluster"
DONE = {"type": "RolledOut", "status": "True", "reason": "AsWanted"}


@pytest.mark.parametrize("words", [("apply", "-f", "-"), ("wake", NAME)], ids=["apply", "wake"])
async def test_a_removed_field_that_returns_fails_the_wait(server: Server, words: tuple[str, ...]) -> None:
    manifest: dict[str, Any] = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    ref, asleep = POSTGRESQLS.whole().at("default", NAME), {**manifest, "spec": manifest["spec"] | {"hibernated": True}}
    assert (await server.pgherd("apply", "-f", "-", stdin=yaml.safe_dump(asleep))).code == 0

    command = asyncio.create_task(server.pgherd(*words, "--yes", "--wait", stdin=yaml.safe_dump(manifest)))
    async for _ in attempts(PATIENCE, 0.1):
        if "hibernated" not in (await server.kube.get(ref))["spec"] or command.done():
            break
    await server.kube.patch(ref, {"spec": {"hibernated": True}})
    await server.kube.patch(ref, {"status": {"observedGeneration": 3, "conditions": [DONE]}}, subresource="status")
    ended = await command
    assert (ended.code, TAKEN_BACK in ended.err or "has taken back" in ended.err) == (1, True), ended.err


async def test_a_pod_that_has_ended_prolongs_the_wait(server: Server) -> None:
    manifest = (ROOT / "examples/minimal.yaml").read_text()
    assert (await server.pgherd("apply", "-f", "-", stdin=manifest)).code == 0
    ref, codes = POSTGRESQLS.whole().at("default", NAME), []
    for members in (0, 1):
        status = {"observedGeneration": 1, "conditions": [DONE], "selector": "a=b", "readyMembers": members}
        await server.kube.patch(ref, {"status": status}, subresource="status")
        ended = await server.pgherd("wait", NAME, "--timeout", "0")
        codes.append((ended.code, POD_ENDED in ended.err))
    assert codes == [(0, False), (124, True)]

"""An address may now belong to a pod of another cluster. Its responses are ignored, and it gets no commands."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator

import aiohttp
import pytest

from pgherd.act.members import patch_configuration, restart
from pgherd.errors import Unreachable
from pgherd.facts.members import PatroniCluster
from pgherd.facts.objects import decoding
from pgherd.facts.objects.pods import Pod
from pgherd.facts.unknown import Unknown
from pgherd.observe.members import ask_members
from pgherd.patroni.client import Members
from pgherd.plan.steps import PatchDynamicConfiguration, RestartMember
from tests.support.host.addresses import free_address
from tests.system.crash.patroni import Group, PatroniStub

HERE = free_address()


@pytest.fixture
async def theirs() -> AsyncIterator[Group]:
    """Create the one-member cluster ``theirs`` at an address that was ours, with a pending restart."""
    group = Group({"postgresql": {"parameters": {"max_connections": "100"}}})
    stub = PatroniStub(lambda _: None)
    await stub.start()
    await stub.open(group, "theirs-0", HERE)
    group.dynamic["postgresql"]["parameters"]["max_connections"] = "200"
    yield group
    await stub.stop()


async def test_responses_of_another_cluster_are_ignored(theirs: Group) -> None:
    body = b'{"metadata": {"name": "ours-0"}, "status": {"phase": "Running", "podIP": "%s"}}' % HERE.encode()
    pods = [decoding.decode(Pod, body)]
    async with aiohttp.ClientSession() as http:
        found = await ask_members(http, pods, "", "ours")
        assert found == Unknown(f"Patroni at {HERE} belongs to cluster theirs")
        assert isinstance(await ask_members(http, pods, "", "theirs"), PatroniCluster)


async def test_the_holder_of_the_lock_is_asked_first() -> None:
    """A member that is asked for ``/cluster`` while it loses an election can overwrite the winner's lock."""
    addresses = {f"ours-{number}": f"{HERE.removesuffix('77')}8{number}" for number in range(3)}
    bodies = (
        {"metadata": {"name": name}, "status": {"phase": "Running", "podIP": ip}} for name, ip in addresses.items()
    )
    pods = [decoding.decode(Pod, json.dumps(body).encode()) for body in bodies]
    async with aiohttp.ClientSession() as http:
        unanswered = await ask_members(http, pods, "ours-2", "ours")
    assert isinstance(unanswered, Unknown)
    assert sorted(addresses, key=lambda name: unanswered.reason.index(addresses[name])) == [
        "ours-2",
        "ours-0",
        "ours-1",
    ]


async def test_nothing_is_done_to_another_cluster(theirs: Group) -> None:
    patch = {"ttl": 20}
    async with aiohttp.ClientSession() as http:
        step = PatchDynamicConfiguration(reason="a test", cluster="ours", patch=patch, addresses=(HERE,))
        with pytest.raises(Unreachable, match="is theirs now, not ours"):
            await patch_configuration(Members(http), step)
        again = RestartMember(reason="a test", member="ours-0", address=HERE, primary=True)
        with pytest.raises(Unreachable, match="is theirs-0 now, not ours-0"):
            await restart(Members(http), again)
        assert (theirs.restarts, theirs.dynamic.get("ttl")) == ([], None)

        await patch_configuration(Members(http), PatchDynamicConfiguration(**{**vars(step), "cluster": "theirs"}))
        await restart(Members(http), RestartMember(**{**vars(again), "member": "theirs-0"}))
        assert (theirs.restarts, theirs.dynamic["ttl"]) == (["theirs-0"], 20)

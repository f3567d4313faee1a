"""This version opens the ``PGHERD_HOME`` that each release has left."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from tests.pgherd.cli.local_homes import NAME, Machine, machine
from tests.support.host.releases import RELEASES, VERSION_0_4, unpack
from tests.support.host.scratch import scratch_folder
from tests.support.kube.api_client import Api

__all__ = ["machine"]


async def release_on(machine: Machine, commit: str) -> Machine:
    """Return the same home with the programs of a release, including its localkube."""
    folder = scratch_folder("release-")
    folder.chmod(0o755)  # under root, the pods run as another user
    return replace(machine, variables={"PYTHONPATH": str(await asyncio.to_thread(unpack, commit, folder))})


@pytest.mark.system
async def test_the_objects_of_the_last_release_stay(machine: Machine) -> None:
    earlier = await release_on(machine, VERSION_0_4)
    await earlier.must("up", "--empty")
    api = Api.of_kubeconfig(machine.home / "kubeconfig")
    stored = api.call("POST", f"{api.root()}/configmaps", {"metadata": {"name": "kept"}, "data": {"answer": "42"}})
    await earlier.must("down")

    await machine.must("up", "--empty")
    assert api.get(f"{api.root()}/configmaps/kept") == stored


@pytest.mark.long
@pytest.mark.cluster
@pytest.mark.parametrize("commit", RELEASES)
async def test_the_rows_of_each_release_stay(machine: Machine, commit: str) -> None:
    earlier = await release_on(machine, commit)
    await earlier.must("up")
    await earlier.must("psql", NAME, "-c", "create table kept as select 42 as answer")
    await earlier.must("down")

    await machine.must("up")
    assert await machine.sql("update kept set answer = answer + 1 returning answer") == "43\nUPDATE 1"
    assert len(await machine.members()) == 2

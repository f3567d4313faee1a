"""The exchange with a container that runs the script of ``pgherd migrate --serve``."""

from __future__ import annotations

import asyncio
import subprocess

import pytest

from pgherd.cli.migration import neighbour


@pytest.mark.parametrize("turns", range(8))
async def test_a_cancellation_is_not_lost_when_the_neighbour_exits(tmp_path, turns):
    """The kubelet stops a sidecar as soon as the main container has exited. Each turn of the loop is tried."""

    async def serve():
        async with neighbour.next_neighbour(tmp_path) as tool:
            tool.end(3, "ended")
            assert script.wait() == 3
            exited.set()
        await asyncio.sleep(5)

    exited = asyncio.Event()
    with neighbour.offered(tmp_path), subprocess.Popen(["sh", tmp_path / "run", "true"]) as script:  # noqa: ASYNC220
        serving = asyncio.create_task(serve())
        await exited.wait()
        for _ in range(turns):
            await asyncio.sleep(0)
        serving.cancel()
        with pytest.raises(asyncio.CancelledError):
            await serving

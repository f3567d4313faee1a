"""The exchange with a container that runs the script of ``pgherd migrate --serve``."""

from __future__ import annotations

import asyncio
import os
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from pgherd.cli.migration import neighbour
from pgherd.errors import PgherdError
from tests.support.host.polling import until

TUNNEL = SimpleNamespace(variables={"PGPORT": "1"})


@pytest.mark.parametrize("turns", range(8))
async def test_a_cancellation_is_not_lost_when_the_neighbour_exits(tmp_path, turns):
    """The kubelet stops a sidecar as soon as the main container has exited. Each turn of the loop is tried."""

    async def serve():
        async with neighbours.next() as tool:
            tool.end(3, "ended")
            assert script.wait() == 3
            exited.set()
        await asyncio.sleep(5)

    exited = asyncio.Event()
    with (
        neighbour.offered(tmp_path) as neighbours,
        subprocess.Popen(["sh", tmp_path / "run", "true"]) as script,  # noqa: ASYNC220
    ):
        serving = asyncio.create_task(serve())
        await exited.wait()
        for _ in range(turns):
            await asyncio.sleep(0)
        serving.cancel()
        with pytest.raises(asyncio.CancelledError):
            await serving


async def test_a_command_may_start_before_the_guard_has_seen_the_last_one_exit(tmp_path):
    """As in ``sh run first && sh run second`` beside a slow guard."""
    with neighbour.offered(tmp_path) as neighbours:
        first = await started(tmp_path)
        async with neighbours.next() as tool:
            tool.end(3, "first")
            assert await ended(first) == (3, "pgherd: first\n")
            second = await started(tmp_path)
            await until(lambda: open_pipes(second.pid, tmp_path))
        async with asyncio.timeout(60), neighbours.next() as tool:
            tool.end(4, "second")
        assert await ended(second) == (4, "pgherd: second\n")


async def test_commands_that_start_together_take_turns(tmp_path):
    with neighbour.offered(tmp_path) as neighbours:
        scripts = [await started(tmp_path) for _ in range(10)]
        for turn in range(10):
            async with asyncio.timeout(60), neighbours.next() as tool:
                tool.end(turn, f"turn {turn}")
        assert sorted([await ended(script) for script in scripts]) == [(n, f"pgherd: turn {n}\n") for n in range(10)]


async def test_a_killed_command_does_not_hold_up_the_next(tmp_path):
    with neighbour.offered(tmp_path) as neighbours:
        first = await started(tmp_path)
        async with neighbours.next() as tool:
            first.kill()
            await first.wait()
            tool.end(3, "never read")
        second = await started(tmp_path)
        async with asyncio.timeout(60), neighbours.next() as tool:
            tool.end(4, "second")
        assert await ended(second) == (4, "pgherd: second\n")


async def test_a_waiting_command_fails_when_the_guard_stops(tmp_path):
    with neighbour.offered(tmp_path):
        script = await started(tmp_path)
        await until(lambda: open_pipes(script.pid, tmp_path))
    assert await ended(script) == (1, "pgherd: the guard's container has stopped\n")


async def test_a_command_that_outlives_the_guard_says_so(tmp_path):
    with neighbour.offered(tmp_path) as neighbours:
        script = await started(tmp_path, "touch began; until [ -e gate ]; do sleep 0.02; done")

        async def serve():
            async with neighbours.next() as tool:
                await tool.run(TUNNEL)

        serving = asyncio.create_task(serve())
        await until((tmp_path / "began").exists)
        serving.cancel()
        await asyncio.wait([serving])
        await until(lambda: open_pipes(os.getpid(), tmp_path) == {"run.turns"})
    (tmp_path / "gate").touch()
    assert await ended(script) == (1, "pgherd: the guard's container has stopped\n")


async def test_a_stopped_container_lets_the_tool_clean_up(tmp_path):
    with neighbour.offered(tmp_path) as neighbours:
        script = await started(
            tmp_path, "trap 'echo unlocked >&2; exit' TERM; touch began; while sleep 0.02; do :; done"
        )
        async with neighbours.next() as tool:
            running = asyncio.create_task(tool.run(TUNNEL))
            await until((tmp_path / "began").exists)
            script.terminate()
            with pytest.raises(PgherdError, match="container has stopped"):
                await running
        assert await ended(script) == (143, "unlocked\n")


@pytest.mark.parametrize(("text", "has_input"), [("", False), ("SELECT", True)])
async def test_the_tool_gets_the_input_and_the_guard_knows_of_it(tmp_path, text, has_input):
    (tmp_path / "change.sql").write_text(text)
    with neighbour.offered(tmp_path) as neighbours, open(tmp_path / "change.sql" if text else os.devnull) as stdin:  # noqa: ASYNC230
        script = await started(tmp_path, "cat >&2; exit 7", stdin)
        async with neighbours.next() as tool:
            assert (tool.has_input(), await tool.run(TUNNEL)) == (has_input, 7)
            tool.end(7, "ended")
        assert await ended(script) == (7, f"{text}pgherd: ended\n")


async def started(folder, command="true", stdin=subprocess.DEVNULL):
    argv = ["sh", folder / "run", "sh", "-c", command]
    return await asyncio.create_subprocess_exec(*argv, cwd=folder, stdin=stdin, stderr=subprocess.PIPE)


async def ended(script):
    _, said = await asyncio.wait_for(script.communicate(), 60)
    return script.returncode, said.decode()


def open_pipes(pid, folder):
    files = (link.resolve() for link in Path(f"/proc/{pid}/fd").iterdir())
    return {file.name for file in files if file.parent == folder and file.is_fifo()}

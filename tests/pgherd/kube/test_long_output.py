"""The output of a command arrives whole, even if the command exits long before its caller has read it."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from pgherd.errors import JobError
from pgherd.kube.client import Kube, connect
from pgherd.kube.conversation import conversation
from pgherd.kube.exec_pipe import End, pipe
from pgherd.kube.execute import Command, Executed, attended, execute
from pgherd.kube.jobs import CONTAINER, submit
from pgherd.kube.resources import PODS
from pgjobs import Request
from tests.support.kube.local_machine import LocalMachine, all_of, local_machine
from tests.support.kube.slow_line import slow_line

pytestmark = pytest.mark.system

POD = PODS.at("default", "p")
PRINT = "seq 300000"
PRINTED = "".join(f"{number + 1}\n" for number in range(300_000)).encode()
HASTY_JOB = f"""#!/bin/sh
read -r _; echo '{{}}'; {PRINT}; echo '{{"result": "done"}}'
"""
"""Exits after its last answer."""


@pytest.fixture
async def machine() -> AsyncIterator[LocalMachine]:
    async with local_machine() as made:
        container = {"name": CONTAINER, "image": "test/python", "command": ["sh", "-c", "echo up; exec sleep 600"]}
        made.make_pod("p", "", spec={"containers": [container]})
        await made.running("p")
        await made.logged("p", "up", CONTAINER)
        job = made.root("p", CONTAINER) / "scripts/job.sh"
        job.parent.mkdir(exist_ok=True)
        job.write_text(HASTY_JOB)
        job.chmod(0o755)
        before = all_of(made, "p")
        yield made
        await made.until("no process is left behind", lambda: all_of(made, "p") <= before)


@pytest.fixture
async def kube(machine: LocalMachine, tmp_path: Path) -> AsyncIterator[Kube]:
    machine.cluster.write_kubeconfig(tmp_path / "kubeconfig")
    async with slow_line(tmp_path / "kubeconfig", tmp_path) as kubeconfig:
        client = await connect(kubeconfig)
        yield client
        await client.close()


async def test_a_command(kube: Kube) -> None:
    assert await execute(kube, POD, Command(["sh", "-c", f"cat; {PRINT}"])) == Executed(0, PRINTED, b"")
    assert await execute(kube, POD, Command(["sh", "-c", f"{PRINT} >&2; exit 3"])) == Executed(3, b"", PRINTED)


async def test_a_command_that_leaves_its_input_unread(kube: Kube) -> None:
    command = Command(PRINT.split(), stdin=PRINTED, keeps_input=True)
    assert await execute(kube, POD, command) == Executed(0, PRINTED, b"")


async def test_an_attended_command(kube: Kube) -> None:
    assert await execute(kube, POD, attended(Command(["cat"], stdin=PRINTED))) == Executed(0, PRINTED, b"")


async def test_a_pipe_between_pods(kube: Kube) -> None:
    piped = await pipe(kube, End(POD, CONTAINER, PRINT.split()), End(POD, CONTAINER, ["wc", "-c"]), last=b"COMMIT")
    assert int(piped.target.stdout) == len(PRINTED + b"COMMIT")


async def test_a_query(kube: Kube) -> None:
    assert await submit(kube, POD, Request(kind="log")) == "done"


async def test_a_stream_whose_program_exits_at_once(kube: Kube) -> None:
    async with conversation(kube, POD) as pod:
        await pod.ask(Request(kind="dump"))
        assert await pod.read(len(PRINTED)) == PRINTED
        assert await pod.answer() == "done"
        with pytest.raises(JobError, match=r"exited with status 0$"):
            await pod.answer()


async def test_a_caller_that_leaves_early_leaves_no_process(kube: Kube) -> None:
    async with conversation(kube, POD) as pod:
        await pod.ask(Request(kind="dump"))

"""A dump arrives whole over a slow line."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

import pytest

from tests.support.kube.slow_line import slow_line
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform, platform
from tests.system.e2e.commands import done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("faults")]

NAME = "acid-far"
ROWS = "".join(f"{number:0100}\n" for number in range(120_000))


async def dump(machine: LocalkubePlatform, folder: Path) -> tuple[int | None, int]:
    """Return the exit status, and how often the output has all rows."""
    async with slow_line(machine.kubeconfig, folder) as kubeconfig:
        command = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "pgherd.cli", "--kubeconfig", kubeconfig, "-n", machine.api.namespace),
            *("dump", NAME, "-d", "shop"),
            stdout=asyncio.subprocess.PIPE,
        )
        output, _ = await command.communicate()
    return command.returncode, output.decode().count(ROWS)


def test_a_dump_arrives_whole(tmp_path: Path) -> None:
    file = tmp_path / "shop.sql"
    file.write_text(f"CREATE TABLE items (code text);\nCOPY items FROM stdin;\n{ROWS}\\.\n")
    load = ("load", NAME, "-d", "shop", "-f", str(file))
    with platform({}) as machine:
        machine.operator.start()
        cluster = Cluster(machine.api, NAME).create(numberOfInstances=1, users={"shop": []}, databases={"shop": "shop"})
        cluster.wait_settled(members=1)
        done(machine, *load)
        assert "already exists" in pgherd(machine, *load).stderr
        assert asyncio.run(dump(machine, tmp_path)) == (0, 1)

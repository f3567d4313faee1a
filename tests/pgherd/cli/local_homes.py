"""A home for ``pgherd up``, and the commands that a user runs in it."""

from __future__ import annotations

import json
import os
import shutil
import signal
import sys
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from localkube.supervisor import status as services
from tests.pgherd.cli.servers import Ended, run
from tests.support.host.addresses import free_network
from tests.support.host.scratch import scratch_folder
from tests.support.servers.postgresql_server import binaries

NAME = "acid-minimal-cluster"


@dataclass(frozen=True)
class Machine:
    """A separate home with its own addresses."""

    home: Path
    range: str
    program: tuple[str, ...] = (sys.executable, "-m", "pgherd.cli")
    variables: Mapping[str, str] = field(default_factory=dict)

    @property
    def environment(self) -> dict[str, str]:
        cleared = {key: value for key, value in os.environ.items() if key != "KUBECONFIG"}
        cache = str(binaries(18).parents[1])
        own = {"PGHERD_HOME": str(self.home), "PGHERD_CACHE": cache, "PGHERD_ADDRESS_RANGE": self.range}
        return {**cleared, **own, **self.variables}

    async def pgherd(self, *words: str, stdin: str = "") -> Ended:
        return await run(*self.program, *words, environment=self.environment, stdin=stdin)

    async def must(self, *words: str, stdin: str = "") -> str:
        done = await self.pgherd(*words, stdin=stdin)
        assert done.code == 0, f"pgherd {' '.join(words)}: {done.code}\n{done.out}\n{done.err}\n{self.logs()}"
        return done.out

    def logs(self) -> str:
        """Return the end of every log, including those of pods."""
        files = [*self.home.glob("run/*.log"), *self.home.glob("localkube/pods/*/.logs/*.log")]
        return "\n".join(f"== {log}\n{log.read_text(errors='replace')[-6000:]}" for log in files)

    def pids(self) -> set[int]:
        """Return every process whose command line or environment names this home."""
        found = set()
        for entry in Path("/proc").glob("[0-9]*"):
            try:
                said = (entry / "cmdline").read_bytes()
            except OSError:
                continue
            if str(self.home).encode() in said:
                found.add(int(entry.name))
        return found

    def service_pids(self) -> dict[str, int]:
        return {service.name: service.pid for service in services(self.home)}

    async def members(self) -> dict[str, dict[str, object]]:
        status = json.loads(await self.must("status", NAME, "-o", "json"))
        return {member["name"]: member for member in status["members"]}

    async def sql(self, statement: str) -> str:
        return (await self.must("psql", NAME, "-c", statement, "--", "-At")).strip()


@pytest.fixture
async def machine() -> AsyncIterator[Machine]:
    # Not under pytest's folder: pytest closes it to other users, and under root the pods run as another user.
    home = scratch_folder("up-")
    home.chmod(0o755)
    machine = Machine(home, free_network())
    try:
        yield machine
    finally:
        await machine.pgherd("local", "reset", "--yes")
        for pid in machine.pids():
            os.kill(pid, signal.SIGKILL)
        shutil.rmtree(home)

"""Programs that write with libpq, JDBC and node-pg, using the connection strings of a Secret."""

from __future__ import annotations

import contextlib
import itertools
import shutil
import subprocess
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from tests.support.clients.example_clients import EXAMPLES
from tests.support.host.fetched import fetched, from_npm
from tests.support.host.tools import require
from tests.support.kube.api_client import eventually

PROGRAMS = Path(__file__).parent / "drivers"
NODE_PG = "pg@8.23.1"
TABLE = "CREATE TABLE IF NOT EXISTS driven (id uuid PRIMARY KEY DEFAULT gen_random_uuid())"
POOLED_SESSIONS = 6
"""Sessions of each driver through the pooler. A Service spreads them over its pods at random."""


def jdbc() -> Path:
    """Return a folder with the driver that the Java example uses. Skips without Maven."""
    require("mvn")

    def install(folder: Path) -> None:
        shutil.copy(EXAMPLES / "java/pom.xml", folder)
        subprocess.run(["mvn", "-B", "-q", "dependency:copy-dependencies"], cwd=folder, check=True)

    return fetched("pgjdbc", install) / "target/dependency"


def commands(keys: Mapping[str, str]) -> dict[str, tuple[list[str], int]]:
    """Return the command and number of sessions for each driver and way. ``keys`` are those of the Secret."""
    python = [sys.executable, str(PROGRAMS / "writer.py")]
    java = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{jdbc()}/*", str(PROGRAMS / "Writer.java")]
    node = ["env", f"NODE_PATH={from_npm(NODE_PG)}/node_modules", "node", str(PROGRAMS / "writer.js")]
    found = {}
    for way, prefix, sessions in (("direct", "", 2), ("pooled", "pooler-", POOLED_SESSIONS)):
        libpq = keys[f"{prefix}libpq-uri"]
        found[f"libpq, {way}"] = ([*python, libpq, str(sessions), "0"], sessions)
        found[f"libpq, {way}, a connection per row"] = ([*python, libpq, "2", "1"], 2)
        found[f"JDBC, {way}"] = ([*java, keys[f"{prefix}jdbc-timeout-uri"], str(sessions)], sessions)
        found[f"node-pg, {way}"] = ([*node, keys[f"{prefix}uri"], str(sessions)], sessions)
    return found


@dataclass
class Client:
    """The output of one program. ``rows`` has the ID and the monotonic time of each acknowledged row, by session."""

    sessions: int
    rows: dict[str, list[tuple[str, float]]] = field(default_factory=lambda: defaultdict(list))
    errors: list[str] = field(default_factory=list)

    def read(self, process: subprocess.Popen[str]) -> None:
        assert process.stdout is not None
        for line in process.stdout:
            match line.split():
                case [session, row]:
                    self.rows[session].append((row, time.monotonic()))
                case _:
                    self.errors.append(line.strip())

    def pauses(self, since: float = 0.0) -> list[float]:
        """Return each session's longest time between two rows, in ascending order."""
        return sorted(
            max(end - start for (_, start), (_, end) in itertools.pairwise(rows) if end > since)
            for rows in self.rows.values()
        )

    def resumed(self, since: float) -> float | None:
        """Return when the last session wrote its first row after that time, or None if one has not written yet."""
        firsts = [next((at for _, at in rows if at > since), None) for rows in list(self.rows.values())]
        written = [at for at in firsts if at is not None]
        return max(written) if len(written) == self.sessions else None


@dataclass
class Clients:
    """Running programs, by description."""

    each: dict[str, Client] = field(default_factory=dict)

    def wait_for_rows(self, since: float) -> dict[str, float]:
        """Wait until every session has written. Return the seconds from ``since`` for each program's slowest one."""
        delays = {}
        for name, client in self.each.items():
            try:
                delays[name] = eventually(lambda one=client: one.resumed(since) or 0.0, f"{name} writes") - since
            except AssertionError as failure:
                failure.add_note(f"its last errors: {client.errors[-5:]}")
                raise
        return delays

    def acknowledged(self) -> set[str]:
        return {row for client in self.each.values() for rows in list(client.rows.values()) for row, _ in rows}


@contextlib.contextmanager
def writing(programs: Mapping[str, tuple[list[str], int]], neighbour: int) -> Iterator[Clients]:
    """Run these :func:`commands` until the end of the block, in the network of the process ``neighbour``."""
    clients = Clients()
    with contextlib.ExitStack() as stack:
        for name, (command, sessions) in programs.items():
            inside = ["nsenter", f"--target={neighbour}", "--net", "--", *command]
            process = subprocess.Popen(inside, stdout=subprocess.PIPE, text=True)
            client = clients.each[name] = Client(sessions)
            reader = threading.Thread(target=client.read, args=(process,), daemon=True)
            reader.start()
            stack.enter_context(process)
            stack.callback(reader.join)
            stack.callback(process.kill)
        clients.wait_for_rows(time.monotonic())
        yield clients

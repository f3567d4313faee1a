"""The team that uses pgherd: its clusters, its command line, and the transcript of everything that it does."""

from __future__ import annotations

import contextlib
import itertools
import json
import re
import shlex
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import psycopg

from pgherd.facts.reports.upgrades import PreviousData, read_previous_data
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import broken_invariants, eventually
from tests.system.random_user.application import ROLE, Application, Route
from tests.system.random_user.auditor import Auditor
from tests.system.random_user.command_line import CommandLine
from tests.system.random_user.ledger import Snapshot
from tests.system.random_user.versions import CHECKOUT

LOSS = re.compile("were replaced by others|without the last")
"""Invariants that an announced replacement of the data breaks. The ledger judges those cases."""


@dataclass
class Transcript:
    """Commands with their start times and, indented, their output."""

    lines: list[str] = field(default_factory=list)
    begin: float = field(default_factory=time.monotonic)

    def add(self, text: str) -> None:
        self.lines.append(f"{datetime.now(UTC):%H:%M:%S} {time.monotonic() - self.begin:5.0f} s  {text}")

    def add_output(self, text: str) -> None:
        self.lines += [f"\t{line}" for line in text.splitlines()]

    def text(self, *, output: bool) -> str:
        return "\n".join(line for line in self.lines if output or not line.startswith("\t"))


@dataclass
class Team:
    """``previous`` is the content of the data that ``--back`` returns to. ``history`` has one snapshot per step."""

    machine: LocalkubePlatform
    application: Application
    transcript: Transcript
    source: Path = CHECKOUT
    standby: Cluster | None = None
    previous: Snapshot | None = None
    history: list[Snapshot] = field(default_factory=list)
    output: str = ""
    """Everything that the commands of the current step have printed."""
    interruptions: list[str] = field(default_factory=list)
    """Each fault that has met a running operation, as ``OPERATION/STAGE/FAULT``."""
    may_diverge: bool = False
    """True from a failover that may leave commits behind until the end of its step."""
    numbers: Iterator[int] = field(default_factory=lambda: itertools.count(1))
    audited_archive: Path | None = None
    _command_line: CommandLine | None = field(default=None, init=False)

    # --- state --------------------------------------------------------------------------------------------------

    @property
    def cluster(self) -> Cluster:
        return self.application.route.cluster

    @property
    def name(self) -> str:
        return self.cluster.name

    @property
    def route(self) -> Route:
        """The route that bypasses the pooler."""
        return self.application.route.to(self.cluster)

    @property
    def spec(self) -> dict[str, Any]:
        return self.cluster.resource["spec"]

    @property
    def members(self) -> int:
        return self.spec["numberOfInstances"]

    @property
    def version(self) -> int:
        """The major version in the manifest."""
        return int(self.spec["postgresql"]["version"])

    @property
    def is_hibernated(self) -> bool:
        return bool(self.spec.get("hibernated"))

    @property
    def auditor(self) -> Auditor:
        standby = self.standby.name if self.standby else ""
        return Auditor(self.machine.api, self.name, self.secret_of, self.data_of, standby, self.audited_archive)

    def secret_of(self, role: str) -> str:
        return replace(self.route, role=role).secret

    def data_of(self, pod: str) -> Path:
        return self.machine.volume(pod) / "pgroot/data"

    def address_of(self, pod: str) -> str:
        return self.machine.api.get(f"{self.machine.core}/pods/{pod}")["status"]["podIP"]

    def superuser_on(self, pod: str, database: str = "postgres") -> psycopg.Connection[Any]:
        login = replace(self.route, role="postgres").login()
        return psycopg.connect(host=self.address_of(pod), dbname=database, autocommit=True, **login)

    def previous_data(self) -> PreviousData | None:
        """Return the data that a member keeps for ``--back``."""
        annotations = (pod["metadata"].get("annotations", {}) for pod in self.cluster.pods().values())
        return next(filter(None, map(read_previous_data, annotations)), None)

    def is_rollback_lossless(self) -> bool:
        """True if the previous version replicates in the primary's pod."""
        primary = self.cluster.pods().get(self.cluster.primary())
        previous = primary and read_previous_data(primary["metadata"].get("annotations", {}))
        return bool(previous and previous.follow)

    def ask(self, query: str, role: str = ROLE) -> Any:
        """Return the first value of the result, once the database is reachable."""
        route = replace(self.route, role=role)
        return eventually(lambda: [route.ask(query)], f"the database answers {query}")[0]

    def rows(self) -> set[int]:
        return eventually(self.route.rows, "the application's table has rows")

    def new_cluster(self, purpose: str) -> Cluster:
        """Choose an unused name."""
        return Cluster(self.machine.api, f"acid-{purpose}{next(self.numbers)}")

    def reroute(self, **changes: Any) -> None:
        self.application.route = replace(self.application.route, **changes)

    # --- commands -----------------------------------------------------------------------------------------------

    def run(self, *words: object) -> subprocess.CompletedProcess[str]:
        """Run ``pgherd`` without recording it."""
        environment = {"KUBECONFIG": str(self.machine.kubeconfig), "PYTHONPATH": str(self.source), "COLUMNS": "400"}
        if self._command_line is None or self._command_line.environment != environment:
            self.close()
            self._command_line = CommandLine(environment)
        return self._command_line.run([str(word) for word in words])

    def close(self) -> None:
        if self._command_line is not None:
            self._command_line.close()

    def pgherd(self, *words: object, status: int = 0) -> str:
        """Run ``pgherd``, require the exit status, and return the output."""
        command = shlex.join(["pgherd", *map(str, words)])
        self.transcript.add(command)
        try:
            result = self.run(*words)
        except subprocess.TimeoutExpired as timeout:
            self.transcript.add_output(timeout.stdout)
            raise AssertionError(f"{command} still runs after {timeout.timeout} s") from None
        self.transcript.add_output(result.stdout)
        self.output += result.stdout
        last_line = result.stdout.strip().rpartition("\n")[2]
        assert result.returncode == status, f"{command} exited with {result.returncode}: {last_line}"
        return result.stdout

    def operate(self, command: str, *arguments: object) -> str:
        """Preview an operation and run it. The forecast must announce the success."""
        forecast = self.pgherd(command, self.name, *arguments, "--dry-run")
        assert "outcome: not known" not in forecast, f"pgherd {command} has no forecast"
        return self.pgherd(command, self.name, *arguments, "--yes")

    def set(self, *fields: str) -> str:
        return self.pgherd("set", self.name, *fields, "--yes")

    def patch(self, **spec: Any) -> None:
        """Change the manifest as a GitOps tool does, without pgherd's checks."""
        self.transcript.add(f"kubectl patch postgresql {self.name} --type merge -p '{json.dumps({'spec': spec})}'")
        self.cluster.change(**spec)

    def configure(self, **options: Any) -> None:
        patch = json.dumps({"configuration": options})
        self.transcript.add(f"kubectl patch operatorconfiguration operator --type merge -p '{patch}'")
        self.machine.settings(**options)

    def create(self, cluster: Cluster, spec: dict[str, Any]) -> None:
        self.transcript.add(f"kubectl create: postgresql {cluster.name} with the spec {json.dumps(spec)}")
        cluster.create(**spec)

    def restorable(self) -> list[tuple[float, float]]:
        """Return the time ranges that ``pgherd backups`` reports; none if the command fails."""
        result = self.run("backups", self.name, "-o", "json")
        windows = json.loads(result.stdout)["restorable"] if result.returncode == 0 else []
        return [tuple(datetime.fromisoformat(one[edge]).timestamp() for edge in ("start", "end")) for one in windows]

    # --- announced loss -----------------------------------------------------------------------------------------

    @contextlib.contextmanager
    def replacing_data(self, snapshot: Snapshot | None) -> Iterator[None]:
        """Expect the block to set the current data aside, and to continue with ``snapshot`` if one is given."""
        ledger, begin = self.application.ledger, time.time()
        yield
        end = time.time()
        self.application.wait_for_write()
        self.previous = ledger.snapshot(begin, end)
        if snapshot is not None:
            ledger.replace(snapshot, self.previous, ledger.expected(), self.rows())
        broken = [text for text in broken_invariants() if not LOSS.search(text)]
        assert not broken, "; ".join(broken)


def timestamp(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat()

"""What was foretold of a cluster, compared with the steps that its operator then takes and with what clients notice.

The words of both are the same: ``pgherd plan`` and ``--dry-run`` print a step as the operator logs it.
"""

from __future__ import annotations

import contextlib
import json
import logging
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import yaml

from attached import READ, WRITE, Attached
from clusters import Cluster, manifest
from pgherd.client.manifests.apply import without_emptied
from pgherd.plan.steps import Impact
from platforms import Platform, eventually

logger = logging.getLogger(__name__)
PAUSES_WRITES = tuple(str(impact) for impact in Impact if impact.pauses_writes)
"""Impacts, of which each may cost a writer its session once."""
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ")
"""An outcome names the time at which it will have come."""
OF_OPERATION = "(PostgresOperation "
"""Before the name of the operation that a step is for."""
UNNOTICED = (Impact.NONE, Impact.RELOAD)


@dataclass(frozen=True)
class ForetoldStep:
    """``begins``: when the maintenance window opens that it waits for."""

    step: str
    impact: str = Impact.NONE
    begins: str | None = None

    @classmethod
    def read(cls, entry: Mapping[str, Any]) -> ForetoldStep:
        """From the JSON of ``pgherd plan``."""
        return cls(entry["step"], entry["impact"], entry.get("begins"))


@dataclass
class Comparison:
    """One cluster with its clients, and how each change went otherwise than foretold."""

    platform: Platform
    cluster: Cluster
    writer: Attached
    reader: Attached
    resource: dict[str, Any]
    differences: dict[str, Any] = field(default_factory=dict)

    def make(self, title: str, change: Mapping[str, Any]) -> None:
        """Foretell a change of the manifest, make it, and compare."""
        self.follow(title, self.foretell(change), lambda: apply(self.cluster, self.resource))

    def foretell(self, change: Mapping[str, Any]) -> list[ForetoldStep]:
        """What ``pgherd plan -f -`` says, as a pipeline calls it. Exit code 2 says that something would happen."""
        self.resource["spec"] = merged(self.resource["spec"], change)
        done = self.command("plan", "-f", "-", "-o", "json", text=yaml.safe_dump(self.resource))
        assert done.returncode == 2, done.stderr
        ahead = json.loads(done.stdout)
        assert ahead["notSeen"] == []
        return [ForetoldStep.read(entry) for entry in ahead["steps"]]

    def operate(self, action: str, *arguments: str) -> None:
        """``pgherd switchover`` or one of its sisters: first as a dry run, then in earnest."""
        title = f"pgherd {' '.join((action, *arguments))}"
        dry = self.command(action, self.cluster.name, *arguments, "--dry-run")
        assert dry.returncode == 0, dry.stderr
        *lines, outcome = dry.stdout.splitlines()
        ahead = [ForetoldStep(*re.fullmatch(r"(.*?)(?:   \[(.*)\])?", line).groups(Impact.NONE)) for line in lines]  # type: ignore[union-attr]
        ended: list[str] = []

        def act() -> None:
            done = self.command(action, self.cluster.name, *arguments, "--yes")
            ended.append(done.stdout + done.stderr)

        self.follow(title, ahead, act)
        if TIME.sub("", outcome.removeprefix("outcome: ")) not in TIME.sub("", ended[0]):
            self.differences[f"{title}: the outcome"] = {"foretold": outcome, "ended": ended[0]}

    def follow(self, title: str, ahead: Sequence[ForetoldStep], act: Callable[[], object]) -> None:
        """Compare what follows from ``act`` with what was foretold."""
        expected = [item.step for item in ahead]
        before, cuts = len(self.taken()), (self.writer.cuts, self.reader.cuts)
        act()
        try:
            # Patroni tells of a pending restart a while after the change; meanwhile all is well.
            eventually(lambda: len(self.taken()) >= before + len(expected), title)
        except AssertionError:
            self.differences[f"{title}: less was done"] = True
        members = self.resource["spec"]["numberOfInstances"]
        if members:
            self.cluster.wait_settled(members=members)
        steps = self.taken()[before:]
        logger.info("%s: %s", title, "as foretold" if steps == expected else f"foretold {expected}, done {steps}")
        if steps != expected:
            self.differences[title] = {"foretold": expected, "done": steps}
        impacts = Counter(item.impact for item in ahead if item.impact not in UNNOTICED)
        allowed = sum(impacts[impact] for impact in PAUSES_WRITES)
        if self.writer.cuts - cuts[0] > allowed:
            self.differences[f"{title}: a writer noticed"] = (self.writer.reasons[-6:], dict(impacts))
        if self.reader.cuts - cuts[1] > impacts.total():
            self.differences[f"{title}: a reader noticed"] = (self.reader.cuts - cuts[1], dict(impacts))

    def taken(self) -> list[str]:
        """The steps of the cluster, from the operator's log.

        One that was refused and asked for again counts once, and so does one that an operation repeats until its effect
        shows, which has no second effect. What an operation writes down of itself does not count.
        """
        text = self.platform.operator.log.read_text()
        lines = [json.loads(line) for line in text.splitlines() if line.startswith("{")]
        about = f"{self.platform.api.namespace}/{self.cluster.name}: "
        refused, former = False, ""
        steps: list[str] = []
        for line in lines:
            message = line["message"]
            if not message.startswith(about):
                continue
            if line["logger"] == "pgherd.controllers.schedule":
                refused = True
            elif line["logger"] == "pgherd.controllers.postgresql" and line["level"] == "info":
                step = without_reason(message.removeprefix(about))
                again = (refused and steps and steps[-1] == step) or (OF_OPERATION in message and message == former)
                if not again and not step.startswith("set the phase to "):
                    steps.append(step)
                    former = message
                refused = False
        return steps

    def command(self, *arguments: str, text: str = "") -> subprocess.CompletedProcess[str]:
        """``pgherd`` as people and pipelines call it."""
        where = ["--kubeconfig", str(self.platform.kubeconfig), "-n", self.platform.api.namespace]
        return subprocess.run(
            [sys.executable, "-m", "pgherd.cli", *where, *arguments],
            input=text,
            capture_output=True,
            text=True,
            check=False,
        )


@contextlib.contextmanager
def compared(platform: Platform, cluster: Cluster, **spec: Any) -> Iterator[Comparison]:
    """A new cluster with a writer and a reader. At the end both must have worked, and nothing must have differed."""
    resource = manifest(cluster.name, **spec)
    members = resource["spec"]["numberOfInstances"]
    apply(cluster, resource)
    cluster.wait_settled(members=members)
    with Attached(cluster, WRITE) as writer, Attached(cluster, READ, "-repl" if members > 1 else "") as reader:
        yield (comparison := Comparison(platform, cluster, writer, reader, resource))
        assert min(writer.used, reader.used) > 0
    assert comparison.differences == {}, json.dumps(comparison.differences, indent=1)


def apply(cluster: Cluster, resource: Mapping[str, Any]) -> None:
    """As ``pgherd apply`` does it: only so do fields go that the manifest has no more."""
    query = "?fieldManager=pgherd-cli&force=true"
    former = cluster.api.find(cluster.path) or {}
    cluster.api.call("PATCH", cluster.path + query, without_emptied(resource, former), "application/apply-patch+yaml")


def without_reason(text: str) -> str:
    """A reason may hold brackets itself."""
    depth = 0
    for position in range(len(text) - 1, -1, -1):
        depth += (text[position] == ")") - (text[position] == "(")
        if depth == 0:
            return text[:position].rstrip()
    return text


def merged(target: Any, patch: Any) -> Any:
    """JSON merge patch (RFC 7396)."""
    if not isinstance(patch, Mapping):
        return patch
    result = dict(target) if isinstance(target, Mapping) else {}
    for key, value in patch.items():
        result[key] = merged(result.get(key), value)
    return {key: value for key, value in result.items() if value is not None}

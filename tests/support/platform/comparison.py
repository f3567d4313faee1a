"""Compares a forecast with the steps that the operator then takes and with the impact on clients.

``pgherd plan`` and ``--dry-run`` print a step exactly as the operator logs it.
"""

from __future__ import annotations

import contextlib
import json
import logging
import os
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import yaml

from pgherd.client.manifests.apply import without_emptied
from pgherd.plan.steps import Impact
from tests.support.clients.attached import READ, WRITE, Attached
from tests.support.host.authorities import WITHOUT_BUNDLE
from tests.support.platform.clusters import Cluster, manifest
from tests.support.platform.platforms import Platform, eventually

logger = logging.getLogger(__name__)
PAUSES_WRITES = tuple(str(impact) for impact in Impact if impact.pauses_writes or impact.ends_writes)
"""Impacts that may each end a writer's session once."""
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ")
"""Matches the expected time in an outcome."""
OF_OPERATION = "(PostgresOperation "
"""Precedes the name of the operation that a step belongs to."""
ROUTINE = re.compile(
    r"set the phase to |record the (?:resize|previous data) |remove the finalizer on PostgresOperation/"
    r"|\w+ Secret/\S+-last-working$"
    r"|reload PgBouncer in \S+ \((?: ?(?:writable|drain_seconds)=\w+)+\)$"
)
"""Matches the steps that a forecast omits."""
SWITCHOVER = re.compile(r"switch over from (\S+) to (\S+)")
UNNOTICED = (Impact.NONE, Impact.RELOAD)


@dataclass(frozen=True)
class ForecastStep:
    """A forecast step. ``begins`` is the start of the maintenance window that it waits for."""

    step: str
    impact: str = Impact.NONE
    begins: str | None = None

    @classmethod
    def read(cls, entry: Mapping[str, Any]) -> ForecastStep:
        """Parse a step from the JSON of ``pgherd plan``."""
        return cls(entry["step"], entry["impact"], entry.get("begins"))


@dataclass
class Comparison:
    """One cluster with its clients, and the differences between each change and its forecast."""

    platform: Platform
    cluster: Cluster
    writer: Attached
    reader: Attached
    resource: dict[str, Any]
    differences: dict[str, Any] = field(default_factory=dict)

    def make(self, title: str, change: Mapping[str, Any]) -> None:
        """Forecast a change of the manifest, apply it, and compare."""
        self.follow(title, self.forecast(change), lambda: apply(self.cluster, self.resource))

    def forecast(self, change: Mapping[str, Any]) -> list[ForecastStep]:
        """Run ``pgherd plan -f -`` as a pipeline would. Exit code 2 means that there are changes."""
        self.resource["spec"] = merged(self.resource["spec"], change)
        done = self.command("plan", "-f", "-", "-o", "json", text=yaml.safe_dump(self.resource))
        assert done.returncode == 2, done.stderr
        ahead = json.loads(done.stdout)
        assert ahead["notSeen"] == []
        return [ForecastStep.read(entry) for entry in ahead["steps"]]

    def operate(self, action: str, *arguments: str) -> None:
        """Run an operation such as ``pgherd switchover``, first with ``--dry-run`` and then for real."""
        title = f"pgherd {' '.join((action, *arguments))}"
        dry = self.command(action, self.cluster.name, *arguments, "--dry-run")
        assert dry.returncode == 0, dry.stderr
        *lines, outcome = dry.stdout.splitlines()
        ahead = [ForecastStep(*re.fullmatch(r"(.*?)(?:   \[(.*)\])?", line).groups(Impact.NONE)) for line in lines]  # type: ignore[union-attr]
        ended: list[str] = []

        def act() -> None:
            done = self.command(action, self.cluster.name, *arguments, "--yes")
            ended.append(done.stdout + done.stderr)

        self.follow(title, ahead, act)
        if TIME.sub("", outcome.removeprefix("outcome: ")) not in TIME.sub("", ended[0]):
            self.differences[f"{title}: the outcome"] = {"forecast": outcome, "ended": ended[0]}

    def follow(self, title: str, ahead: Sequence[ForecastStep], act: Callable[[], object]) -> None:
        """Compare the effects of ``act`` with the forecast."""
        expected = [item.step for item in ahead]
        before, cuts = len(self.taken()), (self.writer.cuts, self.reader.cuts)
        act()
        try:
            # Patroni reports a pending restart with a delay. Until then the cluster appears settled.
            eventually(lambda: len(self.taken()) >= before + len(expected), title)
        except AssertionError:
            self.differences[f"{title}: less was done"] = True
        members = self.resource["spec"]["numberOfInstances"]
        if members:
            self.cluster.wait_settled(members=members)
        steps = self.taken()[before:]
        expected = with_candidate_of(steps, expected)
        logger.info("%s: %s", title, "as forecast" if steps == expected else f"forecast {expected}, done {steps}")
        if steps != expected:
            self.differences[title] = {"forecast": expected, "done": steps}
        impacts = Counter(item.impact for item in ahead if item.impact not in UNNOTICED)
        allowed = sum(impacts[impact] for impact in PAUSES_WRITES)
        if self.writer.cuts - cuts[0] > allowed:
            self.differences[f"{title}: a writer noticed"] = (self.writer.reasons[-6:], dict(impacts))
        if self.reader.cuts - cuts[1] > impacts.total():
            self.differences[f"{title}: a reader noticed"] = (self.reader.cuts - cuts[1], dict(impacts))

    def taken(self) -> list[str]:
        """Return the cluster's steps from the operator's log.

        A retried step counts once. So does a step that an operation repeats until its effect shows. An operation's own
        status updates do not count.
        """
        text = self.platform.operator.log.read_text()
        lines = [json.loads(line) for line in text.splitlines() if line.startswith("{")]
        about = f"{self.platform.api.namespace}/{self.cluster.name}: "
        refused, previous = False, ""
        steps: list[str] = []
        for line in lines:
            message = line["message"]
            if not message.startswith(about):
                continue
            if line["logger"] == "pgherd.controllers.schedule":
                refused = True
            elif line["logger"] == "pgherd.controllers.postgresql" and line["level"] == "info":
                step = without_reason(message.removeprefix(about))
                again = (refused and steps and steps[-1] == step) or (OF_OPERATION in message and message == previous)
                if not again and not ROUTINE.match(step):
                    steps.append(step)
                    previous = message
                refused = False
        return steps

    def command(self, *arguments: str, text: str = "") -> subprocess.CompletedProcess[str]:
        """Run ``pgherd`` as a separate process."""
        where = ["--kubeconfig", str(self.platform.kubeconfig), "-n", self.platform.api.namespace]
        return subprocess.run(
            [sys.executable, "-m", "pgherd.cli", *where, *arguments],
            env=os.environ | WITHOUT_BUNDLE,
            input=text,
            capture_output=True,
            text=True,
            check=False,
        )


@contextlib.contextmanager
def compared(platform: Platform, cluster: Cluster, **spec: Any) -> Iterator[Comparison]:
    """Yield a new cluster with a writer and a reader. At the end, both must have worked and all forecasts matched."""
    resource = manifest(cluster.name, **spec)
    members = resource["spec"]["numberOfInstances"]
    apply(cluster, resource)
    cluster.wait_settled(members=members)
    with Attached(cluster, WRITE) as writer, Attached(cluster, READ, "-repl" if members > 1 else "") as reader:
        yield (comparison := Comparison(platform, cluster, writer, reader, resource))
        assert min(writer.used, reader.used) > 0
    assert comparison.differences == {}, json.dumps(comparison.differences, indent=1)


def apply(cluster: Cluster, resource: Mapping[str, Any]) -> None:
    """Apply like ``pgherd apply``, which also removes fields that the manifest no longer has."""
    query = "?fieldManager=pgherd-cli&force=true"
    previous = cluster.api.find(cluster.path) or {}
    cluster.api.call("PATCH", cluster.path + query, without_emptied(resource, previous), "application/apply-patch+yaml")


def with_candidate_of(steps: Sequence[str], expected: list[str]) -> list[str]:
    """Exchange two replicas in the forecast from its switchover on, if the other one had less lag at that moment."""
    for position, (step, forecast) in enumerate(zip(steps, expected, strict=False)):
        done, ahead = SWITCHOVER.fullmatch(step), SWITCHOVER.fullmatch(forecast)
        if done and ahead and done[1] == ahead[1]:
            return expected[:position] + [_exchanged(one, done[2], ahead[2]) for one in expected[position:]]
    return expected


def _exchanged(text: str, one: str, other: str) -> str:
    return one.join(part.replace(one, other) for part in text.split(other))


def without_reason(text: str) -> str:
    """Strip the reason, which may itself contain brackets."""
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

"""Applies a mistake to a running cluster, takes it back, and judges both by what a user can see.

The judge reads the forecast and the status as claims. Its facts come from a client, PostgreSQL and the API server.
"""

from __future__ import annotations

import contextlib
import json
import logging
import re
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import pytest
from typer.testing import CliRunner

from pgherd.cli.application import app
from tests.support.platform.clusters import Cluster, manifest
from tests.support.platform.comparison import apply
from tests.support.platform.platforms import ApiRefusal, Platform, eventually
from tests.system.e2e.sweep.client import WRITES_PER_LOGIN, Client, Commit
from tests.system.e2e.sweep.mistake import Answer, Mistake

logger = logging.getLogger(__name__)
Spec = Mapping[str, Any]

TOLERANCE = 5.0
"""Seconds that a busy machine may add to a pause. A failover takes longer, because the leader lock lasts 20 s."""
QUIET_WRITES = WRITES_PER_LOGIN + 2
"""Writes for which a result must last. They span a login and a cycle of Patroni."""
POLL_PAUSE = 0.7
"""Extra seconds between two checks. Each makes about ten requests, and the client sees the pauses by itself."""
INTERRUPTING = ("switchover", "restart of the primary", "connections through the pooler end")
OUTAGE = re.compile(r"the database is away|stops all writes")
_EDITED = re.compile(r"the last change edited .*")
_SERVER = """
SELECT name, setting FROM pg_settings
WHERE (vartype <> 'string' OR name LIKE '%libraries')
  AND name <> 'pg_stat_kcache.linux_hz'  -- measured at each start
UNION ALL
SELECT 'rule ' || rule_number, (type, database, user_name, address, auth_method, error)::text FROM pg_hba_file_rules
"""


@dataclass
class Judge:
    """Without ``timed``, pauses are only counted, so that the machine's speed cannot change the verdict."""

    place: Platform
    cluster: Cluster
    client: Client
    timed: bool = True

    def judge(self, mistake: Mistake) -> None:
        """Fail unless the invariant holds. The earlier manifest is back in either case."""
        earlier = self.cluster.resource["spec"]
        if earlier["numberOfInstances"] > 1 and mistake.with_replica:
            mistake = replace(mistake, answer=mistake.with_replica)
        mistaken = mistake.applied_to(earlier)
        state, complaints = self._state(), self._complaints()
        try:
            if mistake.answer is Answer.REJECTED:
                self._is_rejected(mistake, mistaken)
                return
            if mistake.answer is Answer.OUTAGE:
                self._is_forecast_as_outage(mistaken)
            else:
                with self._edit(mistaken):
                    self._wait_for_lasting(lambda: self._has_answered(mistake), f"the answer is {mistake.answer.name}")
                    logger.info("%s", "\n".join(self._messages_about(mistake)))
            with self._edit(earlier, may_pause=mistake.answer is Answer.OUTAGE):
                self._wait_until_healed(state, complaints)
        finally:
            write_spec(self.cluster, earlier)

    def _is_rejected(self, mistake: Mistake, spec: Spec) -> None:
        with pytest.raises(ApiRefusal) as refusal:
            write_spec(self.cluster, spec)
        assert [path for path in mistake.wrong if not mentions(str(refusal.value), path)] == [], refusal.value

    def _is_forecast_as_outage(self, spec: Spec) -> None:
        forecast = self._forecast(spec)
        assert OUTAGE.search(json.dumps(forecast)), f"no outage is forecast: {forecast}"
        write_spec(self.cluster, spec)
        self._wait(lambda: self._is_rolled_out() or self._conditions().get("Stalled"), "the edit takes effect")

    @contextlib.contextmanager
    def _edit(self, spec: Spec, *, may_pause: bool = False) -> Iterator[None]:
        """Write the manifest. After the block, no row is lost, and two members have kept to the forecast."""
        is_bound = not may_pause and spec["numberOfInstances"] > 1
        forecast = self._forecast(spec) if is_bound else {}
        first = len(self.client.commits)
        write_spec(self.cluster, spec)
        yield
        commits = self.client.commits[first:]
        logger.info("pause: %.1f s, forecast: %s", max(one.pause for one in commits), forecast.get("writePause"))
        assert self.client.lost() == set()
        if is_bound:
            assert unforeseen_pauses(commits, forecast, timed=self.timed) == [], forecast

    def _forecast(self, spec: Spec) -> Mapping[str, Any]:
        """Run ``pgherd plan``. A manifest that it refuses must have no effect on clients."""
        where = ["--kubeconfig", str(self.place.kubeconfig), "-n", self.place.api.namespace]
        text = json.dumps({**manifest(self.cluster.name), "spec": spec})
        result = CliRunner().invoke(app, [*where, "plan", "-f", "-", "-o", "json"], input=text)
        assert result.stdout or "invalid manifest" in str(result.exception), (result.exception, result.stderr)
        return json.loads(result.stdout) if result.stdout else {"steps": [], "writePause": 0}

    def _has_answered(self, mistake: Mistake) -> bool:
        if mistake.answer is Answer.APPLIED:
            return self._is_rolled_out() and self.cluster.settled()
        conditions = self._conditions()
        is_held_back = "Stalled" in conditions or conditions["Progressing"]["reason"] == "Blocked"
        is_over = self._is_rolled_out() or (is_held_back and not self._is_half_updated())
        messages = self._messages().values()
        is_named = all(any(names(text, path, mistake.cause) for text in messages) for path in mistake.wrong)
        return is_over and is_named and self._has_all_members()

    def _is_half_updated(self) -> bool:
        """True if the members have different pod templates. A switchover may then only be waiting for its replica."""
        labels = (pod["metadata"]["labels"] for pod in self.cluster.pods().values())
        return len({one["controller-revision-hash"] for one in labels}) > 1

    def _has_all_members(self) -> bool:
        """True if each member is ready. Until then, the mistake could still spread."""
        pods = [pod for pod in self.cluster.pods().values() if "deletionTimestamp" not in pod["metadata"]]
        conditions = (one for pod in pods for one in pod["status"].get("conditions", ()))
        ready = sum((one["type"], one["status"]) == ("Ready", "True") for one in conditions)
        return ready == self.cluster.resource["spec"]["numberOfInstances"] and self.cluster.replicates()

    def _messages_about(self, mistake: Mistake) -> Iterator[str]:
        for source, message in self._messages().items():
            if any(names(message, path, mistake.cause) for path in mistake.wrong):
                yield f"{source}: {message}"

    def _messages(self) -> dict[str, str]:
        """Return the messages of the conditions, and of running operations such as an import."""
        operations = self.place.api.get(f"{self.place.api.root('pgherd.io/v1alpha1')}/postgresoperations")["items"]
        statuses = {one["metadata"]["name"]: one.get("status", {}) for one in operations}
        running = {name: one for name, one in statuses.items() if one.get("phase") == "Running"}
        return {source: one["message"] for source, one in (self._conditions() | running).items()}

    def _wait_until_healed(self, before: Mapping[str, Any], complaints: set[str]) -> None:
        def differences() -> dict[str, Any]:
            now = self._state()
            return {key: (before.get(key), now.get(key)) for key in {*before, *now} if before.get(key) != now.get(key)}

        self._wait(lambda: self._is_rolled_out() and self.cluster.settled(), "the earlier manifest is rolled out")
        self.cluster.wait_settled()
        try:
            self._wait(lambda: not differences(), "everything is as before")
        except AssertionError as failure:
            failure.add_note(f"before and after: {differences()}")
            raise
        self._wait(lambda: self._complaints() <= complaints, "no new complaint and no failed pod remains")
        written = len(self.client.commits)
        self._wait(lambda: len(self.client.commits) > written, "the application writes")

    def _state(self) -> dict[str, Any]:
        """Return what the earlier manifest must bring back: the primary's settings and access rules, and the pods."""
        state: dict[str, Any] = {}
        with self.cluster.connect() as session:
            state.update(session.execute(_SERVER).fetchall())
        for name, pod in self.cluster.pods().items():
            for container in (*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"]):
                for key in ("image", "resources", "livenessProbe", "envFrom"):
                    state[f"{name} {container['name']} {key}"] = container.get(key)
                state[f"{name} {container['name']} env"] = sorted(one["name"] for one in container.get("env", ()))
            for key in ("affinity", "tolerations", "securityContext", "schedulerName", "topologySpreadConstraints"):
                state[f"{name} {key}"] = pod["spec"].get(key)
        return state

    def _complaints(self) -> set[str]:
        """Return the messages that name a field, and the pods that do not run."""
        pods = self.cluster.children("pods")
        stopped = {name for name, pod in pods.items() if pod["status"].get("phase") not in ("Running", "Succeeded")}
        return stopped | {message for message in self._messages().values() if "spec." in message}

    def _wait_for_lasting(self, check: Callable[[], bool], what: str) -> None:
        """Wait until the check has held for :data:`QUIET_WRITES` without a failed write, and with the same pods."""
        since, pods = len(self.client.commits), self._pod_states()

        def has_lasted() -> bool:
            nonlocal since, pods
            previous, pods = pods, self._pod_states()
            has_failed = self.client.error or any(one.error for one in self.client.commits[since:])
            is_moving = pods != previous or any(pods.values())
            if has_failed or is_moving or not self._conditions() or not check():
                since = len(self.client.commits)
            return len(self.client.commits) >= since + QUIET_WRITES

        self._wait(has_lasted, f"the application writes, and {what}")

    def _pod_states(self) -> dict[str, bool]:
        """Return UID → True if the pod is being deleted, for members, poolers and checks."""
        every = (pod["metadata"] for pod in self.cluster.children("pods").values())
        return {metadata["uid"]: "deletionTimestamp" in metadata for metadata in every}

    def _wait(self, check: Callable[[], object], what: str) -> None:
        try:
            eventually(lambda: check() or time.sleep(POLL_PAUSE), what)
        except AssertionError as failure:
            failure.add_note(f"the application's error: {self.client.error or 'none'}")
            for kind, one in self._conditions().items():
                failure.add_note(f"{kind} {one['status']} {one['reason']}: {one['message']}")
            raise

    def _conditions(self) -> dict[str, Mapping[str, str]]:
        """Return the conditions by type; none while they describe an earlier manifest."""
        resource = self.cluster.resource
        is_current = resource["status"]["observedGeneration"] == resource["metadata"]["generation"]
        return {one["type"]: one for one in resource["status"]["conditions"] if is_current}

    def _is_rolled_out(self) -> bool:
        resource = self.cluster.resource
        return resource["status"]["rolledOutGeneration"] == resource["metadata"]["generation"]


def write_spec(cluster: Cluster, spec: Spec) -> None:
    """Apply the manifest as ``pgherd apply`` does, which is what ``pgherd plan`` forecasts."""
    apply(cluster, {**manifest(cluster.name), "spec": spec})


def mentions(message: str, path: str) -> bool:
    """True if the message has the field, or the list or map that holds it.

    An error about a combination of fields names their section, and then the field in words.
    """
    field = f"spec.{path.partition('[')[0]}"
    section, _, name = field.rpartition(".")
    in_words = section != "spec" and re.search(rf"{re.escape(section)}\b[^;]* {name}\b", message)
    return bool(in_words or re.search(rf"{re.escape(field)}\b", message))


def names(message: str, path: str, cause: str) -> bool:
    """True if the message names the field. Any rolling update lists the edited fields, so that needs the cause too."""
    explanation = _EDITED.sub("", message)
    if cause:
        return mentions(message, path) and bool(re.search(cause, explanation))
    return mentions(explanation, path)


def unforeseen_pauses(commits: Sequence[Commit], forecast: Mapping[str, Any], *, timed: bool) -> list[Commit]:
    """Return the commits that ended a pause which the forecast does not cover."""
    interrupted = [one for one in commits if one.error]
    if len(interrupted) > sum(step["impact"] in INTERRUPTING for step in forecast["steps"]):
        return interrupted
    return [one for one in commits if timed and one.pause > forecast["writePause"] + TOLERANCE]

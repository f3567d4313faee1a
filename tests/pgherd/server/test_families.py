"""States that are hard to produce in a running operator: full queues, every member role and every pass duration."""

from __future__ import annotations

import asyncio
import json
import time
from dataclasses import replace
from typing import Any

import pytest
from prometheus_client import CollectorRegistry, Metric, generate_latest
from prometheus_client.metrics_core import GaugeMetricFamily
from prometheus_client.registry import Collector

from pgherd.act.outcome import Failure, Outcome
from pgherd.controllers.counters import BOUNDS, Found, PassCounters, PassResult
from pgherd.errors import Conflict
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.key import Key
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.pods import Pod
from pgherd.facts.observed import NOT_ASKED
from pgherd.kube.queue import Priority, Queue
from pgherd.observe.replica_streams import by_their_pods
from pgherd.plan.plan import Blocked, Plan, Section
from pgherd.plan.steps import Delete, Step, Wait
from pgherd.server.cluster_metrics import cluster_families
from pgherd.server.cluster_readings import Reading
from pgherd.server.exposition import AT_ONCE, pieces
from pgherd.server.operator_metrics import durations, queue_families
from tests.pgherd.plan.worlds import LEADER, STANDBY_LEADER, make_cluster


class Given(Collector):
    def __init__(self, families: list[Metric]) -> None:
        self.families = families

    def collect(self) -> list[Metric]:
        return self.families


KEY = Key("herd", "acid-a")


def member(name: str, status: str) -> Pod:
    return Pod(metadata=Metadata(name=name, namespace="herd", annotations={"status": status}))


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        ({"a-0": '{"role":"master","xlog_location":100}', "a-1": '{"role":"replica","xlog_location":40}'}, {"a-1": 60}),
        (
            {"a-0": '{"role":"standby_leader","xlog_location":9}', "a-1": '{"role":"replica","xlog_location":9}'},
            {"a-1": 0},
        ),
        # A replica's position may be the more recent one.
        (
            {"a-0": '{"role":"primary","xlog_location":9}', "a-1": '{"role":"sync_standby","xlog_location":11}'},
            {"a-1": 0},
        ),
        ({"a-0": '{"role":"replica","xlog_location":9}', "a-1": '{"role":"replica","xlog_location":11}'}, {}),
        ({"a-0": '{"role":"primary","xlog_location":9}', "a-1": '{"role":"primary","xlog_location":8}'}, {}),
        ({"a-0": '{"role":"primary"}', "a-1": '{"role":"replica","xlog_location":8}'}, {}),
        (
            {
                "a-0": '{"role":"primary","xlog_location":9}',
                "a-1": "broken",
                "a-2": "[]",
                "a-3": '{"xlog_location":"x"}',
            },
            {},
        ),
    ],
    ids=["behind", "level", "ahead", "no leader", "two leaders", "no position", "unreadable"],
)
def test_lag_is_exported_only_when_it_is_known(members: dict[str, str], expected: dict[str, int]) -> None:
    patroni = by_their_pods(member(name, status) for name, status in members.items())
    assert reading(patroni=patroni).lags == expected


def series(family: Metric) -> dict[tuple[str, ...], float]:
    return {tuple(sample.labels.values()): sample.value for sample in family.samples}


def reading(**fields: Any) -> Reading:
    given: dict[str, Any] = {"status": {}, "members": 0, "ready": 0, "desired": None, "generation": 1, **fields}
    return Reading(key=KEY, **given)


def families(**fields: Any) -> dict[str, dict[tuple[str, ...], float]]:
    return {family.name: series(family) for family in cluster_families([reading(**fields)])}


def test_unknown_values_have_no_series() -> None:
    found = families()
    assert found["pgherd_cluster_status"] == {("herd", "acid-a", "Unknown"): 1}
    known = {
        "pgherd_clusters",
        *(f"pgherd_cluster_{name}" for name in ("status", "generation", "members", "members_ready")),
    }
    assert {name for name, values in found.items() if values} == known
    conditions = [
        {"type": "Ready", "status": "True"},
        {"type": "Paused", "status": "Unknown"},
        {"type": "Degraded", "status": "False"},
    ]
    found = families(status={"PostgresClusterStatus": "Running", "conditions": conditions, "observedGeneration": 4})
    assert found["pgherd_cluster_condition"] == {("herd", "acid-a", "Ready"): 1, ("herd", "acid-a", "Degraded"): 0}
    assert found["pgherd_cluster_status"] == {("herd", "acid-a", "Running"): 1}
    assert found["pgherd_cluster_observed_generation"] == {("herd", "acid-a"): 4}


@pytest.mark.parametrize(
    ("archive", "expected"),
    [
        ({"since": "2026-01-01T00:00:00Z", "within": 30}, "now"),
        ({"since": "2026-01-01T00:00:00Z"}, None),
        ({"since": "2026-01-01T00:00:00Z", "within": 30, "broken": "a gap"}, None),
        ({"since": "2026-01-01T00:00:00Z", "problem": "refused", "failing": "2026-02-01T00:00:00Z"}, 1769904000),
        ({"problem": "refused", "failing": "2026-02-01T00:00:00Z"}, None),  # there is no base backup yet
        (None, None),
        ({"since": "2026-01-01T00:00:00Z", "off": True}, None),
        ({"since": "2026-01-01T00:00:00Z", "conflict": "another cluster"}, None),
        ({"since": "2026-01-01T00:00:00Z", "within": 30, "unconfirmed": True}, None),
    ],
    ids=["archived", "no tails", "broken", "refused", "no backup", "no archive", "off", "conflict", "unconfirmed"],
)
def test_the_latest_recoverable_time_is_exported(archive: Any, expected: float | str | None) -> None:
    status = json.dumps({"role": "primary", "timeline": 7, "tags": {"archive": archive}})
    patroni = by_their_pods([member("a-0", status)])
    found = families(patroni=patroni)
    until = found["pgherd_cluster_recoverable_until_timestamp_seconds"].get(KEY)
    assert until == (pytest.approx(time.time(), abs=60) if expected == "now" else expected)
    assert found["pgherd_cluster_timeline"] == {KEY: 7}
    # A cluster without a leader has no WAL metrics.
    replicas = by_their_pods([member("a-0", status.replace("primary", "replica"))])
    assert families(patroni=replicas)["pgherd_cluster_recoverable_until_timestamp_seconds"] == {}


def test_catalog_values_are_kept_until_they_are_read_again() -> None:
    counters, seen = PassCounters(), make_cluster([LEADER]).observed
    ends = replace(seen.named, certificate_ends=5.0)
    counters.observe(replace(seen, catalogs=Catalogs(180000, transaction_id_age=1000), named=ends))
    assert counters.found[seen.key] == Found(1000, 5.0)
    counters.observe(replace(seen, catalogs=NOT_ASKED))
    assert counters.found[seen.key] == Found(1000, None)
    counters.observe(make_cluster([STANDBY_LEADER]).observed)
    assert counters.found[seen.key] == Found(None, None)


@pytest.mark.parametrize("count", [0, 1, AT_ONCE, AT_ONCE + 1, 3 * AT_ONCE])
def test_a_long_family_is_the_same_when_streamed(count: int) -> None:
    family = GaugeMetricFamily("pgherd_x", "Two\nlines.", labels=["name"])
    for number in range(count):
        family.add_metric([f'{number} "\n\\'], number)
    registry = CollectorRegistry()
    registry.register(Given([family]))
    told = list(pieces(family))
    assert b"".join(told) == generate_latest(registry)
    assert max(piece.count(b"pgherd_x{") for piece in told) <= AT_ONCE


async def test_the_oldest_waiting_key_is_the_one_added_first() -> None:
    queue: Queue[str] = Queue()
    assert queue.oldest == 0
    queue.add("a", Priority.RESYNC)
    await asyncio.sleep(0.02)
    queue.add("b")
    since = queue.oldest
    assert since >= 0.02
    queue.add("a")  # its priority was raised, but its waiting time counts
    assert queue.oldest >= since
    taken = [await queue.get(), await queue.get()]
    assert sorted(taken) == ["a", "b"]
    assert queue.oldest == 0
    queue.add("a")
    assert queue.oldest == 0  # it is worked on
    queue.done("a")
    assert 0 < queue.oldest < since + 60


def test_the_time_as_a_standby_is_no_wait() -> None:
    queue = Queue[Key]()
    queue.add(KEY)
    assert {family.samples[0].value for family in queue_families(queue, leads=False)} == {0}
    assert next(queue_families(queue, leads=True)).samples[0].value == 1
    elected = time.monotonic()
    queue.reset_waits()
    assert queue.oldest <= time.monotonic() - elected


def test_only_bad_and_unknown_conditions_are_problems() -> None:
    states = {"Ready": "True", "Paused": "False", "Stalled": "Unknown", "Degraded": "True", "Archiving": "Unknown"}
    conditions = [
        {"type": kind, "status": status, "reason": "Why", "lastTransitionTime": "1970-01-01T00:01:00Z"}
        for kind, status in states.items()
    ]
    assert families(status={"conditions": conditions})["pgherd_cluster_problem_timestamp_seconds"] == {
        (*KEY, "Degraded", "True", "Why"): 60,
        (*KEY, "Archiving", "Unknown", "Why"): 60,
    }


def test_each_length_falls_into_its_bucket() -> None:
    counters = PassCounters()
    for seconds in (0.0, BOUNDS[0], BOUNDS[0] + 0.001, 31.0):
        counters.passed(PassResult.UNCHANGED, seconds)
    found = {sample.labels.get("le"): sample.value for sample in durations(counters).samples}
    assert found["0.01"] == 2
    assert found["0.05"] == found["30.0"] == 3
    assert found["+Inf"] == 4
    assert (
        sum(sample.value for sample in durations(counters).samples if sample.name.endswith("_sum")) == counters.seconds
    )


def plan(*steps: Step, blocked: int = 0) -> Plan:
    return Plan(KEY, (Section("members", steps, tuple(Blocked("x", "y") for _ in range(blocked))),))


def test_a_plan_is_recorded_with_its_result() -> None:
    delete = Delete(kind="Pod", namespace="herd", name="x", uid="1", reason="because")
    wait = Wait(seconds=1, reason="because")
    counters = PassCounters()
    assert counters.note(plan(wait, blocked=2), Outcome()) is PassResult.UNCHANGED
    standing = counters.last_passes[KEY]
    assert (standing.pending, standing.blocked) == (0, 2)
    assert standing.succeeded_at > 0
    failed = Outcome((), {"members": (Failure(delete, Conflict("no")),)})
    assert counters.note(plan(delete, delete, blocked=1), failed) is PassResult.FAILED
    assert counters.last_passes[KEY] == (2, 1, standing.succeeded_at)
    assert counters.note(plan(delete), Outcome((delete,))) is PassResult.CHANGED
    assert counters.last_passes[KEY][:2] == (0, 0)
    assert counters.steps == {("Delete", "failed"): 1, ("Delete", "done"): 1}
    counters.evict(KEY)
    assert not counters.last_passes


@pytest.mark.parametrize(
    ("copy", "expected"),
    [
        ({"since": "2026-01-01T00:00:00Z", "within": 30}, "now"),
        ({"since": "2026-01-01T00:00:00Z", "behind": "2026-01-02T00:00:00Z"}, 1767312000),
        ({"since": "2026-01-01T00:00:00Z", "within": 30, "broken": "a gap"}, None),
        ({"within": 30}, None),
    ],
    ids=["current", "behind", "broken", "no backup"],
)
def test_the_latest_time_of_the_copy_is_exported(copy: Any, expected: float | str | None) -> None:
    status = json.dumps({"role": "primary", "tags": {"archive": {"copy": copy}}})
    found = families(patroni=by_their_pods([member("a-0", status)]))
    until = found["pgherd_cluster_copy_recoverable_until_timestamp_seconds"].get(KEY)
    assert until == (pytest.approx(time.time(), abs=60) if expected == "now" else expected)

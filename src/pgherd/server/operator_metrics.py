"""Metrics of the operator as a process: leadership, configuration, queue, passes, steps, requests, caches."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import accumulate

from prometheus_client import Metric
from prometheus_client.metrics_core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    InfoMetricFamily,
)

from pgherd import __version__
from pgherd.controllers.counters import BOUNDS, PassCounters, PassResult
from pgherd.controllers.live_configuration import LiveConfiguration
from pgherd.controllers.postgresql import Controller
from pgherd.facts.key import Key
from pgherd.kube.caches import Caches
from pgherd.kube.queue import Queue
from pgherd.server.health import Health

NO_ANSWER = "none"
"""Value of the label ``code`` for a request without a response."""


def own_families(configuration: LiveConfiguration, *, leads: bool) -> Iterator[Metric]:
    """Yield the version, leadership and configuration metrics."""
    yield InfoMetricFamily("pgherd_build", "The version of this operator.", {"version": __version__})
    yield GaugeMetricFamily("pgherd_leader", "1 while this process holds the Lease and works.", int(leads))
    yield GaugeMetricFamily(
        "pgherd_configuration_refused",
        "1 while the stored configuration is invalid and the last valid one is in effect.",
        int(configuration.refused),
    )
    yield GaugeMetricFamily(
        "pgherd_configuration_loaded_timestamp_seconds",
        "Time when the effective configuration was loaded.",
        configuration.since.timestamp(),
    )


def queue_families(queue: Queue[Key], *, leads: bool) -> Iterator[Metric]:
    """Yield the queue's metrics. They are 0 for a standby, which only collects work for the time when it leads."""
    figures = (
        ("pgherd_queue_depth", "Clusters that wait for a worker.", len(queue)),
        ("pgherd_queue_busy", "Clusters being reconciled.", queue.busy),
        ("pgherd_queue_scheduled", "Clusters scheduled for a later pass.", queue.later),
        ("pgherd_queue_oldest_waiting_seconds", "Longest current wait in the queue.", queue.oldest),
    )
    for name, help_, value in figures:
        yield GaugeMetricFamily(name, help_, value if leads else 0)


def loop_families(controller: Controller, requests: Counter[tuple[str, int]]) -> Iterator[Metric]:
    """Yield the pass, step and API request metrics."""
    counters = controller.counters
    passes = CounterMetricFamily("pgherd_passes", "Reconciliation passes, by outcome.", labels=["outcome"])
    for result in PassResult:
        passes.add_metric([result], counters.passes[result])
    yield passes
    yield durations(counters)
    steps = CounterMetricFamily("pgherd_steps", "Steps that were run, by kind.", labels=["step", "outcome"])
    for (step, outcome), count in sorted(counters.steps.items()):
        steps.add_metric([step, outcome], count)
    yield steps
    calls = CounterMetricFamily(
        "pgherd_kubernetes_requests",
        f"Requests to the API server by HTTP status; {NO_ANSWER}: no answer.",
        labels=["method", "code"],
    )
    for (method, status), count in sorted(requests.items()):
        calls.add_metric([method, str(status) if status else NO_ANSWER], count)
    yield calls


def cache_families(caches: Caches, health: Health) -> Iterator[Metric]:
    """Yield the size and staleness of each cache."""
    objects = GaugeMetricFamily("pgherd_cache_objects", "Objects in the caches.", labels=["kind"])
    for kind, store in {informer.store.resource.kind: informer.store for informer in caches.informers}.items():
        objects.add_metric([kind], len(store))
    yield objects
    silent = GaugeMetricFamily(
        "pgherd_cache_silent_seconds",
        "Time since the last event or bookmark for this kind. Bookmarks arrive every minute.",
        labels=["kind"],
    )
    for kind, seconds in health.silence().items():
        silent.add_metric([kind], seconds)
    yield silent


def durations(counters: PassCounters) -> Metric:
    """The histogram of passes."""
    counts = list(accumulate(counters.durations))
    bounds = [*map(str, BOUNDS), "+Inf"]
    return HistogramMetricFamily(
        "pgherd_pass_duration_seconds",
        "Duration of a pass, including waits for members and servers.",
        buckets=list(zip(bounds, counts, strict=True)),
        sum_value=counters.seconds,
    )

"""The operator's own work for one cluster: from a stored resource to a plan, and from a file to its children.

* Planning: 1,000 cached clusters in one process. For each, the manifest is parsed, the children are built and the plan
  is made, as in every pass. The two cases are a resync without changes and a new cluster.
* Forecasts of a whole change, with a budget of 200 ms.
* ``pgherd render`` from a cold start.

Figures are printed as measured and relative to a calibration loop, because machines differ.

    .venv/bin/python benchmarks/plan.py [--clusters 1000] [--starts 10]
"""

from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import msgspec

from pgherd.api.configuration.crd_form import parse_operator_configuration
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.children import desired_children
from pgherd.desired.context import Context
from pgherd.desired.databases.connection_keys import with_connection_keys
from pgherd.desired.pods.service_account import desired_shared
from pgherd.facts.key import Key
from pgherd.facts.objects import decoding, fingerprint
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.facts.patroni_state import PatroniState
from pgherd.facts.unknown import Unknown
from pgherd.forecast.forecast import forecast, until_settled
from pgherd.forecast.world import World
from pgherd.kube.resources import CHILDREN, resource_of
from pgherd.observe.manifest import read_manifest
from pgherd.plan.cluster import Cluster
from pgherd.plan.context import build_context
from pgherd.plan.databases.secrets import without_content
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from pgherd.planning.passes import require_usable
from pgherd.postgres.passwords import draw_password

ROOT = Path(__file__).parent.parent
NOW = datetime(2026, 1, 1, tzinfo=UTC)
SPEC: Mapping[str, Any] = {
    "teamId": "acid",
    "numberOfInstances": 2,
    "volume": {"size": "10Gi", "storageClass": "fast"},
    "users": {"app": [], "owner": ["superuser", "createdb"]},
    "databases": {"app": "owner"},
    "postgresql": {"version": "18", "parameters": {"shared_buffers": "32MB", "max_connections": "100"}},
    "patroni": {"ttl": 30, "loop_wait": 10},
    "resources": {"requests": {"cpu": "100m", "memory": "256Mi"}, "limits": {"cpu": "1", "memory": "1Gi"}},
    "env": [{"name": "COLOUR", "value": "blue"}],
    "tolerations": [{"key": "database", "operator": "Exists", "effect": "NoSchedule"}],
}


def calibration() -> float:
    """Seconds of CPU for a fixed piece of Python work on this machine, now."""
    best = float("inf")
    for _ in range(5):
        start = time.process_time()
        total = 0
        for number in range(2_000_000):
            total += number & 7
        best = min(best, time.process_time() - start)
    return best


def resource(number: int) -> PostgresqlResource:
    """Return the resource as an informer holds it."""
    spec = {**SPEC, "volume": {**SPEC["volume"], "size": f"{10 + number}Gi"}}
    body = {
        "metadata": {"name": f"acid-{number}", "namespace": "default", "uid": f"uid-{number}", "generation": 1},
        "spec": spec,
    }
    return decoding.decode(PostgresqlResource, msgspec.json.encode(body))


def absent(found: PostgresqlResource) -> Observed:
    """Return a cluster without any objects."""
    return Observed(
        key=Key(found.metadata.namespace, found.metadata.name),
        resource=found,
        manifest=None,
        children={one.kind: {} for one in CHILDREN},
        patroni=Unknown("no pod runs"),
        patroni_state=PatroniState(),
    )


def complete(found: PostgresqlResource, config: OperatorConfiguration) -> Observed:
    """Return a cluster whose children are up to date and whose pods do not exist yet."""
    seen = absent(found)
    manifest = read_manifest(found)
    assert isinstance(manifest, Postgresql)
    ctx = build_context(seen, manifest, config, draw_password)
    make_cluster = Cluster(seen, config, ctx, NOW)
    children: dict[str, dict[str, View]] = {one.kind: {} for one in CHILDREN}
    secrets = {secret.name: secret for secret in make_cluster.role_secrets}
    for child in desired_children(ctx):
        options = make_cluster.statefulset if child["kind"] == "StatefulSet" else child
        if secret := secrets.get(child["metadata"]["name"]):
            options = with_connection_keys(ctx, secret, child)
        children[child["kind"]][child["metadata"]["name"]] = live(options)
    known = {one["kind"]: frozenset({one["metadata"]["name"]}) for one in desired_shared(ctx)}
    return replace(seen, children=children, surroundings=known)


def live(manifest: Mapping[str, Any]) -> View:
    """An object as the API server serves it after our apply."""
    secret = manifest["kind"] == "Secret"
    stamped = decoding.plain(fingerprint.stamped(without_content(dict(manifest)) if secret else manifest))
    manager = {"manager": fingerprint.MANAGER, "operation": "Apply", "fieldsV1": fingerprint.field_set(stamped)}
    identity = {"uid": "uid", "resourceVersion": "1", "generation": 1, "managedFields": [manager]}
    body = {**decoding.plain(manifest), **stamped, "metadata": {**stamped["metadata"], **identity}}
    if manifest["kind"] == "StatefulSet":
        body["status"] = {"observedGeneration": 1}
    view: View = decoding.decode(resource_of(manifest["kind"]).view, msgspec.json.encode(body))
    return view


@dataclass(frozen=True)
class Figures:
    """Milliseconds of CPU per cluster."""

    parse: float
    desired: float
    plan: float
    whole: float
    slowest: float

    def __str__(self) -> str:
        return (
            f"median {self.whole:.2f} ms (parse {self.parse:.2f}, context and children {self.desired:.2f}, "
            f"plan {self.plan:.2f}); 99 % below {self.slowest:.2f} ms"
        )


def measure(pictures: list[Observed], config: OperatorConfiguration) -> Figures:
    """Plan each cluster once. ``desired`` separately measures building all children."""
    parts: dict[str, list[float]] = {"parse": [], "desired": [], "plan": [], "whole": []}
    for seen in pictures:
        assert seen.resource is not None
        found = seen.resource
        manifest, parse = timed(lambda found=found: read_manifest(found))  # type: ignore[misc]
        assert isinstance(manifest, Postgresql)
        ctx, context = timed(lambda seen=seen, manifest=manifest: usable_context(seen, manifest, config))  # type: ignore[misc]
        _, children = timed(lambda ctx=ctx: desired_children(ctx))  # type: ignore[misc]
        _, plan = timed(lambda seen=seen, ctx=ctx: made(seen, ctx, config))  # type: ignore[misc]
        for name, value in (
            ("parse", parse),
            ("desired", context + children),
            ("plan", plan),
            ("whole", parse + context + plan),
        ):
            parts[name].append(value * 1000)
    medians = {name: statistics.median(values) for name, values in parts.items()}
    return Figures(**medians, slowest=statistics.quantiles(parts["whole"], n=100)[98])


def usable_context(seen: Observed, manifest: Postgresql, config: OperatorConfiguration) -> Context:
    require_usable(manifest, config, created=seen.statefulset is not None)
    return build_context(seen, manifest, config, draw_password)


def made(seen: Observed, ctx: Context, config: OperatorConfiguration) -> Plan:
    plan = plan_cluster(Cluster(seen, config, ctx, NOW))
    assert not plan.faults, plan.faults
    return plan


def work_left(seen: Observed, config: OperatorConfiguration) -> list[str]:
    """Return the changes in a plan."""
    assert seen.resource is not None
    manifest = read_manifest(seen.resource)
    assert isinstance(manifest, Postgresql)
    return [step.describe() for step in made(seen, usable_context(seen, manifest, config), config).effects]


def timed(work: Callable[[], Any]) -> tuple[Any, float]:
    """Return CPU seconds, which depend little on other load."""
    start = time.process_time()
    found = work()
    return found, time.process_time() - start


def forecasts(config: OperatorConfiguration, times: int = 20) -> Iterator[tuple[str, float]]:
    """Forecast a new cluster of three members and its rolling update. Return the steps and median CPU seconds."""
    new = absent(resource(0))
    assert new.resource is not None
    options = read_manifest(new.resource)
    assert isinstance(options, Postgresql)
    large = options.model_copy(update={"spec": options.spec.model_copy(update={"number_of_instances": 3})})
    world = World(replace(new, manifest=large), large, config, NOW)
    until_settled(world)
    assert len(world.observed.instances) == 3
    other = large.model_copy(update={"spec": large.spec.model_copy(update={"spilo_run_as_user": 101})})
    for what, seen in (("a new cluster", replace(new, manifest=large)), ("a rolling update", world.observed)):
        seen = seen if what == "a new cluster" else replace(seen, manifest=other)
        assert forecast(seen, config, NOW).steps
        yield what, statistics.median(timed(lambda seen=seen: forecast(seen, config, NOW))[1] for _ in range(times))


def cold_starts(number: int) -> list[float]:
    """Seconds of CPU of ``pgherd render`` in a process of its own, the interpreter's start included."""
    command = [sys.executable, "-m", "pgherd.cli", "render", "-f", str(ROOT / "examples/minimal.yaml")]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    found = []
    for _ in range(max(number, 1)):
        before = os.times()
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        after = os.times()
        found.append(after.children_user + after.children_system - before.children_user - before.children_system)
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clusters", type=int, default=1000)
    parser.add_argument("--starts", type=int, default=10)
    options = parser.parse_args()
    config = parse_operator_configuration({"configuration": {"kubernetes": {}}})
    unit = calibration()
    print(f"calibration loop: {unit * 1000:.0f} ms")
    resources = [resource(number) for number in range(options.clusters)]
    for what, pictures in (
        ("as wanted", [complete(one, config) for one in resources]),
        ("to be made", [absent(one) for one in resources]),
    ):
        found = measure(pictures, config)
        assert what != "as wanted" or not work_left(pictures[0], config), work_left(pictures[0], config)
        print(f"{options.clusters} clusters {what}: {found}; {found.whole / 1000 / unit:.4f} calibration loops")
    for what, seconds in forecasts(config):
        print(f"forecast of {what}: {seconds * 1000:.0f} ms; {seconds / unit:.2f} calibration loops")
    starts = cold_starts(options.starts)
    print(
        f"pgherd render, cold: least {min(starts):.2f} s of CPU, median {statistics.median(starts):.2f} s; "
        f"{min(starts) / unit:.1f} calibration loops"
    )


if __name__ == "__main__":
    main()

"""Status updates and events, which are written only when something has changed."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import aiohttp
import msgspec
import pytest

from pgherd.act.clients import Clients, Target
from pgherd.act.executor import act
from pgherd.act.outcome import Failure, Outcome
from pgherd.controllers.report import Reporter
from pgherd.errors import PgherdError
from pgherd.facts.objects.postgresql import PostgresqlResource, read_status
from pgherd.kube.client import Kube, Selection
from pgherd.kube.events import Recorder
from pgherd.kube.resources import EVENTS, NAMESPACES, POSTGRESQLS
from pgherd.planning.passes import plan_tear_down
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.kube.conftest import Server, serve_postgresqls
from tests.pgherd.kube.observations import looked
from tests.pgherd.plan.worlds import CRASHING, KEY, LEADER, NOW, REPLICA, STARTING, One, deleted, observed


@pytest.fixture
async def resource(local_kube: Kube) -> PostgresqlResource:
    """The cluster of the worlds, on a server."""
    await serve_postgresqls(local_kube)
    await local_kube.apply(NAMESPACES, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": KEY.namespace}})
    identity = {"name": KEY.name, "namespace": KEY.namespace}
    made = {"apiVersion": "acid.zalan.do/v1", "kind": "postgresql", "metadata": identity, "spec": {"teamId": "acid"}}
    return await local_kube.create(POSTGRESQLS, made)


async def told(kube: Kube, recorder: Recorder) -> list[str]:
    await recorder.flush()
    found = await kube.list(EVENTS, Selection(KEY.namespace))
    return sorted(f"{event.type} {event.reason} {event.message}" for event in found)


async def test_a_blocked_cluster_is_written_once_regardless_of_its_lag(
    local_kube: Kube, resource: PostgresqlResource
) -> None:
    reporter = Reporter(local_kube, Recorder(local_kube))
    around: dict[str, Any] = {"live": 2, "spec": {"numberOfInstances": 1}}
    first = looked(resource, [REPLICA.but(lag=50_000_000), LEADER], **around)
    written = await reporter.report(first, Outcome(), 0)
    assert written is not None
    assert b"it lags by more than maximum_lag_on_failover" in bytes(written.status)
    for lag in (50_000_001, 90_000_000):
        again = looked(written, [REPLICA.but(lag=lag), LEADER], **around)
        assert await reporter.report(again, Outcome(), 0) is None
    live = await local_kube.get(POSTGRESQLS.at(*KEY))
    assert live.metadata.resource_version == written.metadata.resource_version


async def test_a_failure_stays_named_while_its_step_is_tried_again(
    local_kube: Kube, resource: PostgresqlResource
) -> None:
    reporter, service = Reporter(local_kube, Recorder(local_kube)), ["Service/acid-demo"]
    first = looked(resource, [LEADER, REPLICA], without=service)
    failure = Failure(next(step for step in first.plan.steps if step.subject in service), PgherdError("refused"))
    written = await reporter.report(first, Outcome(failures={"services": (failure,)}), 0)
    assert written is not None
    assert b"StepFailed" in bytes(written.status)
    assert await reporter.report_meanwhile(looked(written, [LEADER, REPLICA], without=service)) is None
    written = await reporter.report_meanwhile(looked(written, [LEADER, REPLICA]))
    assert written is not None
    assert b"StepFailed" not in bytes(written.status)


async def test_a_new_cluster_does_not_get_the_status_of_a_deleted_one(
    local_kube: Kube, resource: PostgresqlResource
) -> None:
    teardown = plan_tear_down(observed([LEADER]), configuration(), NOW, gone=True)
    await Reporter(local_kube, Recorder(local_kube)).report(teardown, Outcome(), 0, gone=True)
    live = await local_kube.get(POSTGRESQLS.at(*KEY))
    assert live.metadata.resource_version == resource.metadata.resource_version


async def test_a_failed_deletion_is_reported(local: Server, local_kube: Kube, resource: PostgresqlResource) -> None:
    """``kubectl delete`` waits meanwhile, and ``kubectl describe`` shows the reason."""
    recorder = Recorder(local_kube)
    reporter = Reporter(local_kube, recorder)
    going = observed([LEADER, REPLICA], metadata=deleted(), status={"PostgresClusterStatus": "Running"})
    assert going.resource is not None
    identity = msgspec.structs.replace(going.resource.metadata, uid=resource.metadata.uid)
    going = replace(going, resource=msgspec.structs.replace(going.resource, metadata=identity))
    ahead = plan_tear_down(going, configuration(), NOW)
    assert await reporter.report(ahead, Outcome(), 0) is None, "a deletion that goes on is not worth a write"

    local.faults.add("status", verb="delete", resource="statefulsets.apps", code=403, times=0)
    async with aiohttp.ClientSession() as http:
        outcome = await act(ahead.plan, Clients(local_kube, http), Target(), lambda step: None)
    written = await reporter.report(ahead, outcome, 0)
    assert written is not None
    conditions = {one["type"]: one for one in read_status(written)["conditions"]}
    assert conditions["Degraded"]["message"].startswith("delete StatefulSet/acid-demo: ")
    assert conditions["Progressing"]["reason"] == "Deleting"
    (event,) = await told(local_kube, recorder)
    assert event.startswith("Warning Delete delete StatefulSet/acid-demo: ")


async def test_an_alarm_is_an_event_when_it_begins(local_kube: Kube, resource: PostgresqlResource) -> None:
    recorder = Recorder(local_kube)
    reporter = Reporter(local_kube, recorder)
    around: dict[str, Any] = {"patroni": "connection refused"}
    mute = One(role="", label="")
    young = await reporter.report(looked(resource, [mute.but(started="2026-03-02T11:59:00Z")], **around), Outcome(), 0)
    assert young is not None
    assert await told(local_kube, recorder) == ["Normal Create the cluster is being created"]
    late = await reporter.report(looked(young, [mute], **around), Outcome(), 0)
    assert late is not None
    assert await reporter.report(looked(late, [mute], **around), Outcome(), 0) is None
    (_, alarm) = await told(local_kube, recorder)
    assert alarm.startswith("Warning Create the first start is held back: Patroni in acid-demo-0 runs, does not answer")


async def test_a_missing_replica_is_a_warning_only_if_it_fails(local_kube: Kube, resource: PostgresqlResource) -> None:
    """A switchover or restart also leaves the replica Service empty, and the cluster without a primary."""
    recorder = Recorder(local_kube)
    reporter = Reporter(local_kube, recorder)
    for members in ([LEADER, REPLICA], [STARTING, REPLICA], [STARTING, LEADER], [REPLICA, LEADER]):
        resource = await reporter.report(looked(resource, members), Outcome(), 0) or resource
    assert await told(local_kube, recorder) == []
    for members in ([STARTING, LEADER], [CRASHING, LEADER], [STARTING, LEADER], [CRASHING, LEADER]):
        resource = await reporter.report(looked(resource, members), Outcome(), 0) or resource
    await recorder.flush()
    events = await local_kube.list(EVENTS.whole(), Selection(KEY.namespace))
    assert [(event["type"], event["reason"], event["count"]) for event in events] == [("Warning", "NoEndpoints", 1)]


async def test_a_difference_is_one_event_after_the_rollout(local_kube: Kube, resource: PostgresqlResource) -> None:
    recorder = Recorder(local_kube)
    reporter, edited = Reporter(local_kube, recorder), LEADER.but(tags={"inspection": {"differences": ["edited"]}})
    warning = "Warning Differs acid-demo-0: edited"
    for members, count in (([LEADER, REPLICA], 0), ([edited, STARTING], 0), ([edited, REPLICA], 1)):
        resource = await reporter.report(looked(resource, members), Outcome(), 0) or resource
        assert (await told(local_kube, recorder)).count(warning) == count

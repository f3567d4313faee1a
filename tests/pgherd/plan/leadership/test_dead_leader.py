"""The leader lock of a dead primary is released only if its death is certain and no row is lost."""

from __future__ import annotations

import json
from datetime import datetime
from typing import Any

import pytest

from pgherd.facts.draining_nodes import shut_down
from pgherd.facts.key import Key
from pgherd.facts.objects.config_and_storage import ConfigMap
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.pods import (
    Container,
    ContainerState,
    ContainerStatus,
    Pod,
    PodSpec,
    PodStatus,
    Running,
    Terminated,
)
from pgherd.facts.objects.shared_objects import Node, NodeSpec, Taint
from pgherd.facts.objects.view import Condition
from pgherd.facts.observed import Children, Observed
from pgherd.facts.reports.replica_streams import ReplicaStreams
from pgherd.facts.store import Store, StoreKind
from pgherd.observe.patroni_state import read_patroni_state
from pgherd.observe.replica_streams import StreamEnds, by_their_pods
from pgherd.patroni.answers import member_status
from pgherd.plan.leadership.dead_leader import plan_dead_leader
from pgherd.plan.store_steps import ReleaseInEtcd
from pgjobs.keys import LOCK_VERSION

RUNS = ContainerState(running=Running())
ENDED = ContainerState(terminated=Terminated(finished_at="2026-05-04T10:00:07Z"))
BEFORE, AFTER = "2026-05-04T10:00:07.900000+00:00", "2026-05-04T10:00:08.000000+00:00"


def pod(name: str, state: ContainerState, last_state: ContainerState = RUNS) -> Pod:
    status = ContainerStatus(name="postgres", state=state, last_state=last_state)
    return Pod(metadata=Metadata(name=name), status=PodStatus(phase="Running", container_statuses=(status,)))


def record(part: str, **annotations: str) -> ConfigMap:
    return ConfigMap(metadata=Metadata(name=f"acid-a-{part}", annotations=annotations, resource_version="7"))


def observe(children: Children) -> Observed:
    state = read_patroni_state("acid-a", children)
    return Observed(Key("default", "acid-a"), None, None, children, patroni_state=state)


def steps(
    *pods: Pod,
    renewed: str = BEFORE,
    standbys: str = "acid-a-1",
    streams: ReplicaStreams | None = None,
    taint: str = "",
    **dynamic: Any,
) -> list[str]:
    records = [
        record("leader", leader="acid-a-0", renewTime=renewed),
        record("sync", **({"leader": "acid-a-0", "sync_standby": standbys} if standbys else {})),
        record("config", config=json.dumps(dynamic)),
    ]
    children = {
        "Pod": {each.metadata.name: each for each in pods},
        "ConfigMap": {each.metadata.name: each for each in records},
    }
    observed = observe(children)
    node = Node(metadata=Metadata(name="first"), spec=NodeSpec(taints=(Taint(key=taint),)))
    planned = list(plan_dead_leader(observed, shut_down([node]), streams))
    assert all(step.lock.stored_in.resource_version == "7" for step in planned)
    return [step.describe() for step in planned]


PRIMARY = {"role": "primary", "state": "running", "timeline": 2, "xlog_location": 5000}
DETACHED = {"role": "replica", "state": "running", "timeline": 2, "version": "4.1.0"}
STREAMING = {**DETACHED, "replication_state": "streaming"}
FROM_ARCHIVE = {**DETACHED, "replication_state": "in archive recovery"}
CAUGHT_UP = {**DETACHED, "xlog": {"received_location": 5000, "replayed_location": 4000}}
EARLIER = "2026-05-04T10:00:05+00:00"


def evidence(*reports: tuple[str, Any], primary: Any = PRIMARY, answer: Any = CAUGHT_UP) -> ReplicaStreams:
    """Return the evidence about a replica that streamed, and then published these states at these times."""

    def publishing(name: str, status: Any) -> Pod:
        return Pod(metadata=Metadata(name=name, uid=name, annotations={"status": json.dumps(status)}))

    ends, replica = StreamEnds(), publishing("acid-a-1", STREAMING)
    for time, status in reports:
        before, replica = replica, publishing("acid-a-1", status)
        ends.note(before, replica, datetime.fromisoformat(time))
    pods = [publishing("acid-a-0", primary), replica]
    return ReplicaStreams(by_their_pods(pods), ends.of(pods), {"acid-a-1": member_status(answer)} if answer else {})


STANDBY = pod("acid-a-1", RUNS)
FREED = ["release the leader lock of acid-a-0 on ConfigMap/acid-a-leader"]


def test_certain_deaths() -> None:
    assert steps(pod("acid-a-0", ENDED), STANDBY) == FREED
    assert steps(pod("acid-a-0", RUNS, ENDED), STANDBY) == FREED, "it was started again and does not lead yet"
    assert steps(pod("acid-a-0", ENDED), STANDBY, standbys="", streams=evidence()) == FREED


@pytest.mark.parametrize(
    ("pods", "more"),
    [
        ((pod("acid-a-0", RUNS), STANDBY), {}),
        ((STANDBY,), {}),  # its pod is gone: a user may have deleted it by force, and it may still run
        ((pod("acid-a-0", RUNS, ENDED), STANDBY), {"renewed": AFTER}),  # it leads again
        ((pod("acid-a-0", ENDED), pod("acid-a-1", ENDED)), {}),  # no member could take over
        ((pod("acid-a-0", ENDED), STANDBY), {"standbys": ""}),  # rows could be lost
        ((pod("acid-a-0", ENDED), STANDBY), {"standbys": "", "streams": evidence(), "synchronous_mode": True}),
        ((pod("acid-a-0", ENDED), STANDBY), {"pause": True}),
        ((pod("acid-a-0", ENDED), STANDBY), {"standby_cluster": {"host": "x"}}),
        ((pod("acid-a-0", ENDED), STANDBY), {"renewed": "yesterday"}),
    ],
)
def test_uncertain_deaths(pods: tuple[Pod, ...], more: dict[str, Any]) -> None:
    assert steps(*pods, **more) == []


STREAMED = {
    "it noticed the death first": evidence((AFTER, DETACHED), (AFTER, FROM_ARCHIVE)),
    "it had reconnected": evidence((EARLIER, DETACHED), (EARLIER, STREAMING)),
    "an old Patroni": evidence((EARLIER, {**DETACHED, "version": "2.1.4"}), primary={**PRIMARY, "role": "master"}),
}
UNPROVED = {
    "its stream ended earlier": evidence((EARLIER, DETACHED), (AFTER, FROM_ARCHIVE)),
    "it was restarted": evidence((AFTER, {"state": "starting"}), (AFTER, DETACHED)),
    "it does not answer": evidence(answer=None),
    "its server is down": evidence(answer={"state": "stopped"}),
    "it lags": evidence(primary={**PRIMARY, "xlog_location": 5001}),
    "it followed an earlier primary": evidence(answer={**CAUGHT_UP, "timeline": 1}),
    "it may not lead": evidence((EARLIER, {**STREAMING, "tags": {"nofailover": True}})),
    "the primary published no position": evidence(primary={"role": "primary", "state": "starting"}),
    "the primary did not publish its promotion": evidence(primary={**PRIMARY, "role": "replica"}),
}


@pytest.mark.parametrize("case", STREAMED)
def test_fast_failover_to_a_replica_that_was_streaming(case: str) -> None:
    assert steps(pod("acid-a-0", ENDED), STANDBY, standbys="", streams=STREAMED[case]) == FREED


@pytest.mark.parametrize(("reported", "expected"), [(EARLIER, FREED), ("2026-05-04T10:00:03+00:00", [])])
def test_a_container_may_end_shortly_after_its_streams(reported, expected) -> None:
    before = {"renewed": "2026-05-04T10:00:01+00:00", "streams": evidence((reported, DETACHED))}
    assert steps(pod("acid-a-0", ENDED), STANDBY, standbys="", **before) == expected


@pytest.mark.parametrize("case", UNPROVED)
def test_no_fast_failover_without_evidence(case: str) -> None:
    assert steps(pod("acid-a-0", ENDED), STANDBY, standbys="", streams=UNPROVED[case]) == []


def test_a_node_that_is_reported_as_shut_down() -> None:
    def on_it(ready: str, deleted: str | None = None) -> Pod:
        status = PodStatus(phase="Running", conditions=(Condition(type="Ready", status=ready),))
        metadata = Metadata(name="acid-a-0", deletion_timestamp=deleted)
        return Pod(metadata=metadata, spec=PodSpec(node_name="first"), status=status)

    off = "node.kubernetes.io/out-of-service"
    assert steps(on_it("False"), STANDBY, taint=off) == FREED
    assert steps(on_it("True", deleted=BEFORE), STANDBY, taint=off) == FREED
    assert steps(on_it("False"), STANDBY, taint="node.cloudprovider.kubernetes.io/shutdown") == FREED
    assert steps(on_it("False"), STANDBY, taint=off, standbys="", streams=evidence((AFTER, DETACHED))) == FREED
    assert steps(on_it("True"), STANDBY, taint=off) == [], "the pod still runs"
    assert steps(on_it("False"), STANDBY, taint="node.kubernetes.io/unreachable") == []
    assert steps(on_it("False"), STANDBY, taint=off, standbys="") == [], "rows could be lost"


@pytest.mark.parametrize(("copy", "asked"), [({LOCK_VERSION: "41"}, [("41", ("10.0.0.1",))]), ({}, [])])
def test_with_etcd_a_running_member_releases_the_copied_version(copy: dict[str, str], asked: list[object]) -> None:
    """A lock without a version is left from the cluster's time in Kubernetes."""
    spec = PodSpec(containers=(Container(name="postgres", store=Store(StoreKind.ETCD)),))
    pods = [
        Pod(
            metadata=one.metadata,
            spec=spec,
            status=PodStatus(pod_ip=f"10.0.0.{ordinal}", container_statuses=one.status.container_statuses),
        )
        for ordinal, one in enumerate((pod("acid-a-0", RUNS, ENDED), STANDBY, pod("acid-a-2", ENDED)))
    ]
    children = {
        "Pod": {one.metadata.name: one for one in pods},
        "ConfigMap": {"acid-a-leader": record("leader", leader="acid-a-0", renewTime=BEFORE, **copy)},
    }
    planned = plan_dead_leader(observe(children), streams=evidence())
    assert [
        (step.lock.etcd_version, step.addresses) if isinstance(step, ReleaseInEtcd) else step for step in planned
    ] == asked

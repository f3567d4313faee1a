"""A member that cannot start after a change gets the last working configuration, and no operation delays a repair."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import Any

import msgspec
import pytest

from pgherd.errors import Fault
from pgherd.facts.objects.pods import PodStatus
from pgherd.facts.objects.view import View
from pgherd.facts.records.last_working import record_name
from pgherd.facts.refusals import Refusals
from pgherd.facts.unknown import Unknown
from pgherd.observe.instances import instances
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import template_of
from pgherd.plan.members.last_working import DeleteRecord, plan_last_working
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply
from pgjobs.older_servers import TAG
from tests.pgherd.plan import upgrades
from tests.pgherd.plan.worlds import (
    ABSENT,
    CRASHING,
    KEY,
    LEADER,
    NOW,
    PREVIOUS,
    REPLICA,
    STARTING,
    One,
    applied,
    context,
    effects,
    lines,
    make_cluster,
    plan,
)
from tests.support.kube.operation_objects import operation

WRONG = {"env": [{"name": "TOKEN", "value": "wrong"}]}
BEFORE = {"env": [{"name": "TOKEN", "value": "s3cret"}]}
FRESH = "2026-03-02T12:00:00Z"
REFUSED = One(state="start failed", tags={"start_failed": "out of memory"})
RECREATE = ["recreate Pod/acid-demo-0"]


@dataclass
class Change:
    """The passes after a change to ``spec``. Only the record is carried from one to the next."""

    spec: dict[str, Any]
    secrets: dict[str, View] = field(default_factory=dict)

    @classmethod
    def begin(cls, spec: dict[str, Any] = WRONG, members: tuple[One, ...] = (LEADER,)) -> Change:
        change = cls({**BEFORE, **spec, "numberOfInstances": len(members)})
        change.run(change.at(0, *members, was=BEFORE))
        return change

    def at(self, seconds: float, *members: One, **around: Any) -> Cluster:
        cluster = make_cluster(members, **{"spec": self.spec, "was": self.spec, **around})
        children = {**cluster.observed.children, "Secret": {**cluster.observed.secrets, **self.secrets}}
        return seeing(replace(cluster, now=NOW + timedelta(seconds=seconds)), children=children)

    def run(self, cluster: Cluster) -> bool:
        """Run the pass, and return True if it gives up the change."""
        steps = list(plan_last_working(cluster))
        assert "s3cret" not in repr((steps, cluster.context.last_working))
        for step in steps:
            if isinstance(step, Apply):
                self.secrets = {record_name(KEY.name): applied(step.manifest)}
            elif isinstance(step, DeleteRecord):
                self.secrets = {}
        return any(isinstance(step, Apply) and not step.is_routine for step in steps)

    def fail(self) -> Change:
        assert [self.run(self.at(seconds, REFUSED)) for seconds in (1, 20, 21)] == [False, False, True]
        return self


def seeing(cluster: Cluster, **facts: Any) -> Cluster:
    observed = replace(cluster.observed, **facts)
    return replace(cluster, observed=observed, context=context(observed, cluster.config))


def with_containers(cluster: Cluster, *containers: dict[str, Any]) -> Cluster:
    """Give the last member these container statuses."""
    observed, pod = cluster.observed, list(cluster.observed.pods)[-1]
    status = msgspec.convert({**msgspec.to_builtins(pod.status), "containerStatuses": containers}, PodStatus)
    pod = msgspec.structs.replace(pod, status=status)
    (last,) = instances([pod], observed.patroni, "spilo-role")
    members = (*observed.instances[:-1], replace(last, status=observed.instances[-1].status))
    pods = {**observed.children["Pod"], pod.metadata.name: pod}
    return seeing(cluster, instances=members, children={**observed.children, "Pod": pods})


def container(name: str, restarts: int = 0, waiting: str = "") -> dict[str, Any]:
    state = {"waiting": {"reason": waiting}} if waiting else {"running": {"startedAt": FRESH}}
    return {"name": name, "restartCount": restarts, "state": state}


def digest(spec: dict[str, Any]) -> str:
    return template_of(make_cluster([LEADER], spec=spec).statefulset)


def test_the_record_exists_only_until_the_leader_works_with_the_change() -> None:
    assert not Change.begin({"postgresql": {"version": "18", "parameters": {"work_mem": "8MB"}}}).secrets
    assert not Change.begin(members=(CRASHING,)).secrets
    change = Change.begin()
    assert change.secrets
    assert not list(plan_last_working(change.at(1, LEADER.but(template=digest(BEFORE)))))
    change.run(change.at(2, LEADER))
    assert not change.secrets
    assert not list(plan_last_working(change.at(3, REFUSED)))


@pytest.mark.parametrize("answers_again", [True, False])
def test_a_change_during_a_silence_is_undone_only_if_the_leader_has_worked_since(answers_again):
    change = Change({**WRONG, "numberOfInstances": 1})
    silent = change.at(0, LEADER, was=BEFORE)
    unknown = Unknown("no answer")
    change.run(seeing(silent, patroni=unknown, instances=instances(list(silent.observed.pods), unknown, "spilo-role")))
    if answers_again:
        change.run(change.at(1, LEADER.but(template=digest(BEFORE))))
    assert any(change.run(change.at(seconds, REFUSED)) for seconds in (2, 30)) is answers_again
    assert template_of(change.at(31, REFUSED).statefulset) == digest(BEFORE if answers_again else WRONG)
    if not answers_again:
        change.run(change.at(32, LEADER))
        assert not change.secrets


def test_a_failed_change_is_undone_and_not_tried_again() -> None:
    change = Change.begin().fail()
    returning = seeing(change.at(22, REFUSED), rollout_wait_reason="others first")
    assert template_of(returning.statefulset) == digest(BEFORE)
    assert effects(plan_cluster(returning), "pods") == ["apply StatefulSet/acid-demo"]
    assert effects(plan_cluster(change.at(23, REFUSED.but(template=PREVIOUS), was=BEFORE))) == RECREATE
    assert lines(plan_cluster(change.at(9999, LEADER, was=BEFORE))) == [
        "the change of container postgres: env TOKEN is held back: acid-demo-0 did not start with it (PostgreSQL does "
        "not start: out of memory), so the members get their last working configuration. To fix: correct the manifest "
        "or the operator's configuration. To try the same change again: kubectl delete secret -n pg-demo "
        "acid-demo-last-working"
    ]


def test_a_correction_is_tried_unless_it_lacks_an_object() -> None:
    corrected = Change.begin().fail().at(30, REFUSED, spec={})
    assert template_of(corrected.statefulset) == digest({})
    named = replace(corrected.observed.named, missing=Fault("spec.env", "names a missing Secret", "create it"))
    assert template_of(seeing(corrected, named=named).statefulset) == digest(BEFORE)


def test_a_later_edit_that_never_reaches_the_statefulset_only_delays_the_return() -> None:
    change = Change.begin()
    for seconds in (1, 21, 22, 42):
        cluster = change.at(seconds, REFUSED, spec={})
        assert template_of(cluster.statefulset) == digest({})
        change.run(cluster)
    assert template_of(change.at(43, REFUSED, spec={}).statefulset) == digest(BEFORE)


def test_a_parameter_returns_to_the_value_that_the_server_ran_with() -> None:
    change = Change({"postgresql": {"version": "18", "parameters": {"max_connections": "90000", "work_mem": "8MB"}}})
    change.run(change.at(0, LEADER.but(pending=(("max_connections", "100", "90000"),))))
    patches = [step.patch for step in plan_cluster(change.fail().at(22, REFUSED)).effects if hasattr(step, "patch")]
    assert patches == [{"postgresql": {"parameters": {"max_connections": "100"}}}]


@pytest.mark.parametrize(
    ("member", "is_overdue"),
    [
        (STARTING, True),
        (One(role=""), True),
        (One(state="starting"), False),
        (One(state="stopped"), False),
        (One(state="creating replica"), False),
        (One(role="", label="master"), False),
    ],
)
def test_a_slow_start_gets_its_time(member: One, is_overdue: bool) -> None:
    change = Change.begin()
    assert [change.run(change.at(seconds, member.but(started=FRESH))) for seconds in (599, 600)] == [False, is_overdue]


@pytest.mark.parametrize(("quote", "fails"), [("exceeded quota", True), ("Internal error occurred: timeout", False)])
def test_a_refused_pod(quote: str, fails: bool) -> None:
    change, refusals = Change.begin(), Refusals({"uid-of-StatefulSet-acid-demo": quote})
    passes = [change.run(seeing(change.at(seconds, ABSENT), refusals=refusals)) for seconds in (1, 21)]
    assert passes == [False, fails]


def test_a_sidecar_counts_only_if_it_crashes_again_while_postgresql_runs() -> None:
    change, recovering = Change.begin(), One(state="starting")

    def gives_up(seconds: int, member: One, restarts: int) -> bool:
        containers = container("postgres"), container("exporter", restarts, "CrashLoopBackOff")
        return change.run(with_containers(change.at(seconds, member.but(started=FRESH)), *containers))

    assert not any([gives_up(1, recovering, 1), gives_up(60, recovering, 4), gives_up(70, LEADER, 4)])
    assert [gives_up(100, LEADER, 4), gives_up(110, LEADER, 5)] == [False, True]


def test_the_primary_waits_until_a_new_probe_has_spared_the_replica() -> None:
    change = Change.begin({"livenessProbe": {"tcpSocket": {"port": 1}}}, (LEADER, REPLICA))

    def at(seconds: int, restarts: int = 0) -> Cluster:
        cluster = change.at(seconds, LEADER.but(template=PREVIOUS), REPLICA)
        return with_containers(cluster, container("postgres", restarts))

    assert effects(plan_cluster(at(49))) == []
    assert effects(plan_cluster(at(50))) == ["switch over from acid-demo-0 to acid-demo-1"]
    assert [change.run(at(1, restarts=1)), change.run(at(31, restarts=2))] == [False, True]


@pytest.mark.parametrize(("replica", "fails"), [(REPLICA, True), (CRASHING, False)])
def test_a_replica_counts_if_it_worked_before(replica: One, fails: bool) -> None:
    change, leader = Change.begin(members=(LEADER, replica)), LEADER.but(template=PREVIOUS)
    assert [change.run(change.at(seconds, leader, REFUSED)) for seconds in (1, 21)] == [False, fails]


def test_no_member_returns_to_a_directory_that_lacks_rows() -> None:
    change = Change.begin({"volume": {"size": "5Gi", "subPath": "other"}})
    assert change.secrets
    change.run(change.at(1, REFUSED.but(label="master")))
    assert not change.secrets


@pytest.mark.parametrize(
    ("primary", "expected"),
    [(REFUSED, RECREATE), (CRASHING, RECREATE), (One(state="starting"), []), (One(role=""), [])],
)
@pytest.mark.parametrize("replica", [PREVIOUS, None])
def test_an_upgrade_lets_a_correction_through(primary: One, replica: str | None, expected: list[str]) -> None:
    running = operation("Upgrade", upgrades.NAME, status=upgrades.begun("check", "upgrade the primary"), to="18")
    members = [
        upgrades.says(primary, "run", "starting the new server", template=PREVIOUS),
        One(state="stopped", answers=False, template=replica),
    ]
    assert effects(plan(members, extra=[running]), "rolling update") == expected


def test_a_lazy_upgrade_does_not_keep_an_image_that_fails() -> None:
    broken = CRASHING.but(images={"postgres": "broken"})
    assert effects(plan([broken], options={"enable_lazy_spilo_upgrade": True}), "rolling update") == RECREATE


@pytest.mark.parametrize(("old", "new", "returns"), [("logical", "replica", True), ("replica", "logical", False)])
def test_only_a_lowered_wal_level_returns(old: str, new: str, returns: bool) -> None:
    change = Change({"postgresql": {"version": "18", "parameters": {"wal_level": new}}})
    change.run(change.at(0, LEADER.but(pending=(("wal_level", old, new),))))
    assert [change.run(change.at(seconds, REFUSED)) for seconds in (1, 21)] == [False, returns]
    assert change.at(22, REFUSED).context.postgresql.spec.postgresql.parameters == {"wal_level": "logical"}


def test_a_failed_parameter_of_the_pod_is_named() -> None:
    change = Change.begin({"postgresql": {"version": "18", "parameters": {"shared_buffers": "99MB"}}}).fail()
    (held,) = lines(plan_cluster(change.at(22, REFUSED)), "last working")
    assert "spec.postgresql.parameters.shared_buffers" in held


@pytest.mark.parametrize(("writer", "returns"), [("18.6", True), ("18.7", False)])
def test_no_member_returns_to_a_server_that_would_harm_the_data(writer: str, *, returns: bool) -> None:
    member, change = REFUSED.but(tags={**REFUSED.tags, TAG: writer}), Change.begin()
    assert [change.run(change.at(seconds, member)) for seconds in (1, 21)] == [False, returns]
    given_up = Change.begin().fail()
    assert (given_up.at(30, member).context.failed_change is not None) == returns

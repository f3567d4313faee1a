"""The last member of a cluster stops only after standby clusters and subscribers had their chance to reconnect."""

from __future__ import annotations

import json

import pytest

from pgherd.forecast.forecast import forecast
from pgherd.plan.steps import Apply
from pgherd.plan.stopping.consumers import PATIENCE
from pgjobs.keys import WAL_CONSUMERS
from tests.pgherd.plan.volumes.kept_claims import after, claims, deletion
from tests.pgherd.plan.worlds import CRASHING, LEADER, NOW, REPLICA, effects, lines, make_cluster, plan

RECORD = "record standby clusters and subscribers on PersistentVolumeClaim/pgdata-acid-demo-0"
SWITCH = "switch over from acid-demo-1 to acid-demo-0"
WAIT = "wait (the last member waits up to 60 s until it streams to acid-b)"
SECONDS = int(NOW.timestamp())


def sending(member, *names, state="streaming"):
    return member.but(senders=tuple((name, state) for name in names))


def recorded(**record):
    kept = claims(0, 1)
    kept[0]["metadata"]["annotations"] = {WAL_CONSUMERS: json.dumps(record)}
    return kept


def record_of(kept):
    return json.loads(kept[0]["metadata"].get("annotations", {}).get(WAL_CONSUMERS, "{}"))


def hibernation(kept, *members):
    """Plan one pass, and write its annotations to the claims."""
    made = plan(members, spec={"hibernated": True}, was={"numberOfInstances": len(members)}, extra=kept)
    after(made, kept)
    return made


def stops(steps):
    manifests = (step.manifest for step in steps if isinstance(step, Apply))
    return any(one["kind"] == "StatefulSet" and one["spec"]["replicas"] == 0 for one in manifests)


def test_a_hibernation_waits_for_the_standby_that_its_switchover_has_disconnected():
    kept = claims(0, 1)
    steps = effects(hibernation(kept, REPLICA, sending(LEADER, "acid-demo-0", "acid-b-0")), "pods")
    assert steps.index(RECORD) < steps.index(SWITCH)

    assert not stops(hibernation(kept, LEADER).steps)
    assert record_of(kept) == {"names": ["acid-b"], "waits_since": SECONDS}
    assert WAIT in lines(hibernation(kept, LEADER), "pods")
    assert WAIT in lines(hibernation(kept, sending(LEADER, "acid-b-0", state="catchup")), "pods")

    assert stops(hibernation(kept, sending(LEADER, "standby:acid-b-1")).steps)


def test_a_standby_that_keeps_its_stream_does_not_delay_the_stop():
    kept = claims(0)
    assert stops(hibernation(kept, sending(LEADER, "acid-b-0")).steps)
    assert record_of(kept)["names"] == ["acid-b"]


@pytest.mark.parametrize("last_member", [LEADER, LEADER.but(answers=False), CRASHING])
@pytest.mark.parametrize(("waited", "is_over"), [(PATIENCE - 1, False), (PATIENCE, True), (-3600, True)])
def test_the_wait_ends(last_member, waited, is_over):
    kept = recorded(names=["acid-b"], waits_since=SECONDS - waited)
    assert stops(hibernation(kept, last_member).steps) is is_over


@pytest.mark.parametrize(
    ("streams", "names"),
    [
        (["acid-demo-0", "pg_basebackup", "pgherd_copy_0a1b", "Patroni"], []),
        (["acid-demo-0", "orders_subscription"], ["orders_subscription"]),
        (["acid-demo-0", "standby:acid-demo-0"], ["acid-demo"]),
        (["acid-demo-0", "acid-demo-0"], ["acid-demo"]),
        (["acid-demo-1"], ["acid-demo"]),
    ],
)
def test_members_and_copies_are_no_consumers(streams, names):
    kept = claims(0, 1)
    hibernation(kept, REPLICA, sending(LEADER, *streams))
    assert record_of(kept).get("names", []) == names


def test_a_standby_between_two_timelines_is_awaited():
    kept = claims(0)
    assert not stops(hibernation(kept, sending(LEADER, "acid-b-0", state="startup")).steps)
    assert record_of(kept)["names"] == ["acid-b"]


def test_the_consumer_of_a_replica_is_not_awaited():
    kept = claims(0, 1)
    hibernation(kept, sending(LEADER, "acid-demo-1"), sending(REPLICA, "acid-b-0"))
    assert record_of(kept) == {}


def test_a_cluster_that_is_awake_has_no_record():
    kept = recorded(names=["acid-b"], waits_since=SECONDS - 3600)
    after(plan([sending(LEADER, "acid-b-0"), REPLICA], extra=kept), kept)
    assert record_of(kept) == {}


def test_a_wait_that_cannot_be_recorded_does_not_begin():
    assert stops(hibernation([], sending(LEADER, "acid-b-0", state="catchup")).steps)


def test_a_damaged_record_does_not_hold_the_hibernation():
    assert stops(hibernation(recorded(names=7), LEADER).steps)


def test_the_forecast_expects_the_standby_to_return():
    members = [REPLICA, sending(LEADER, "acid-demo-0", "acid-b-0")]
    cluster = make_cluster(members, spec={"hibernated": True}, was={"numberOfInstances": 2}, extra=claims(0, 1))
    steps = [one.step for one in forecast(cluster.observed, cluster.config, NOW).steps]
    assert [step.describe() for step in steps].count(RECORD) == 1
    assert stops(steps)


def test_a_deletion_waits_for_the_standby_that_its_switchover_has_disconnected():
    kept = claims(0, 1)

    def step(*members):
        made = deletion(list(members), extra=kept, without=["StatefulSet/acid-demo"])
        after(made, kept)
        return made

    steps = effects(step(REPLICA, sending(LEADER, "acid-demo-0", "acid-b-0")))
    assert steps.index(RECORD) < steps.index(SWITCH)

    step(LEADER)
    assert WAIT in lines(waiting := step(LEADER))
    assert effects(waiting) == []

    assert effects(step(sending(LEADER, "acid-b-0"))) == ["delete Pod/acid-demo-0"]


@pytest.mark.parametrize("consumers", [(), ("acid-b-0",)])
def test_a_forecast_does_not_take_a_stopped_replica_for_a_standby_cluster(consumers):
    members = [sending(LEADER, "acid-demo-1", *consumers), REPLICA]
    cluster = make_cluster(members, spec={"numberOfInstances": 0}, was={"numberOfInstances": 2}, extra=claims(0, 1))
    steps = [one.step.describe() for one in forecast(cluster.observed, cluster.config, NOW).steps]
    assert steps.count(RECORD) == len(consumers)

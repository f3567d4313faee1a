"""A member that does not answer or does not start is reported, whatever Patroni's store and the pod's readiness say."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.facts.instances import Instance
from pgherd.facts.key import Key
from pgherd.observe.members import Silences
from pgherd.patroni.answers import member_status
from pgherd.plan.leadership.handover import unfit
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import StatusFacts, derive_status
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, One, make_cluster, status_of

KEY = Key("default", "acid-demo")


def conditions(*members: One, **of_second: Any) -> list[str]:
    """Return Degraded and ReplicaService. All pods are ready, as they are without a readiness probe."""
    cluster = make_cluster(members)
    first, second, *others = (replace(instance, ready=True) for instance in cluster.observed.instances)
    observed = replace(cluster.observed, instances=(first, replace(second, **of_second), *others))
    facts = StatusFacts(observed, plan_cluster(cluster), len(members), previous={"PostgresClusterStatus": "Running"})
    found = {one["type"]: one for one in derive_status(facts, NOW.isoformat())["conditions"]}
    return [f"{found[kind]['status']} {found[kind]['message']}".strip() for kind in ("Degraded", "ReplicaService")]


def test_a_member_that_is_starting_does_not_serve() -> None:
    assert conditions(LEADER, REPLICA.but(state="starting"), REPLICA) == [
        "True acid-demo-1 is not healthy (starting)",
        "True Service acid-demo-repl leads to acid-demo-2; selected, but not serving: acid-demo-1",
    ]


def test_a_member_knows_its_state_before_the_others() -> None:
    own = status_of(REPLICA.but(state="restarting"), "acid-demo-1", "18")
    degraded, service = conditions(LEADER, REPLICA, status=own)
    assert degraded == "True acid-demo-1 is not healthy (restarting)"
    assert service.startswith("False Service acid-demo-repl leads to no pod that serves")


def test_a_replica_in_failsafe_mode_gets_no_switchover() -> None:
    """It would leave the released lock alone for up to ``ttl``, and no client could write."""
    observed = make_cluster([LEADER, REPLICA]).observed
    leader, replica = observed.instances
    answer = {"state": "running", "role": "replica", "replication_state": "streaming"}
    assert unfit(replace(observed, instances=(leader, replace(replica, status=member_status(answer))))) == {}
    own = member_status(answer | {"failsafe_mode_is_active": True})
    assert "failsafe" in unfit(replace(observed, instances=(leader, replace(replica, status=own))))[replica.name]


def test_only_a_lasting_silence_is_reported() -> None:
    members = LEADER, REPLICA.but(answers=False)
    assert conditions(*members, silent_for=5.0) == ["False", "True Service acid-demo-repl leads to acid-demo-1"]
    degraded, service = conditions(*members, silent_for=31.0)
    assert degraded == "True acid-demo-1 (does not answer)"
    assert service.startswith("False ")


def test_a_silence_ends_with_an_answer_or_a_new_pod() -> None:
    silences, silent = Silences(), Instance("acid-demo-1", 1, "uid", running=True)
    well = replace(silent, status=status_of(REPLICA, silent.name, "18"))
    without_server = replace(silent, status=status_of(REPLICA.but(state="unknown"), silent.name, "18"))
    seen = (silent, without_server, well, silent, replace(silent, uid="new"), replace(silent, running=False))
    lengths = [silences.note(KEY, [instance], 10.0 * at)[0].silent_for for at, instance in enumerate(seen)]
    assert lengths == [0, 10, None, 0, 0, None]


RESTARTED = REPLICA.but(restarts=1)


@pytest.mark.parametrize("member", [RESTARTED, REPLICA.but(label="")], ids=["new container", "new pod"])
def test_the_state_that_a_dead_patroni_has_left_does_not_count(member: One) -> None:
    degraded, _ = conditions(LEADER, member.but(answers=False))
    assert degraded == "True acid-demo-1 is not healthy (has not answered since its container started)"
    degraded, _ = conditions(LEADER, member, status=member_status({"state": "stopped"}))
    assert degraded == "True acid-demo-1 is not healthy (stopped)"
    assert conditions(LEADER, member)[0] == "False"


@pytest.mark.parametrize("state", ["running", "in archive recovery"])
def test_a_restarted_replica_is_reported_until_it_streams(state: str) -> None:
    """A previous primary runs on its old timeline before it is rewound."""
    assert conditions(LEADER, RESTARTED.but(state=state))[0] == "True acid-demo-1 (does not stream)"


def test_each_container_must_answer_once() -> None:
    silences, silent = Silences(), RESTARTED.but(answers=False)
    seen = (silent, RESTARTED, silent, silent, silent.but(restarts=2))
    noted = (silences.note(KEY, make_cluster([LEADER, member]).observed.instances, 0.0) for member in seen)
    assert [replica.is_healthy for _, replica in noted] == [False, True, True, True, False]

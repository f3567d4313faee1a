"""A WAL volume comes and goes in stages, and its claims are as safe as those of the data."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.desired.patroni.wal_space import wal_space_fault
from pgherd.plan.deletion.tear_down import is_ours
from pgherd.plan.volumes.disk_space import disk_space_conditions
from pgjobs.wal_volume import Stage
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.claims import bound_claim, claim
from tests.pgherd.plan.life import Life
from tests.pgherd.plan.wal_volumes import run_until, running, stages
from tests.pgherd.plan.worlds import LEADER, PREVIOUS, REPLICA, effects, lines, make_cluster, observed, plan

WITH = {"walVolume": {"size": "3Gi"}}
ABLE = {"walVolume": {"stage": "absent"}}
PAIR = [LEADER.but(tags=ABLE), REPLICA.but(tags=ABLE)]


def wal_claims(life: Life) -> int:
    return sum(name.startswith("pgwal") for name in life.world.observed.all_claims)


@pytest.mark.parametrize("members", [1, 3])
def test_adding_and_removing_take_two_rounds_each(members: int) -> None:
    life = running(members)
    life.change(**WITH)
    assert run_until(life, *["prepare"] * members) == list(range(members))
    assert len(run_until(life, *["use"] * members)) == members
    life.change(walVolume=None)
    run_until(life, *["vacate"] * members)
    assert wal_claims(life) == members
    life.settle()
    assert (stages(life), wal_claims(life)) == (["absent"] * members, 0)


def test_a_higher_pod_that_disappears_returns_before_the_rollout_continues() -> None:
    life = running(3)
    life.change(**WITH)
    run_until(life, "prepare", "absent", "absent")
    life.world.end_pod("acid-demo-2")
    assert run_until(life, "prepare", "absent") == []
    assert run_until(life, "prepare", "absent", "absent") == []
    run_until(life, "use", "use", "use")


@pytest.mark.long
@pytest.mark.parametrize(
    ("change", "end"), [({"walVolume": None}, ["absent"] * 3), ({"numberOfInstances": 1}, ["use"])]
)
def test_another_change_in_the_first_round(change: dict[str, Any], end: list[str]) -> None:
    life = running(3)
    life.change(**WITH)
    run_until(life, "prepare", "absent", "absent")
    life.change(**change)
    life.settle()
    assert stages(life) == end


def test_the_volume_stays_until_each_member_reports_it_empty() -> None:
    life = running(1, **WITH)
    life.change(walVolume=None)
    run_until(life, "vacate")
    while life.everything_happens():
        pass
    life.world.observed.instances[0].member.tags["walVolume"]["directories"] = 1
    assert "acid-demo-0 still has WAL" in lines(life.plan(), "WAL volume")[-1]
    assert effects(life.plan(), "pods", "WAL volume") == []
    life.answers = False
    assert effects(life.plan(), "pods", "WAL volume") == []


def test_a_cluster_on_kept_claims_gets_their_wal_back() -> None:
    kept = claim("pgwal-acid-demo-0", "3Gi")
    assert make_cluster([], without="everything", extra=[kept]).context.wal.stage is Stage.ABSENT, "the user's claim"
    kept["metadata"]["annotations"] = {"pgherd.io/wal-volume": "true"}
    assert make_cluster([], without="everything", extra=[kept]).context.wal.stage is Stage.VACATE


@pytest.mark.parametrize(
    ("members", "spec", "reason"),
    [
        ([LEADER, REPLICA], {}, "the image of acid-demo-0 does not support"),
        ([PAIR[0], PAIR[1].but(state="starting")], {}, "acid-demo-1 is not healthy"),
        ([PAIR[0], REPLICA.but(tags={**ABLE, "nofailover": True})], {}, "no member can take over"),
        (PAIR, {"maintenanceWindows": ["01:00-02:00"]}, "the next maintenance window"),
        (PAIR, {"walVolume": {"size": "2Gi"}}, "write 3Gi or more"),
    ],
)
def test_the_claim_template_waits_until_the_rollout_can_finish(members, spec, reason) -> None:
    made = plan(members, spec=WITH | spec, was={}, options={"maintenance_window_operations": ["rolling_update"]})
    assert reason in lines(made, "WAL volume")[-1]
    assert effects(made, "pods", "rolling update") == []


def test_the_parameters_decide_the_least_size() -> None:
    server = {"version": "17", "parameters": {"max_wal_size": "4GB", "wal_keep_size": "2048"}}
    assert "10Gi" in str(wal_space_fault(make_cluster(PAIR, spec={**WITH, "postgresql": server}).context))


def test_a_filling_wal_volume_grows_alone_and_is_named() -> None:
    tags = {"volume": {"size": 5000, "used": 10}, "walVolume": {"stage": "use", "size": 3000, "used": 85}}
    claims = [bound_claim(0), claim("pgwal-acid-demo-0", "3Gi")]
    around = {"spec": {"volume": {"size": "5Gi"}, "walVolume": {"size": "3Gi", "maxSize": "9Gi"}}, "extra": claims}
    grown = effects(plan([LEADER.but(tags=tags)], **around), "volumes")
    assert grown == ["grow from 3Gi to 4Gi on PersistentVolumeClaim/pgwal-acid-demo-0"]
    (condition,) = disk_space_conditions(observed([LEADER.but(tags=tags)], **around))
    assert condition.message == "acid-demo-0 has used over 85 % of its WAL volume"


def test_a_deleted_wal_claim_keeps_the_only_pod() -> None:
    claims = [bound_claim(0), bound_claim(0, marked=True, name="pgwal-acid-demo-0")]
    (held,) = lines(plan([LEADER.but(template=PREVIOUS)], spec=WITH, extra=claims), "rolling update")
    assert "pgwal-acid-demo-0 is marked for deletion, and may hold the last copy" in held


def test_wal_claims_belong_to_their_cluster_but_are_no_members() -> None:
    assert is_ours("PersistentVolumeClaim", "pgwal-acid-demo-0", "acid-demo", configuration())
    assert not observed([], without="everything", extra=[claim("pgwal-acid-demo-0", "3Gi")]).claims

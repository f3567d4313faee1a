"""A cluster that is recreated on its kept volumes starts from the newest one, or asks the user."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.facts.secret import Secret
from pgherd.patroni.login import api_password
from pgherd.planning.passes import plan_tear_down
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.desired.golden.files import PASSWORD
from tests.pgherd.plan.volumes.kept_claims import KEEP, LED, after, claims, deletion
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, SYNC, One, deleted, effects, lines, observed, plan

ASLEEP, POSTPONED = "pgherd.io/asleep", "pgherd.io/switchover-postponed"
SWITCH = "switch over from acid-demo-1 to acid-demo-0"
MARK = "mark as the newest data on PersistentVolumeClaim/pgdata-acid-demo-1"


def test_a_new_cluster_starts_member_0_alone_if_it_was_the_last_leader() -> None:
    def first_members(kept: list[dict[str, Any]]) -> int:
        made = plan([], spec={"numberOfInstances": 2}, extra=kept, without="everything")
        manifests = (getattr(step, "manifest", {}) for step in made.effects)
        return next(one["spec"]["replicas"] for one in manifests if one.get("kind") == "StatefulSet")

    assert first_members(after(deletion([LEADER, REPLICA]), claims(0, 1))) == 1
    assert first_members(claims(0, 1)) == 2, "without a mark, any volume may be the newest"


def test_member_0_does_not_start_alone_after_a_failover_during_the_deletion() -> None:
    kept = after(deletion([LEADER, REPLICA]), claims(0, 1))
    assert ASLEEP in kept[0]["metadata"]["annotations"]
    kept = after(deletion([REPLICA.but(state="stopped"), LEADER], extra=kept), kept)
    assert [one["metadata"]["annotations"] for one in kept] == [{LED: "0"}, {LED: "1"}]
    assert effects(plan([], spec={"numberOfInstances": 2}, extra=kept, without="everything"), "pods") == []


def test_the_leader_switches_over_to_the_member_that_would_start_first() -> None:
    made = deletion([REPLICA, LEADER])
    assert lines(made) == [
        f"{MARK} (acid-demo-1 was the leader when the cluster was deleted, and the volumes stay)",
        f"{SWITCH} (the cluster was deleted, its volumes stay, and a new one would start with acid-demo-0)",
        "wait (switching over to member 0 first)",
    ]


def test_patroni_is_asked_once_and_with_the_password_of_its_api() -> None:
    """A refusal does not block the deletion forever."""
    assert effects(deletion([REPLICA, LEADER], extra=claims(0, 1, member_1="1"))) == ["delete StatefulSet/acid-demo"]
    seen = observed([REPLICA, LEADER], metadata=deleted(), extra=claims(0, 1))
    (password,) = plan_tear_down(seen, configuration(**KEEP), NOW).target.patroni
    assert password == api_password(Secret(PASSWORD))


@pytest.mark.parametrize("first", [REPLICA.but(lag=10**9), REPLICA.but(state="starting"), REPLICA.but(timeline=9)])
def test_the_newest_volume_is_marked_when_member_0_is_behind(first: One) -> None:
    assert effects(deletion([first, LEADER.but(timeline=3)]))[:2] == [MARK, "delete StatefulSet/acid-demo"]
    marked = claims(0, 1, member_1="3")
    assert effects(deletion([first, LEADER.but(timeline=3)], extra=marked)) == ["delete StatefulSet/acid-demo"]


def test_the_volume_of_a_member_that_is_being_promoted_is_marked() -> None:
    """That member leads and has rows that member 0 may lack."""
    assert effects(deletion([REPLICA, LEADER.but(in_recovery=True)])) == [MARK, "delete StatefulSet/acid-demo"]


@pytest.mark.parametrize(
    ("members", "around"),
    [
        ([LEADER], {"extra": claims(0)}),
        ([REPLICA, LEADER], {"options": {"enable_last_copy_deletion": True}}),
        ([REPLICA, LEADER.but(state="stopped")], {}),
        ([REPLICA, LEADER], {"patroni": "no answer"}),
    ],
    ids=["one volume", "the volumes go", "no healthy leader", "unknown"],
)
def test_otherwise_the_cluster_is_deleted_as_usual(members: list[One], around: dict[str, Any]) -> None:
    assert effects(deletion(members, **around)) == ["delete StatefulSet/acid-demo"]


def test_the_other_replicas_go_first_if_member_0_is_not_synchronous() -> None:
    """Only a synchronous standby can take over, and Patroni chooses member 0 once it is the last replica."""
    synchronous = {"spec": {"numberOfInstances": 3, "patroni": {"synchronous_mode": True}}}
    first = deletion([REPLICA, LEADER, SYNC], extra=claims(0, 1, 2), **synchronous)
    assert effects(first) == [MARK, "delete StatefulSet/acid-demo"]
    assert first.effects[0].patch == {"metadata": {"annotations": {LED: "1", POSTPONED: "true"}}}

    marked = claims(0, 1, 2, member_1="1")
    marked[1]["metadata"]["annotations"][POSTPONED] = "true"
    later = {"extra": marked, "without": ["StatefulSet/acid-demo"], **synchronous}
    assert effects(deletion([REPLICA, LEADER, SYNC], **later)) == ["delete Pod/acid-demo-2"]
    assert effects(deletion([REPLICA, LEADER], **later)) == []
    ready = deletion([SYNC, LEADER], **later)
    assert effects(ready) == [MARK, SWITCH]
    assert ready.effects[0].patch == {"metadata": {"annotations": {POSTPONED: None}}}, "it is tried once"
    for never in (REPLICA.but(tags={"nosync": True}), REPLICA.but(state="starting"), REPLICA.but(lag=10**9)):
        assert effects(deletion([never, LEADER], **later)) == [MARK, "delete Pod/acid-demo-0"]


@pytest.mark.parametrize("timeline", [2, 4, 5], ids=["after an upgrade", "the same timeline", "a later timeline"])
@pytest.mark.parametrize("leader", [0, 1])
def test_a_later_leader_overrules_an_older_mark(leader: int, timeline: int) -> None:
    """An older mark must neither block member 0 nor let it start without the leader's rows."""
    members = [REPLICA.but(timeline=timeline, lag=10**9)]
    members.insert(leader, LEADER.but(timeline=timeline))
    older = {f"member_{1 - leader}": "4"}
    made = deletion(members, extra=claims(0, 1, **older))
    assert made.effects[0].name == f"pgdata-acid-demo-{leader}"

    kept = after(made, claims(0, 1, **older))
    assert effects(deletion(members, extra=kept)) == ["delete StatefulSet/acid-demo"], "the mark is written once"
    recreated = plan([], spec={"numberOfInstances": 2}, extra=kept, without="everything")
    assert bool(effects(recreated, "pods")) is (leader == 0)


@pytest.mark.parametrize(
    ("extra", "why"),
    [
        (claims(0, 1), None),
        (claims(0, 1, member_0="4", member_1="3"), None),
        (claims(0, 1, member_1="odd"), None),
        (claims(0, 1, member_1="3"), "acid-demo-1 was the leader when the earlier cluster was deleted"),
        (claims(0, 1, 2, member_1="3", member_2="10"), "acid-demo-2 was the leader when"),
        (claims(1, 2), "pgdata-acid-demo-1, pgdata-acid-demo-2 remain from an earlier cluster"),
    ],
)
@pytest.mark.parametrize("statefulset", [False, True])
def test_a_new_cluster_of_the_name_asks_before_rows_are_lost(extra: Any, why: str | None, statefulset: bool) -> None:
    """This includes a cluster that was first created without members."""
    around = {"was": {"numberOfInstances": 0}} if statefulset else {"without": "everything"}
    made = plan([], spec={"numberOfInstances": 2}, extra=extra, **around)
    blocked = [one for one in made.blocked if one.what == "the start of the members"]
    assert bool(effects(made, "pods")) is (why is None)
    assert [(one.alarm, why in one.because) for one in blocked if why] == ([(True, True)] if why else [])
    none = plan([], spec={"numberOfInstances": 0}, extra=extra, without="everything")
    assert effects(none, "pods") == ["create StatefulSet/acid-demo"]


def test_running_members_need_no_confirmation() -> None:
    """Patroni's state already names the leader."""
    made = plan([LEADER, REPLICA], extra=claims(0, 1, member_1="3"), without=["StatefulSet/acid-demo"])
    assert effects(made, "pods") == ["create StatefulSet/acid-demo"]


def test_a_refusal_names_every_mark_that_must_be_removed() -> None:
    """The older mark would otherwise cause a second refusal, whose advice overwrites the newest data."""
    kept = claims(0, 1, 2, member_1="3", member_2="2")
    (blocked,) = plan([], spec={"numberOfInstances": 2}, extra=kept, without="everything").blocked
    assert "with a copy of pgdata-acid-demo-1," in blocked.because
    assert blocked.because.endswith(f"{LED} from pgdata-acid-demo-1, pgdata-acid-demo-2")


@pytest.mark.parametrize(("member", "starts"), [(LEADER, True), (REPLICA.but(state="running"), False)])
def test_a_hibernation_overrules_an_older_mark_only_if_member_0_leads(member: One, starts: bool) -> None:
    kept = claims(0, 1, member_1="3")
    made = plan([member], spec={"hibernated": True}, was={"numberOfInstances": 1}, extra=kept)
    assert ASLEEP in after(made, kept)[0]["metadata"]["annotations"]
    assert bool(effects(plan([], spec={"numberOfInstances": 2}, extra=kept, without="everything"), "pods")) is starts


def test_marks_are_removed_when_member_0_leads_again() -> None:
    """Those that a release has left on a running cluster stay, because an update of the operator changes nothing."""
    kept = claims(0, 1, member_0="4", member_1="3")
    assert plan([LEADER, REPLICA], extra=kept).effects == ()
    kept[0]["metadata"]["annotations"][ASLEEP] = "true"
    made = plan([LEADER], extra=kept)
    assert [step.name for step in made.effects] == ["pgdata-acid-demo-1", "pgdata-acid-demo-0"]
    assert [one["metadata"]["annotations"] for one in after(made, kept)] == [{}, {}]

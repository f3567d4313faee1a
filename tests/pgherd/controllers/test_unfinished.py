"""Tracking of the clusters whose change is still in progress between two passes."""

from __future__ import annotations

import json

import pytest

from pgherd.controllers.schedule import PassEnd
from pgherd.controllers.unfinished import Unfinished, is_unfinished, unseen_for
from pgherd.errors import Invalid, Overloaded, PgherdError
from pgherd.plan.planner import plan_cluster
from pgherd.planning.passes import PlannedPass
from tests.pgherd.plan.worlds import KEY, LEADER, PREVIOUS, REPLICA, One, make_cluster
from tests.support.kube.operation_objects import operation

AT_REST = [LEADER, REPLICA]
REFUSED, BUSY = Invalid("refused", code=422), Overloaded("busy", code=503)


@pytest.mark.parametrize(
    ("members", "errors", "end", "unfinished"),
    [
        (AT_REST, [], {}, False),
        (AT_REST, [], {"changed": True}, True),
        (AT_REST, [], {"heard": True}, True),
        ([LEADER, REPLICA.but(template=PREVIOUS), REPLICA.but(lag=None)], [], {}, True),
        ([LEADER, REPLICA.but(state="starting")], [], {}, True),
        (AT_REST, [BUSY], {}, True),
        (AT_REST, [REFUSED], {"changed": True}, False),
        (AT_REST, [BUSY, REFUSED], {}, False),
    ],
    ids=["at rest", "changed", "older answer", "waits", "starts", "busy server", "refused", "one refused"],
)
def test_states_that_need_another_pass(
    members: list[One], errors: list[PgherdError], end: dict[str, bool], unfinished: bool
) -> None:
    seen = make_cluster(members)
    planned = PlannedPass(seen.observed, plan_cluster(seen), seen.context)
    assert is_unfinished(planned, PassEnd(errors, **end)) is unfinished


def test_an_upgrade_that_waits_for_approval_counts_as_finished() -> None:
    """Otherwise programs that wait for "idle" would also wait for that user."""
    kept = {"pgherd.io/former-data": json.dumps({"version": "18", "identifier": "7"})}
    said = "acid-demo-1 keeps previous data. To fix: pgherd upgrade acid-demo --confirm, or --back"
    request = operation("Upgrade", "upgrade", status={"phase": "Pending", "message": said}, to="18")
    versions = {name: {"postgresql": {"version": number}} for name, number in (("spec", "18"), ("was", "17"))}
    seen = make_cluster([LEADER, REPLICA.but(annotations=kept)], extra=[request], **versions)
    planned = PlannedPass(seen.observed, plan_cluster(seen), seen.context)
    assert said in [blocked.because for blocked in planned.plan.blocked]
    assert not is_unfinished(planned, PassEnd([]))


def test_a_stalled_cluster_counts_as_finished_until_it_changes() -> None:
    unfinished, patience = Unfinished(), 600.0
    assert unfinished.since(KEY, patience) is None
    unfinished.note(KEY, 1, moved=True)
    begun = unfinished.since(KEY, patience)
    assert begun is not None
    long_ago = unfinished.notes[KEY]._replace(since=begun - 1000, moved=begun - 1000)
    for generation, moved, expected in ((1, False, None), (1, True, begun - 1000), (2, False, begun - 1000)):
        unfinished.notes[KEY] = long_ago
        unfinished.note(KEY, generation, moved=moved)
        assert unfinished.since(KEY, patience) == expected
    unfinished.rest(KEY)
    assert unfinished.since(KEY, patience) is None


def test_a_change_that_is_not_visible_yet_is_unfinished() -> None:
    """A second after a parameter change the cluster appears settled, because the members have not read it yet."""
    slow = {"patroni": {"loop_wait": 7}}
    asked = {"postgresql": {"version": "18", "parameters": {"max_connections": "141"}}}
    seen = make_cluster(AT_REST, spec={**slow, **asked}, was=slow)
    changed = PlannedPass(seen.observed, plan_cluster(seen), seen.context)
    assert unseen_for(changed, PassEnd(changed=True)) == 9
    assert unseen_for(changed, PassEnd()) == 0
    unfinished = Unfinished()
    unfinished.follow(changed, PassEnd(changed=True))
    unfinished.rest(KEY)
    begun = unfinished.since(KEY, 0.0)
    assert begun is not None
    unfinished.notes[KEY] = unfinished.notes[KEY]._replace(until=begun)
    assert unfinished.since(KEY, 600.0) is None

"""Diverged commits are guarded like previous data, and ``Recovered`` reports them until the user gives them up."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

import pytest

from pgherd.facts.patroni_state import PatroniState
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.confirm import confirm, due_confirmations
from pgherd.plan.operations.operations import queue
from pgherd.plan.operations.previous_data import kept_already, why_not_move
from pgherd.plan.operations.steps import DeletePreviousData
from pgherd.plan.previous_data.decision import Cause, Deletion
from pgherd.plan.previous_data.guard import why_not_delete
from pgherd.plan.previous_data.records import records_of
from pgherd.plan.status.recovery_reports import recovery_conditions
from pgjobs.cutover import DeletionArguments
from pgjobs.diverged import TAG, Diverged
from pgjobs.keys import KEPT_COPIES, PREVIOUS_DATA
from tests.pgherd.plan.claims import bound_claim
from tests.pgherd.plan.upgrades import ANY
from tests.pgherd.plan.worlds import ABSENT, CRASHING, LEADER, NOW, REPLICA, One, make_cluster, seeing
from tests.support.kube.operation_objects import operation

FIRST = Diverged("0a1b2c3d", "2026-03-01T00:00:00Z", "20 commits after 0/3000148", "18")
SECOND = FIRST._replace(name="ffffffff", since="2026-03-02T00:00:00Z")
STORED = {"identifier": FIRST.name, "rows": "unique", "since": FIRST.since, "diverged": FIRST.commits}
RELEASE = f"acid-demo --confirm --diverged {FIRST.name}"


def keeping(*reports: Diverged) -> One:
    return REPLICA.but(tags={TAG: [report._asdict() for report in reports]})


def cluster_with(replica: One, stored: Sequence[dict[str, Any]] = (), *operations: Any) -> Cluster:
    claims = [bound_claim(0), bound_claim(1, annotations={KEPT_COPIES: json.dumps(stored)} if stored else {})]
    cluster = make_cluster([LEADER, replica], extra=[ANY, *claims, *operations])
    return seeing(cluster, patroni_state=PatroniState(identifier="7"))


def confirmed(replica: One, stored: Sequence[dict[str, Any]] = (), **arguments: str) -> Any:
    cluster = cluster_with(replica, stored, operation("Confirm", **arguments))
    return confirm(cluster, next(one for one in cluster.observed.operations or () if one.spec.action == "Confirm"))


def deleted(progress: Any) -> list[tuple[Any, bool]]:
    steps = (
        step.request.arguments_as(DeletionArguments) for step in progress.act if isinstance(step, DeletePreviousData)
    )
    return [(arguments.identifiers, arguments.diverged) for arguments in steps]


@pytest.mark.parametrize("replica", [keeping(FIRST), ABSENT, CRASHING])
@pytest.mark.parametrize("cause", Cause)
def test_nothing_deletes_a_copy_without_its_name(replica: One, cause: Cause) -> None:
    observed = cluster_with(replica, [STORED]).observed
    assert why_not_delete(observed, {"acid-demo-1"}, Deletion(cause, NOW)).endswith(RELEASE)


def test_the_record_ends_when_the_member_serves_without_the_copy() -> None:
    observed = cluster_with(keeping(SECOND), [STORED]).observed
    assert [copy.identifier for copy in records_of(observed, "acid-demo-1")] == [SECOND.name]


def test_a_copy_holds_back_a_move_but_no_restore() -> None:
    cluster = cluster_with(keeping(FIRST))
    assert why_not_move(cluster).endswith(RELEASE)
    assert not kept_already(cluster, "restore")
    assert kept_already(cluster_with(keeping(FIRST._replace(lacks=32))), "restore").endswith(RELEASE)


def test_a_confirmation_deletes_only_what_it_means() -> None:
    previous = {PREVIOUS_DATA: json.dumps({"version": "18", "identifier": "6"})}
    replica = keeping(FIRST, SECOND).but(annotations=previous)
    assert deleted(confirmed(replica, diverged=FIRST.name)) == [((FIRST.name,), True)]
    assert deleted(confirmed(replica)) == [(("6",), False)]
    assert confirmed(replica, diverged="6").message.startswith("no member keeps diverged data named 6")


def test_the_copy_of_an_absent_member_is_deleted_when_it_returns() -> None:
    assert "is given up" in confirmed(ABSENT, [STORED], diverged=FIRST.name).message
    given_up = [STORED | {"rows": "given up", "expires": SECOND.since}]
    assert not list(recovery_conditions(cluster_with(ABSENT, given_up).observed, {}))
    assert len(list(due_confirmations(cluster_with(keeping(FIRST, SECOND), given_up)))) == 1
    assert deleted(confirmed(keeping(FIRST, SECOND), given_up, expired="true")) == [((FIRST.name,), True)]
    assert not list(due_confirmations(cluster_with(keeping(FIRST), [STORED])))


def test_giving_up_waits_for_no_operation() -> None:
    """This rebuild waits for the member, and the member for the confirmation."""
    began = {"phase": "Running", "startTime": "2026-03-02T11:59:40Z"}
    rebuild = operation("Rebuild", "earlier", member="acid-demo-1", status=began, created="11:59:00")
    replica = keeping(FIRST._replace(lacks=32)).but(state="stopped")
    turns = queue(cluster_with(replica, (), rebuild, operation("Confirm", diverged=FIRST.name)), lambda _: "")
    assert turns[0].holds_queue
    assert deleted(turns[1].progress) == [((FIRST.name,), True)]


def test_the_condition_names_each_copy_and_ends_with_the_last() -> None:
    (found,) = recovery_conditions(cluster_with(keeping(SECOND, FIRST)).observed, {})
    assert (found.status, found.reason) == (False, "CommitsSetAside")
    assert found.message.startswith("acid-demo-1 has set aside 20 commits after 0/3000148.")
    assert "Further copies: ffffffff on acid-demo-1." in found.message
    assert found.message.endswith(RELEASE)
    known = {"type": "Recovered", "status": "False", "reason": found.reason, "message": found.message}
    previous = {"conditions": [known | {"lastTransitionTime": FIRST.since}]}
    assert not list(recovery_conditions(cluster_with(REPLICA).observed, previous))


def test_a_rewind_that_waits_goes_first() -> None:
    (found,) = recovery_conditions(cluster_with(keeping(SECOND._replace(lacks=32), FIRST)).observed, {})
    assert (found.status, found.reason) == (False, "RewindWaits")
    assert "needs 32 MiB more" in found.message
    assert "increase spec.volume.size" in found.message
    assert found.message.endswith(SECOND.name)

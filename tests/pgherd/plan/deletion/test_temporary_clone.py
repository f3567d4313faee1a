"""A temporary clone is deleted completely when it expires; no other cluster ever is."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from pgherd.plan.plan import Plan
from pgherd.plan.steps import Apply, Delete, PatchObject
from pgherd.planning.passes import plan_tear_down
from pgjobs.keys import CLONE_LIFETIME, CLONE_REFRESH, CLONE_UNTIL, CREATED_FOR_CLONE
from tests.pgherd.desired.contexts import configuration, manifest
from tests.pgherd.plan.worlds import KEY, LEADER, NOW, REPLICA, deleted, lines, observed, plan

UID = manifest()["metadata"]["uid"]
OVER = (NOW - timedelta(minutes=1)).isoformat()
AHEAD = (NOW + timedelta(minutes=1)).isoformat()
CONFIRMED = {"delete_annotation_date_key": "delete-date", "delete_annotation_name_key": "delete-name"}


def claim(*, made_for: str = "", ordinal: int = 0) -> dict[str, Any]:
    annotations = {CREATED_FOR_CLONE: made_for} if made_for else {}
    name = f"pgdata-{KEY.name}-{ordinal}"
    metadata = {"name": name, "labels": {"cluster-name": KEY.name}, "annotations": annotations}
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata}


def end(*claims: dict[str, Any], until: str = OVER, more: Any = None, **options: Any) -> Plan:
    return plan([LEADER], extra=claims, metadata={"annotations": {CLONE_UNTIL: until, **(more or {})}}, options=options)


def test_it_is_deleted_after_its_expiry_and_only_as_observed() -> None:
    assert lines(end(claim(made_for=UID), until=AHEAD), "clone expiry") == []
    (step,) = [
        step for step in end(claim(made_for=UID)).steps if isinstance(step, Delete) and step.kind == "postgresql"
    ]
    assert (step.kind, step.name, step.uid, step.resource_version) == ("postgresql", KEY.name, UID, "5")


def test_the_lifetime_begins_when_the_clone_is_ready() -> None:
    (step,) = [
        one for one in end(claim(made_for=UID), more={CLONE_LIFETIME: "7200"}).steps if one.reason.endswith("is ready")
    ]
    until = f"{NOW + timedelta(hours=2):%Y-%m-%dT%H:%M:%SZ}"
    assert step.patch == {"metadata": {"annotations": {CLONE_UNTIL: until, CLONE_LIFETIME: None}}}


@pytest.mark.parametrize(("hours", "copying", "stays"), [(1, "", True), (30, "restoring", True), (30, "", False)])
def test_a_clone_that_is_not_ready_is_deleted_only_when_it_has_failed(hours: int, copying: str, stays: bool) -> None:
    annotations = {CLONE_UNTIL: (NOW - timedelta(hours=hours)).isoformat(), CLONE_LIFETIME: "45"}
    member = REPLICA.but(state="running custom bootstrap script", tags={"copying": copying})
    made = plan([member], extra=[claim(made_for=UID)], metadata={"annotations": annotations})
    assert (lines(made, "clone expiry") == []) is stays


@pytest.mark.parametrize(
    "claims",
    [
        pytest.param([claim()], id="the annotation was written on a cluster that lives"),
        pytest.param([claim(made_for="of-another")], id="the volumes are of another look"),
        pytest.param([], id="a member runs, and no volume of it is seen"),
        pytest.param([claim(), claim(made_for=UID, ordinal=1)], id="one member was added since"),
    ],
)
def test_a_cluster_that_was_not_created_as_a_temporary_clone_stays(claims: list[dict[str, Any]]) -> None:
    made = end(*claims)
    assert not [step for step in made.steps if isinstance(step, Delete) and step.kind == "postgresql"]
    assert "its volumes were not created for a temporary clone" in lines(made, "clone expiry")[0]


@pytest.mark.parametrize("until", ["soon", "2020-01-01T00:00:00", ""])
def test_an_invalid_time_deletes_nothing(until: str) -> None:
    made = end(claim(made_for=UID), until=until)
    assert not [step for step in made.steps if isinstance(step, Delete) and step.kind == "postgresql"]
    assert "must be a time with a time zone" in lines(made, "clone expiry")[0]


def test_its_volumes_are_marked_from_the_start() -> None:
    def mark(made: Plan) -> str | None:
        (statefulset,) = [s for s in made.steps if isinstance(s, Apply) and s.manifest["kind"] == "StatefulSet"]
        (template,) = statefulset.manifest["spec"]["volumeClaimTemplates"]
        found: str | None = template["metadata"].get("annotations", {}).get(CREATED_FOR_CLONE)
        return found

    request = {"annotations": {CLONE_UNTIL: AHEAD}}
    assert mark(plan([], without="everything", metadata=request)) == UID
    assert mark(plan([], without="everything")) is None
    # Volumes that are there decide, also where the StatefulSet has to be recreated.
    assert mark(plan([LEADER], without=["StatefulSet/acid-demo"], extra=[claim()], metadata=request)) is None
    made_for_it = claim(made_for=UID)
    assert mark(plan([LEADER], without=["StatefulSet/acid-demo"], extra=[made_for_it], metadata=request)) == UID


def test_the_deletion_is_confirmed_first_if_that_is_required() -> None:
    (step,) = [step for step in end(claim(made_for=UID), **CONFIRMED).steps if "confirm" in step.describe()]
    assert isinstance(step, PatchObject)
    marks = {"delete-date": "2026-03-02", "delete-name": KEY.name}
    assert step.patch == {"metadata": {"annotations": marks}}
    assert [
        step
        for step in end(claim(made_for=UID), more=marks, **CONFIRMED).steps
        if isinstance(step, Delete) and step.kind == "postgresql"
    ]


@pytest.mark.parametrize("made_for", ["", UID])
def test_it_is_deleted_completely_regardless_of_retention_settings(made_for: str) -> None:
    kept = {"enable_persistent_volume_claim_deletion": False, "enable_secrets_deletion": False, **CONFIRMED}
    metadata = {
        "deletionTimestamp": "2026-03-02T11:59:00Z",
        "finalizers": ["postgres-operator.acid.zalan.do"],
        "annotations": {CLONE_UNTIL: OVER} if made_for else {"delete-date": "2026-03-02", "delete-name": KEY.name},
    }
    seen = observed([], without=["StatefulSet/acid-demo"], extra=[claim(made_for=made_for)], metadata=metadata)
    first = lines(plan_tear_down(seen, configuration(**kept), NOW).plan)[0]
    assert ("delete PersistentVolumeClaim" in first) == bool(made_for)


def test_a_clone_that_the_user_keeps_is_a_cluster_like_any_other() -> None:
    """The user removed the annotation. Its volumes say forever what they were made for."""
    kept = {"enable_persistent_volume_claim_deletion": False, **CONFIRMED}
    seen = observed([LEADER], extra=[claim(made_for=UID)], metadata=deleted())
    (held,) = lines(plan_tear_down(seen, configuration(**kept), NOW).plan)
    assert "the resource lacks the annotation delete-date" in held
    confirmed = deleted(**{"delete-date": "2026-03-02", "delete-name": KEY.name})
    seen = observed([], without=["StatefulSet/acid-demo"], extra=[claim(made_for=UID)], metadata=confirmed)
    assert "delete PersistentVolumeClaim" not in "".join(lines(plan_tear_down(seen, configuration(**kept), NOW).plan))


@pytest.mark.parametrize(
    ("annotations", "made_for", "is_deleted"),
    [
        pytest.param({CLONE_UNTIL: AHEAD, CLONE_REFRESH: UID}, UID, True, id="a temporary clone"),
        pytest.param({CLONE_UNTIL: AHEAD, CLONE_REFRESH: UID}, "", False, id="a cluster with a clone's annotations"),
        pytest.param({CLONE_UNTIL: AHEAD, CLONE_REFRESH: "of-another"}, UID, False, id="a copied request"),
        pytest.param({CLONE_REFRESH: UID}, UID, False, id="a clone that the user keeps"),
    ],
)
def test_a_refresh_deletes_only_a_temporary_clone(annotations: dict[str, str], made_for: str, is_deleted: bool) -> None:
    made = plan([LEADER], extra=[claim(made_for=made_for)], metadata={"annotations": annotations})
    assert any(isinstance(step, Delete) and step.kind == "postgresql" for step in made.steps) is is_deleted


@pytest.mark.parametrize("refreshed", [UID, "of-another"])
def test_only_a_refresh_keeps_the_secrets(refreshed: str) -> None:
    seen = observed(
        [], without=["StatefulSet/acid-demo"], metadata=deleted(**{CLONE_UNTIL: AHEAD, CLONE_REFRESH: refreshed})
    )
    steps = plan_tear_down(seen, configuration(), NOW).plan.steps
    assert any(isinstance(step, Delete) and step.kind == "Secret" for step in steps) is (refreshed != UID)

"""The rule for mixed versions. It is noon (``NOW``)."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.plan.operations.mixed_versions import earlier_image_warnings
from pgherd.plan.operations.steps import ProtectOperation
from pgherd.plan.status.derive import derive_status
from pgherd.plan.steps import PatchObject
from pgjobs import PROTOCOL, PROTOCOL_TAG
from pgjobs.keys import CREATED_BY
from pgjobs.member_settings import KNOWS_TAG
from tests.pgherd.plan import statuses
from tests.pgherd.plan.operation_lines import running, told
from tests.pgherd.plan.transfers import IMPORT, SECTION, reporting
from tests.pgherd.plan.upgrades import NAME, SPEC, WAS, ZERO, begun, says, steps
from tests.pgherd.plan.worlds import LEADER, PREVIOUS, REPLICA, One, lines, make_cluster, plan
from tests.support.kube.operation_objects import operation

EARLIER_TAGS, CURRENT_TAGS = {KNOWS_TAG: True}, {KNOWS_TAG: True, PROTOCOL_TAG: PROTOCOL}
MIXED = [LEADER.but(tags=CURRENT_TAGS), REPLICA.but(tags=EARLIER_TAGS)]
CURRENT = [one.but(tags=CURRENT_TAGS) for one in MIXED]
SPILO = [LEADER, REPLICA]
REFUSAL = "is from an earlier version of pgherd"
AT = "2026-03-02T11:00:00Z"


def of_operator(request: dict[str, Any]) -> dict[str, Any]:
    return request | {"metadata": request["metadata"] | {"annotations": {CREATED_BY: "operator"}}}


def without_stage(action: str, step: str, **arguments: str) -> dict[str, Any]:
    return operation(action, **arguments) | {"status": running(step, member=ZERO)}


def outdated(members: list[One]) -> list[One]:
    return [one.but(template=PREVIOUS) for one in members]


@pytest.mark.parametrize(
    "asked", [operation("Restore", at=AT), operation("Upgrade", to="18", check="true")], ids=["restore", "check"]
)
def test_a_request_fails_only_for_an_earlier_image_of_pgherd(asked: dict[str, Any]) -> None:
    (refusal,) = told(MIXED, asked, spec=WAS, was=WAS)
    assert refusal.startswith("set the phase to Failed")
    assert f"the image of acid-demo-1 {REFUSAL}" in refusal.replace(":", "")
    for members in (CURRENT, SPILO):
        written, _job = told(members, asked, spec=WAS, was=WAS)
        assert written.startswith("set the phase to Running")


@pytest.mark.parametrize("action", ["Revert", "Confirm"])
def test_previous_data_stays_until_the_members_are_updated(action: str) -> None:
    report = {"pgherd.io/former-data": '{"version": "17", "identifier": "7"}'}
    leader, replica = MIXED
    (refusal,) = told([leader, replica.but(annotations=report)], operation(action))
    assert refusal.startswith("set the phase to Failed")
    assert REFUSAL in refusal
    written, *work = told([leader, replica.but(annotations=report, tags=CURRENT_TAGS)], operation(action))
    assert written.startswith("set the phase to Running")
    assert work


def test_the_operators_own_upgrade_waits_for_the_rolling_update() -> None:
    made = plan(outdated(MIXED), spec=SPEC, was=WAS, extra=[of_operator(operation("Upgrade", NAME, to="18"))])
    (waits,) = lines(made, "operations")
    assert waits.startswith("set the phase to Pending")
    assert REFUSAL in waits
    assert lines(made, "rolling update") == lines(plan(outdated(CURRENT), spec=WAS, was=WAS), "rolling update") != []


def test_other_operations_continue() -> None:
    for asked in (operation("Switchover"), operation("Restart"), operation("Backup")):
        assert told(MIXED, asked) == told(CURRENT, asked)


def test_a_recorded_upgrade_fails_only_before_its_point_of_no_return() -> None:
    ready = [says(MIXED[0], "ready", "all checks passed"), MIXED[1]]
    *_, refusal = steps(ready, begun("check"))
    assert refusal.startswith("set the phase to Failed")
    assert REFUSAL in refusal
    switching = begun("check", "upgrade the primary")
    assert steps(ready, switching) == steps([ready[0], CURRENT[1]], switching)


def test_a_running_import_gets_its_next_worker_from_the_new_image() -> None:
    spec = {"import": SECTION}
    (waits,) = told(MIXED, IMPORT, spec=spec)
    assert waits.startswith("set the phase to Running")
    assert REFUSAL in waits
    assert len(told(CURRENT, IMPORT, spec=spec)) == 2
    leader = reporting(MIXED[0], "ready")
    assert told([leader, MIXED[1]], IMPORT, spec=spec) == told([leader, CURRENT[1]], IMPORT, spec=spec)


@pytest.mark.parametrize(
    "earlier",
    [
        without_stage("Upgrade", "check", to="18"),
        without_stage("Restore", "exchange the data", at=AT),
        without_stage("Revert", "the former data lead"),
        without_stage("Import", "copy", id="abc", secretName="old"),
    ],
    ids=lambda one: one["spec"]["action"],
)
def test_an_operation_without_a_stage_is_left_alone(earlier: dict[str, Any]) -> None:
    made = plan(outdated(MIXED), extra=[earlier])
    sections = {section.concern: section for section in made.sections}
    (write,) = (step for step in sections["operations"].steps if step.describe().endswith("PostgresOperation/wish"))
    assert isinstance(write, PatchObject)
    assert not isinstance(write, ProtectOperation)
    status = write.patch["status"]
    assert "finish or cancel it with the version of pgherd that began it" in status["message"]
    assert status == earlier["status"] | {"message": status["message"]}
    assert told(MIXED, earlier | {"status": status}) == []
    assert (sections["rolling update"].steps, sections["cancellations"].steps) == ((), ())
    assert "an earlier version began PostgresOperation wish" in str(sections["rolling update"].blocked[0])
    switchover = told(MIXED, earlier | {"status": status}, operation("Switchover", "next"))
    assert switchover == told(MIXED, operation("Switchover", "next"))


def test_another_operation_without_a_stage_must_be_repeated() -> None:
    (refusal,) = told(CURRENT, without_stage("Switchover", "switch over"))
    assert refusal.startswith("set the phase to Failed")
    assert "To fix: repeat the request" in refusal


@pytest.mark.parametrize(
    ("spec", "fix"),
    [
        ({"dockerImage": "pgherd/postgres:old"}, "set spec.dockerImage to the image pgherd/postgres of the operator's"),
        ({"dockerImage": "pgherd/postgres:new"}, "wait for the rolling update to pgherd/postgres:new"),
    ],
)
def test_the_condition_names_the_image(spec: dict[str, str], fix: str) -> None:
    around: dict[str, Any] = {"spec": spec, "was": {"dockerImage": "pgherd/postgres:old"}}
    cluster = make_cluster(MIXED, **around)
    advice = tuple(earlier_image_warnings(cluster.observed, cluster.context))
    status = derive_status(replace(statuses.account(MIXED, **around), advice=advice), statuses.NOW)
    condition = statuses.told(status)["ConfigurationValid"]
    assert condition.startswith("True EarlierImage: the image of acid-demo-1")
    assert fix in condition

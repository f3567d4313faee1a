"""Operations that a tool applies again, or restores from a backup. It is noon (``NOW``)."""

from __future__ import annotations

import json

import pytest

from pgherd.facts.redaction import LAST_APPLIED
from pgherd.fields.operation_kinds import KINDS
from pgherd.plan.operations.run_once import KEPT, LONGEST_RECORD
from pgherd.plan.operations.steps import CreateOperation
from pgherd.plan.steps import PatchObject
from pgjobs.keys import CREATED_BY, OPERATIONS_RUN
from tests.pgherd.plan.claims import bound_claim
from tests.pgherd.plan.operation_lines import told, write
from tests.pgherd.plan.upgrades import ANY, SPEC, WAS
from tests.pgherd.plan.worlds import LEADER, REPLICA, plan
from tests.support.kube.operation_objects import operation

MEMBERS = [LEADER, REPLICA]
LAST_YEAR = {"phase": "Succeeded", "completionTime": "2025-03-02T00:00:00Z"}
REFUSAL = write("Failed", "wish has run before or has failed, and is not repeated. To repeat it, give it another name")


def declared(action, name="wish", metadata=None, **fields):
    made = operation(action, name, **fields)
    made["metadata"] |= {"annotations": {}, **(metadata or {})}
    return made


def recording(text):
    return {"metadata": {"annotations": {OPERATIONS_RUN: text if isinstance(text, str) else json.dumps(text)}}}


def recorded(*requests, **around):
    """Return the record that the plan writes, or False if it writes none."""
    patches = (step for step in plan(MEMBERS, extra=requests, **around).steps if isinstance(step, PatchObject))
    texts = [step.patch["metadata"]["annotations"][OPERATIONS_RUN] for step in patches if OPERATIONS_RUN in step.what]
    return bool(texts) and json.loads(texts[0] or "{}")


def test_the_name_is_recorded_between_the_status_and_the_first_step():
    status, record, step = told(MEMBERS, declared("Restore", at="latest"))
    assert status.startswith("set the phase to Running")
    assert record.startswith(f"note {OPERATIONS_RUN}")
    assert step.startswith("restore the data")


@pytest.mark.parametrize("action", [action for action, kind in KINDS.items() if kind.runs_once])
def test_an_object_that_is_created_again_changes_nothing(action):
    arguments = {name: {"at": "latest", "to": "18"}.get(name, "acid-demo-1") for name in KINDS[action].required}
    assert told(MEMBERS, declared(action, **arguments), **recording({"declared": ["wish"]})) == [REFUSAL]


def test_a_resource_that_is_created_again_takes_the_names_from_its_claims():
    claims = [bound_claim(0, **recording('{"declared":["wish"]}')["metadata"]), bound_claim(1)]
    refusal, record, copy = told(MEMBERS, declared("Restore", at="latest"), *claims)
    assert refusal == REFUSAL
    assert record.startswith(f"note {OPERATIONS_RUN}")
    assert copy.startswith("record the operations that have run")
    assert "pgdata-acid-demo-1" in copy


def test_the_claims_follow_the_resource_if_the_user_removes_a_name():
    claim = bound_claim(0, **recording({"declared": ["old", "wish"]})["metadata"])
    steps = plan(MEMBERS, extra=[ANY, claim], **recording({"declared": ["wish"]})).steps
    (copy,) = (step for step in steps if isinstance(step, PatchObject) and step.name == "pgdata-acid-demo-0")
    assert json.loads(copy.patch["metadata"]["annotations"][OPERATIONS_RUN]) == {"declared": ["wish"]}


def test_each_action_that_replaces_the_data_or_disturbs_for_a_new_leader_runs_once():
    assert {action for action, kind in KINDS.items() if kind.disturbs and not kind.runs_once} == {"Restart", "Migrate"}


def test_its_own_record_does_not_stop_an_operation():
    begun = declared("Switchover", status={"phase": "Running", "startTime": "2026-03-02T11:59:50Z"})
    assert any(line.startswith("switch over") for line in told(MEMBERS, begun, **recording({"declared": ["wish"]})))


def test_an_operation_that_a_release_has_finished_is_recorded_and_kept():
    others = [operation("Reload", f"later-{number}", status=LAST_YEAR) for number in range(KEPT + 5)]
    finished = declared("Restore", at="latest", status=LAST_YEAR)
    assert recorded(finished, *others) == {"declared": ["wish"]}
    deleted = [line for line in told(MEMBERS, finished, *others) if line.startswith("delete")]
    assert len(deleted) == len(others)
    assert not any("wish" in line for line in deleted)


def test_only_an_operation_that_has_had_its_turn_is_recorded():
    assert not recorded(declared("Switchover", approved=False))
    assert not recorded(declared("Restore", at="latest", check="true"))
    assert not recorded(declared("Reload"))
    assert not recorded(operation("Switchover"))
    assert recorded(declared("Failover", to="acid-demo-1")) == {"declared": ["wish"]}, "it fails"


def test_a_generated_name_is_recorded_while_its_object_exists():
    generated = declared("Switchover", metadata={"generateName": "wi"})
    assert recorded(generated) == {"generated": ["wish"]}
    assert told(MEMBERS, generated, **recording({"generated": ["wish"]})) == [REFUSAL]
    assert recorded(ANY, **recording({"declared": ["a"], "generated": ["gone"]})) == {"declared": ["a"]}


@pytest.mark.parametrize(
    ("name", "metadata", "spec", "is_deleted"),
    [
        ("nightly-x7k2p", {"generateName": "nightly-"}, {}, True),
        ("acid-demo-reload-270103", {}, {}, False),
        ("exported", {"annotations": {CREATED_BY: "command", LAST_APPLIED: "{}"}}, {}, False),
    ],
    ids=["generated", "a date in a file", "copied into a file"],
)
def test_only_an_operation_without_a_file_is_deleted(name, metadata, spec, is_deleted):
    finished = declared("Reload", name, metadata, status=LAST_YEAR)
    finished["spec"] |= spec
    assert bool(told(MEMBERS, finished)) is is_deleted


@pytest.mark.parametrize(
    ("text", "cause"),
    [("{", "is invalid"), (json.dumps({"declared": ["x" * LONGEST_RECORD]}), "is full")],
    ids=["invalid", "full"],
)
def test_a_record_that_cannot_be_used_refuses_declared_operations_only(text, cause):
    refusal, *rest = told(MEMBERS, declared("Switchover"), **recording(text))
    assert cause in refusal
    assert not any(line.startswith("switch over") for line in rest)
    assert any(line.startswith("switch over") for line in told(MEMBERS, operation("Switchover"), **recording(text)))


def test_an_upgrade_of_the_operator_does_not_run_in_a_restored_namespace():
    made = plan(MEMBERS, spec=SPEC, was=WAS, extra=[ANY], metadata={"uid": "original"})
    (created,) = (step.manifest for step in made.steps if isinstance(step, CreateOperation))
    assert created["spec"]["manifestUid"] == "original"
    assert created["metadata"]["annotations"] == {CREATED_BY: "operator"}

"""The rules that every kind of operation follows. It is noon (``NOW``)."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.fields.operation_kinds import KINDS
from pgherd.plan.steps import PatchObject
from tests.pgherd.plan.worlds import LEADER, REPLICA, plan
from tests.support.kube.operation_objects import operation

MANIFEST = {"uid": "uid-now", "generation": 5, "creationTimestamp": "2026-03-02T11:00:00Z"}


def status(request: dict[str, Any], **spec: Any) -> dict[str, Any]:
    request["spec"] |= spec
    made = plan([LEADER, REPLICA], extra=[request], metadata=MANIFEST)
    (write,) = (step for step in made.effects if isinstance(step, PatchObject) and step.subresource == "status")
    return dict(write.patch["status"])


@pytest.mark.parametrize("action", KINDS)
def test_each_operation_waits_for_its_generation(action: str) -> None:
    request = operation(action, **dict.fromkeys(KINDS[action].required, "18"))
    assert status(request, manifestGeneration=6, manifestUid="uid-now") == {
        "phase": "Pending",
        "message": "waits for generation 6 of the manifest",
    }


@pytest.mark.parametrize("generation", [4, 5])
def test_a_later_manifest_serves_too(generation: int) -> None:
    assert status(operation("Reload"), manifestGeneration=generation, manifestUid="uid-now")["phase"] == "Succeeded"


def test_the_deadline_ends_the_wait() -> None:
    late = status(operation("Reload", startingDeadlineSeconds=10), manifestGeneration=6)
    assert late["message"] == "it could not begin within 10 s: waits for generation 6 of the manifest"


@pytest.mark.parametrize(
    ("created", "phase", "message"),
    [
        ("10:59:00", "Failed", "postgresql acid-demo was deleted and created again. To fix: repeat the request"),
        ("11:00:05", "Failed", "postgresql acid-demo was deleted and created again. To fix: repeat the request"),
        ("11:59:30", "Pending", "waits for the postgresql acid-demo whose UID is uid-other"),
    ],
    ids=["of a deleted manifest", "restored with its manifest", "of a successor that is not cached yet"],
)
def test_an_operation_never_begins_on_another_manifest(created: str, phase: str, message: str) -> None:
    written = status(operation("Restart", created=created), manifestGeneration=1, manifestUid="uid-other")
    assert (written["phase"], written["message"]) == (phase, message)


def test_a_running_operation_survives_a_manifest_that_is_created_again() -> None:
    request = operation("Reload", created="10:59:00", status={"phase": "Running"})
    assert status(request, manifestGeneration=9, manifestUid="uid-other")["phase"] == "Succeeded"


def test_a_logical_upgrade_fails_if_its_generation_lacks_the_version() -> None:
    written = status(operation("Upgrade", to="19", strategy="logical"), manifestGeneration=5)
    assert written["message"] == "spec.postgresql.version no longer requests this version"


def test_a_missing_argument_is_named() -> None:
    assert status(operation("Rebuild"))["message"] == "Rebuild needs arguments.member: the replica to reinitialize"


def test_an_unknown_argument_is_reported_and_stops_nothing() -> None:
    written = status(operation("Reload", membr="acid-demo-1"))
    assert written["phase"] == "Succeeded"
    assert written["message"] == "reloaded: acid-demo-0, acid-demo-1; unknown arguments are ignored: membr"


def test_a_step_says_what_it_does() -> None:
    (step,) = status(operation("Switchover"))["steps"]
    assert (step["name"], step["message"]) == ("hand over", "switching over from acid-demo-0 to acid-demo-1")

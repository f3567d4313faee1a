"""The operator keeps a worker running for ``spec.import``, and other operations go on meanwhile."""

from __future__ import annotations

import dataclasses
import re
from typing import Any

import msgspec
import pytest

from pgherd.api.manifest.transfer import Transfer
from pgherd.plan.operations.transfer import request_of, transfer_id
from pgjobs import TRANSFER
from pgjobs.differences import Difference
from pgjobs.transfer import TransferRequest
from tests.pgherd.plan.transfers import IMPORT, RUNNING, SECTION, reporting
from tests.pgherd.plan.worlds import LEADER, REPLICA, One, lines, plan
from tests.support.kube.operation_objects import operation

ASKED = "(requested by PostgresOperation wish)"
COMPLETED = {"annotations": {"pgherd.io/import-completed": "wish"}}


def steps(members: list[One], *operations: Any, section: Any = SECTION, **around: Any) -> list[str]:
    spec = {"import": section} if section else {}
    return lines(plan(members, spec=spec, extra=operations, **around), "operations", "transfers")


def test_a_section_starts_one_operation() -> None:
    other = operation("Reload", status={"phase": "Succeeded"})
    assert steps([LEADER], other) == ["create PostgresOperation/acid-demo-import-1 (spec.import is set)"]
    assert steps([LEADER], metadata=COMPLETED) == []
    assert steps([LEADER], metadata=COMPLETED, section=None) == [
        "clear pgherd.io/import-completed on postgresql/acid-demo (spec.import was removed)"
    ]


def test_a_worker_that_reports_is_left_alone() -> None:
    assert steps([reporting(LEADER, "copy"), REPLICA], IMPORT) == []


def test_the_worker_starts_again_if_it_is_silent_or_the_leader_changes() -> None:
    silent = [reporting(LEADER, "copy", at="11:58:00"), REPLICA]
    assert f"import in acid-demo-0: copy and follow the databases {ASKED}" in steps(silent, IMPORT)
    moved = [reporting(REPLICA, "copy"), LEADER]
    assert f"import in acid-demo-1: copy and follow the databases {ASKED}" in steps(moved, IMPORT)


def test_a_change_of_the_section_reaches_the_worker() -> None:
    members = [reporting(LEADER, "ready")]
    switch = {**SECTION, "stage": "switch"}
    assert f"import in acid-demo-0: move the writes to the target {ASKED}" in steps(members, IMPORT, section=switch)
    assert f"import in acid-demo-0: clean up both servers {ASKED}" in steps(members, IMPORT, section=None)


def test_completion_is_noted_before_the_operation_ends() -> None:
    assert steps([reporting(LEADER, "done")], IMPORT) == [
        "import: copying; release any labelled Secrets (copying)",
        "note pgherd.io/import-completed on postgresql/acid-demo (copying)",
        "set the phase to Succeeded on PostgresOperation/wish (copying)",
    ]


@pytest.mark.parametrize(
    ("recorded", "ending"),
    [
        (["copy"], "Failed on PostgresOperation/wish (copying)"),
        (["switched"], "Succeeded on PostgresOperation/wish (complete)"),
        (["switched", "back"], "Succeeded on PostgresOperation/wish (returned to the source)"),
    ],
)
def test_a_worker_that_finds_nothing_left_does_not_change_the_outcome(recorded, ending):
    status = {**RUNNING, "steps": [{"name": name} for name in recorded]}
    begun = operation("Import", status=status, id="abc", secretName="old")
    assert steps([reporting(LEADER, "cancelled")], begun)[-1] == f"set the phase to {ending}"


def with_steps(names: str) -> Any:
    status = {**RUNNING, "steps": [{"name": name} for name in names.split()]}
    return operation("Import", status=status, id="abc", secretName="old")


@pytest.mark.parametrize(
    ("recorded", "phase", "moved", "is_too_late"),
    [
        ("copy end switched", "done", {"shop": "shop"}, True),
        ("copy end switched", "cancelled", None, True),
        ("copy end", "done", None, True),
        ("switched back end switched", "done", {"shop": "shop"}, True),
        ("copy end", "cancelled", {}, False),
        ("switched end", "done", {"shop": "shop"}, False),
        ("switched back end", "done", {}, False),
        ("switched back end", "cancelled", None, False),
    ],
)
def test_a_cancellation_is_never_silently_a_confirmation(recorded, phase, moved, is_too_late):
    ending = steps([reporting(LEADER, phase, section=None, moved=moved)], with_steps(recorded), section=None)[-1]
    assert ("not cancelled, because the switch came first" in ending) is is_too_late


def test_a_switch_that_overtook_the_cancellation_is_recorded_before_the_end() -> None:
    members = [reporting(LEADER, "done", section=None, moved={"shop": "shop"})]
    assert "'name': 'switched'" in planned(members, with_steps("copy end"), section=None)


def test_the_applications_follow_the_writes_before_the_status_shows_it() -> None:
    switched = operation("Import", status={**RUNNING, "steps": [{"name": "switched"}]}, id="abc", secretName="old")
    moved, point = {"shop": "shop"}, "import: copying; redirect any labelled Secrets (copying)"
    recorded = "set the phase to Running on PostgresOperation/wish (copying)"
    assert steps([reporting(LEADER, "interrupted", moved=moved)], IMPORT) == [point, recorded]
    assert steps([reporting(LEADER, "switched", moved=moved)], switched) == []
    assert steps([reporting(LEADER, "interrupted")], switched) == []
    assert steps([reporting(LEADER, "blocked", moved={})], switched) == [point, recorded]
    assert point not in str(steps([reporting(LEADER, "blocked", at="11:00:00", moved={})], switched))


def test_an_unfinished_import_has_a_finalizer() -> None:
    assert lines(plan([LEADER], spec={"import": SECTION}, extra=(IMPORT,)), "finalizer") == [
        "add the finalizer on postgresql/acid-demo (wish needs a cleanup before any deletion)"
    ]


def test_only_operations_that_replace_the_data_wait() -> None:
    members = [reporting(LEADER, "copy"), REPLICA]
    assert steps(members, IMPORT, operation("Restore", "other", at="2026-03-02T11:00:00Z")) == [
        "set the phase to Pending on PostgresOperation/other (waits for wish)"
    ]
    assert any(line.startswith("switch") for line in steps(members, IMPORT, operation("Switchover", "other")))


def test_exclusions_and_accepted_differences_reach_the_pod() -> None:
    lists = {"excludeSchemas": ["audit"], "excludeTables": ["public.log"], "accepted": ["1a2b3c"]}
    sent = request_of("Import", "abc", Transfer.model_validate({**SECTION, **lists}))
    request = sent.as_job(TRANSFER).arguments_as(TransferRequest)
    assert (request.exclude_schemas, request.exclude_tables) == (("audit",), ("public.log",))
    assert request.accepted == ("1a2b3c",)


def test_a_section_without_newer_fields_keeps_its_released_token() -> None:
    """Otherwise an update would restart the worker, and a command of an earlier version would miss its reports."""
    assert request_of("Import", "abc", Transfer.model_validate(SECTION), "uid").token == "d2b0d10143fb541d"


def planned(members: list[One], *operations: Any, section: Any = SECTION, **around: Any) -> str:
    """Return the steps with all their content."""
    made = plan(members, spec={"import": section} if section else {}, extra=operations, **around)
    parts = [
        one
        for part in made.sections
        if part.concern in ("operations", "transfers")
        for one in (*part.steps, *part.blocked)
    ]
    return str([(type(one).__name__, dataclasses.asdict(one)) for one in parts])


def new_id(generation: int, *operations: Any, **annotations: str) -> str:
    metadata = {"uid": "u", "generation": generation, "annotations": annotations}
    other = operation("Reload", "other", status={"phase": "Succeeded"})
    return re.findall(r"'id': '(\w+)'", planned([LEADER], other, *operations, metadata=metadata))[0]


def test_each_import_of_a_cluster_has_its_own_names() -> None:
    first, second, released = new_id(2), new_id(5), transfer_id("u", "Import")
    assert len({first, second, released}) == 3
    tokens = {request_of("Import", one, None, "uid").token for one in (first, released)}
    assert len(tokens) == 1, "a command of an earlier version finds the reports"


@pytest.mark.parametrize("identifier", [transfer_id("u", "Import"), transfer_id("u", "Import", 2)])
def test_an_import_keeps_its_names_if_its_operation_is_deleted(identifier: str) -> None:
    running = operation("Import", status=RUNNING, id=identifier, secretName="old")
    noted = {"pgherd.io/import-id": identifier}
    assert str(noted) in planned([LEADER], running, metadata={"uid": "u"})
    assert "import-id" not in str(steps([LEADER], running, metadata={"uid": "u", "annotations": noted}))
    assert new_id(7, **noted) == identifier
    ended = operation("Import", status={"phase": "Failed"}, id=identifier, secretName="old")
    assert new_id(7, ended, **noted) == new_id(7) == new_id(7, **{"pgherd.io/import-id": "of-another-cluster"})


def test_a_new_section_waits_for_the_cleanup_of_the_previous_one() -> None:
    assert "'name': 'end'" in planned([reporting(LEADER, "ready")], IMPORT, section=None)
    ending = operation("Import", status={**RUNNING, "steps": [{"name": "end"}]}, id="abc", secretName="old")
    other = {"secretName": "other"}
    assert f"import in acid-demo-0: clean up both servers {ASKED}" in steps([LEADER], ending, section=other)
    assert "'secret': 'old'" in planned([LEADER], ending, section=other)
    assert "import-completed" not in planned([reporting(LEADER, "done", section=None)], ending, section=other)


def test_a_database_that_comes_after_the_switch_is_named() -> None:
    switched = operation("Import", status={**RUNNING, "steps": [{"name": "switched"}]}, id="abc", secretName="old")
    both = {**SECTION, "databases": ["photos=pictures", "wiki"]}
    members = [reporting(LEADER, "switched", both, moved={"photos": "pictures"})]
    assert "wiki is not moved, because it was added after the switch" in str(steps(members, switched, section=both))


def test_a_completed_section_that_names_other_databases_is_blocked() -> None:
    (written,) = re.findall(r"'pgherd.io/import-moved': '(\w+)'", planned([reporting(LEADER, "done")], IMPORT))
    metadata = {"annotations": {**COMPLETED["annotations"], "pgherd.io/import-moved": written}}
    assert "Blocked" not in planned([LEADER], section={**SECTION, "stage": "confirm"}, metadata=metadata)
    assert "remove the section" in planned([LEADER], section={**SECTION, "databases": ["wiki"]}, metadata=metadata)


def test_the_status_names_the_differences_that_need_acceptance() -> None:
    bob, note = (
        Difference.of("", [name], "it is no superuser", "It has fewer rights", "", needs_acceptance=needs)
        for name, needs in (("role bob", True), ("role eve", False))
    )
    result = {"differences": msgspec.to_builtins([bob, note]), "unaccepted": 1}
    status = str(steps([reporting(LEADER, "ready", result=result)], IMPORT))
    assert f"spec.import.accepted: {bob.id} (role bob: it is no superuser)" in status
    assert "eve" not in status

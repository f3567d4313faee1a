"""In each state of an import, a decision leads on, and no refusal recommends one that is refused too."""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator
from typing import Any

import msgspec
import pytest

from pgherd.client.transfers import applications, decisions, manifest
from pgherd.client.transfers.decisions import QUESTIONS, opposite_outcome, refusal
from pgherd.client.transfers.section import Edit
from pgherd.client.transfers.state import State
from pgherd.client.transfers.validation import parsed
from pgherd.desired import redirect
from pgherd.errors import PgherdError
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.operations import OperationSpec, OperationStatus, OperationStep, PostgresOperation
from pgherd.facts.secret import Secret
from pgherd.plan.operations.transfer import current_request, request_of
from pgjobs import Phase, Report
from pgjobs.differences import Difference

MOVED = {"moved": {"shop": "shop"}}
REPORTS = (
    None,
    Report(id="", phase=Phase.BLOCKED, result={"moved": {}}),
    Report(id="", phase=Phase.INTERRUPTED),
    Report(id="", phase=Phase.SWITCHED, message="the source follows it", result=MOVED),
    Report(id="", phase=Phase.SWITCHED, result={**MOVED, "no_way_back": "the slot is lost"}),
)


def state_of(stage: str | None, steps: str | None, report: Report | None = None, **annotations: str) -> State:
    """Without a stage there is no section, and without steps no operation."""
    section = None if stage is None else {"secretName": "old", "stage": stage}
    resource: dict[str, Any] = {"metadata": {"name": "acid", "annotations": annotations}, "spec": {"import": section}}
    if steps is None:
        return State(resource, "import", None, (), request_of("Import", "abc", parsed("import", section)))
    operation = PostgresOperation(
        metadata=Metadata(name="acid-import-1"),
        spec=OperationSpec(action="Import", arguments={"id": "abc"}),
        status=OperationStatus(phase="Running", steps=tuple(OperationStep(name=name) for name in steps.split())),
    )
    request = current_request(operation, parsed("import", section), {})
    return State(resource, "import", operation, (), request, "acid-0", report)


def states() -> Iterator[State]:
    stages = ("follow", "switch", "back", "confirm")
    histories = ("", "copy", "switch", "switched", "switched back", "copy end", "switched end")
    yield from itertools.starmap(state_of, itertools.product((None, *stages), histories, REPORTS))
    for stage in stages:
        yield state_of(stage, None)
        yield state_of(stage, None, None, **{"pgherd.io/import-completed": "acid-import-1"})


def test_advice_never_goes_in_a_circle() -> None:
    for state in states():
        allowed = {mode for mode in QUESTIONS if not refusal(state, mode)}
        assert allowed & {"cancel", "confirm"}, state
        assert "cancel" in allowed or state.is_switched, state
        for mode in QUESTIONS.keys() - allowed:
            advice = refusal(state, mode).partition(". To ")[2]
            recommended = set(re.findall(r"--(\w+)", advice)) & QUESTIONS.keys()
            assert recommended, (mode, state)
            assert recommended <= allowed, (mode, state)


@pytest.mark.parametrize(
    ("phase", "steps", "failing"),
    [
        ("Failed", "copy end", ["confirm"]),
        ("Failed", "switched end", ["confirm"]),
        ("Succeeded", "copy end switched", ["cancel"]),
        ("Succeeded", "copy end", ["cancel"]),
        ("Succeeded", "switched back end", []),
    ],
)
def test_a_command_fails_if_the_opposite_has_happened(phase: str, steps: str, failing: list[str]) -> None:
    status = OperationStatus(phase=phase, steps=tuple(OperationStep(name=name) for name in steps.split()))
    ended = PostgresOperation(
        metadata=Metadata(name="acid-import-1"), spec=OperationSpec(action="Import"), status=status
    )
    assert [mode for mode in QUESTIONS if opposite_outcome(mode, ended)] == failing


def test_without_a_way_back_the_refusal_names_the_export() -> None:
    assert "pgherd export acid --to URL" in refusal(state_of("switch", "switched", REPORTS[-1]), "back")


@pytest.mark.parametrize("change", [{"databases": ["wiki"]}, {"wayBack": True}, {"excludeSchemas": ["audit"]}])
def test_an_option_without_an_effect_after_the_switch_is_refused(change: dict[str, Any]) -> None:
    assert manifest.edited(state_of("follow", "copy"), Edit(change)).items() >= change.items()
    with pytest.raises(PgherdError, match="cannot change, because the writes have moved"):
        manifest.edited(state_of("switch", "switched"), Edit(change))


def test_a_confirmation_is_refused_until_the_stray_writes_are_accepted() -> None:
    stray = Difference.of("shop", ["large object 7"], "changed", "It is lost", "repeat it", needs_acceptance=True)
    report = Report(id="", phase=Phase.SWITCHED, result={**MOVED, "stray_writes": [msgspec.to_builtins(stray)]})
    state = state_of("switch", "switched", report)
    with pytest.raises(PgherdError, match=r"large object 7 in database shop: .* To fix: repeat it"):
        decisions.require_no_stray_writes(state, Edit(added={"accepted": ["other"]}))
    decisions.require_no_stray_writes(state, Edit(added={"accepted": [stray.id]}))


def reviewed(moved: dict[str, str], staying: list[str], stated: str = "", **data: str) -> applications.Review:
    secret = SecretObject(metadata=Metadata(name="db"), data={key: Secret(value) for key, value in data.items()})
    route = redirect.Route.of("import", "ns", "acid", Secret("postgresql://admin:x@old/photos"), moved)
    return applications.review([redirect.stating(secret, [stated])], route, "acid", staying)


def test_a_secret_whose_database_is_not_known_to_move_is_refused() -> None:
    keys, photos = {"DB_HOSTNAME": "old", "DB_USERNAME": "photos", "DB_DATABASE_NAME": "wiki"}, {"photos": "photos"}
    assert "DB_HOSTNAME of Secret db" in reviewed(photos, ["wiki"], **keys).obstacles[0]
    assert "no key of Secret db" in reviewed(photos, ["wiki"], "wiki", **keys).obstacles[0]
    assert "can be renamed" in reviewed({"wiki": "pages"}, [], "wiki", **keys).obstacles[0]
    assert "DB_HOSTNAME of Secret db" in reviewed({"wiki": "pages"}, [], **keys).obstacles[0]
    assert "DB_DATABASE_NAME of Secret db" in reviewed(photos, ["wiki"], DB_NAME="photos", **keys).obstacles[0]
    for moved, staying, stated in (({"wiki": "wiki"}, ["photos"], "wiki"), ({**photos, "wiki": "wiki"}, [], "")):
        found = reviewed(moved, staying, stated, **keys)
        assert found.obstacles == []
        assert redirect.stated(found.secrets[0]) == list(moved)

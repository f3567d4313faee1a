"""A problem that begins with a change of the manifest names the edited fields."""

from __future__ import annotations

from typing import Any

from pgherd.plan.status.derive import derive_status
from tests.pgherd.plan.statuses import account, told
from tests.pgherd.plan.worlds import CRASHING, LEADER, REPLICA, One

EDIT = {"resources": {"requests": {"cpu": "500"}}, "env": [{"name": "TOKEN", "value": "hunter2"}]}
NAMED = "; the last change edited spec.env, spec.resources.requests.cpu"


def after(previous: Any, minute: int, replica: One, **manifest: Any) -> dict[str, Any]:
    return derive_status(account([LEADER, replica], previous, **manifest), f"2026-03-02T12:{minute:02}:00Z")


def test_the_fields_are_named_until_the_edit_is_taken_back() -> None:
    failing = after(after("Running", 0, REPLICA), 1, CRASHING, generation=2, spec=EDIT)
    assert told(failing)["Degraded"].endswith(NAMED)
    assert "hunter2" not in str(failing)
    failed = after(failing, 30, CRASHING, generation=2, spec=EDIT)
    assert told(failed)["Stalled"].count(NAMED) == 1
    assert after(failed, 31, CRASHING, generation=2, spec=EDIT) == failed
    assert "edited" not in str(after(failed, 32, CRASHING, generation=3))


def test_a_second_edit_does_not_hide_the_first() -> None:
    failing = after(after("Running", 0, REPLICA), 1, CRASHING, generation=2, spec={"env": EDIT["env"]})
    assert told(after(failing, 2, CRASHING, generation=3, spec=EDIT))["Degraded"].endswith(NAMED)


def test_only_a_problem_soon_after_the_rollout_names_them() -> None:
    rolled_out = after(after("Running", 0, REPLICA), 1, REPLICA, generation=2, spec=EDIT)
    assert rolled_out["rolledOutGeneration"] == 2
    soon = after(rolled_out, 3, CRASHING, generation=2, spec=EDIT)
    assert told(after(soon, 50, CRASHING, generation=2, spec=EDIT))["Degraded"].endswith(NAMED)
    assert "edited" not in str(after(rolled_out, 50, CRASHING, generation=2, spec=EDIT))


def test_an_older_problem_names_nothing() -> None:
    older = after(after("Running", 0, CRASHING), 1, CRASHING, generation=2, spec=EDIT)
    assert "edited" not in told(older)["Degraded"]


def test_nothing_is_named_without_an_earlier_record() -> None:
    assert "edited" not in str(after("Running", 1, CRASHING, generation=2, spec=EDIT))

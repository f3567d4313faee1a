"""The list of operations offers to cancel only those that can still be cancelled."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from pgherd.client.results.status import OperationRow
from pgherd.facts.key import Key
from pgherd.ui.clock import Clock
from pgherd.ui.permissions import Offers
from pgherd.ui.rendering import TEMPLATES

PAGE = '{% import "macros.html" as ui with context %}{{ ui.operations(key, rows, offers) }}'


@pytest.mark.parametrize(
    ("action", "stage", "is_offered"),
    [
        ("Upgrade", None, True),
        ("Upgrade", "Preparing", True),
        ("Upgrade", "Switching", False),
        ("Restore", "Rejoining", False),
        ("Move", "Copying", True),
    ],
)
def test_cancel_is_disabled_after_the_point_of_no_return(action: str, stage: str | None, is_offered: bool) -> None:
    row = OperationRow("one", action, is_check=False, phase="Running", stage=stage, message="", created_at=None)
    content = {"key": Key("default", "acid-a"), "rows": [row], "offers": Offers("default", {})}
    page = TEMPLATES.from_string(PAGE).render(content, clock=Clock(datetime.now(UTC), "UTC"))
    assert ("/cancel?operation=one" in page, "point of no return" in page) == (is_offered, not is_offered)

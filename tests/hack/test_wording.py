"""The wording check of `make check` finds listed words in prose and names, and leaves other words alone."""

from __future__ import annotations

import pytest

from tests.pgherd.api.scripts import script


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("first\nThe pod is made anew.", [(2, "anew", "again")]),
        ("def test_it_waits_for_ever():", [(1, "for_ever", "forever")]),
        ("SICK = 1", [(1, "SICK", "unhealthy")]),
        ("Cure: restart it", [(1, "Cure:", "fix")]),
        ("recommend the secure: history, and any moreover", []),
        ('user = "nobody"; run("mend-indexes")', []),
    ],
)
def test_findings(text: str, expected: list[tuple[int, str, str]]) -> None:
    assert list(script("wording").findings(text)) == expected

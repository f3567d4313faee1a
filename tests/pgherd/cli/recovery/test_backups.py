"""``pgherd backups --deleted`` calls an archive the latest data only if no other place may have later data."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import pytest

from pgherd.cli.recovery.backups import purpose_of
from pgherd.client.recovery.deleted import by_owner

LATEST, EARLIER = "to restore the latest data", "to restore this earlier data, not the latest"
EXISTS, ANOTHER = "a cluster with this name exists", "another archive may have later data"


def archive(uid: str, until: int, *, has_owner: bool = True) -> Any:
    start, end = (datetime(2026, 3, 2, hour, tzinfo=UTC).isoformat() for hour in (0, until))
    owner = {"namespace": "prod", "name": "acid-shop"} if has_owner else None
    return {"uid": uid, "backups": [], "windows": [{"start": start, "end": end}], "owner": owner, "foreign": False}


@pytest.mark.parametrize(
    ("archives", "existing", "expected"),
    [
        ([archive("a", 2), archive("b", 1)], {}, [LATEST, EARLIER]),
        ([archive("a", 2)], {"b": "staging"}, [LATEST]),
        ([archive("b", 3), archive("a", 2)], {"b": "prod"}, [EARLIER]),
        ([archive("a", 2)], {"b": "prod"}, [EXISTS]),
        ([archive("b", 3, has_owner=False), archive("a", 2)], {}, [ANOTHER, "only if you know"]),
        ([archive("a", 1), archive("b", 2)], {}, [EARLIER, ANOTHER]),
    ],
    ids=["deleted", "other namespace", "running", "running elsewhere", "unknown owner", "older backup with later WAL"],
)
def test_the_purpose_of_each_archive(archives: list[Any], existing: dict[str, str], expected: list[str]) -> None:
    found = by_owner(archives, "prod", existing)
    for one, beginning in zip(found, expected, strict=False):
        assert purpose_of(one, found).startswith(beginning)

"""The page before a deletion says the same about the archive in each part."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from pgherd.facts.key import Key
from pgherd.plan.deletion.preview import DeletionPreview
from pgherd.ui.clock import Clock
from pgherd.ui.rendering import TEMPLATES, breakable


@pytest.mark.parametrize("archived", [True, False])
def test_the_archive_is_listed_or_reported_as_missing(archived: bool) -> None:
    stays = {"archive": "any point in time since 2026-03-01T10:00:00Z can be restored"} if archived else {}
    outlook = DeletionPreview(("PersistentVolumeClaim/pgdata-acid-shop-0",), stays, restorable=archived)
    shown = TEMPLATES.get_template("deletion.html").render(
        key=Key("default", "acid-shop"),
        outlook=outlook,
        clock=Clock(datetime(2026, 3, 2, tzinfo=UTC), "UTC"),
        uid="u",
        refusal="",
        mistyped=False,
        confirmation={},
        offers={"delete"},
    )
    assert ("any point in time since 01 Mar 10:00 can be restored" in shown) == archived
    assert ("reports no archive" in shown) == (not archived)
    assert ("Will be kept" in shown) == archived


def test_a_long_name_breaks_after_its_separators() -> None:
    assert breakable("Secret/shop_owner.acid<b>") == "Secret/<wbr>shop_<wbr>owner.<wbr>acid&lt;b&gt;"

"""An archive without a backup of its own is restored through that of its predecessor."""

from __future__ import annotations

import shutil
from datetime import UTC, datetime
from pathlib import Path
from uuid import UUID

import pytest

from pgarchive import backup
from pgarchive.choose import Impossible, Target
from pgarchive.succession.candidates import Namesake, Origin
from pgarchive.succession.latest import find_continued
from pgarchive.succession.namesakes import Namesakes
from tests.pgarchive.databases import source

pytestmark = [pytest.mark.cluster, pytest.mark.system]


def test_the_time_that_a_refusal_offers_is_found_with_the_same_uid(tmp_path: Path) -> None:
    first, second = (str(UUID(int=number)) for number in (1, 2))
    old, new = (tmp_path / f"spilo/shop/{uid}/wal/17" for uid in (first, second))
    with source(17) as original, original.database.running(**original.archiving):
        made = backup.back_up(original.archive, original.database.data, original.database.conninfo, backup.Policy())
        shutil.copytree(original.root, old, ignore=shutil.ignore_patterns("*.tmp"))
    (new / "wal_005").mkdir(parents=True)
    (new / "wal_005/000000020000000000000009").touch()
    namesakes = Namesakes({"WALG_FILE_PREFIX": str(new)})
    namesakes.succeed([Namesake(first, datetime.now(UTC), None)], Origin(source=first, timeline=2, major=17))

    refusal = find_continued(namesakes, second, Target())
    assert isinstance(refusal, Impossible)
    assert "00000002.history" in refusal.reason
    assert find_continued(namesakes, second, refusal.nearest).choice.chain[-1].name == made.name

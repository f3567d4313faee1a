"""The offsets in ``pg_control`` hold for each version."""

from __future__ import annotations

import pytest

from localkube.node.packages import MAJORS
from pgarchive.control_file import ControlFile
from pgherd.api.types import PREVIEW_VERSIONS
from tests.pgarchive.databases import source


@pytest.mark.long
@pytest.mark.parametrize("major", sorted({*MAJORS, *map(int, PREVIEW_VERSIONS)}))
def test_a_promotion_shows_before_its_first_checkpoint(major):
    with source(major) as made:
        database = made.database
        with database.running() as connection:
            # The checkpoint after the promotion spreads these pages over minutes.
            connection.execute("CREATE TABLE filler AS SELECT generate_series(1, 200000)")
            database.stop("immediate")
        (database.data / "standby.signal").touch()
        with database.running(bgwriter_lru_maxpages="0") as connection:
            assert ControlFile.read(database.data) == ControlFile(1, in_recovery=True)
            connection.execute("SELECT pg_promote()")
            assert ControlFile.read(database.data).timeline == 2
            assert connection.execute("SELECT timeline_id FROM pg_control_checkpoint()").fetchone() == (1,)

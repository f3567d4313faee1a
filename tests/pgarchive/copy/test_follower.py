"""The copy gets the leader's WAL, and the leader claims no more than the copy has. Both stores are directories.

``tests/pgherd_instance/jobs/backup/test_copy_archive.py`` has the kinds of outages, and measures the lag.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest

from pgarchive import tails, target_search
from pgarchive.archive import Archive, open_archive, read_contents
from pgarchive.backup import backup
from pgarchive.choose import Impossible, Target
from pgarchive.copy.follower import Follower
from pgarchive.copy.state import VARIABLE, State
from pgarchive.errors import Unavailable
from pgherd_instance.config import wal_environment
from tests.pgarchive.databases import Database, Source, place, source
from tests.pgarchive.servers import MAJOR
from tests.support.host.polling import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.system, pytest.mark.xdist_group("archive-follower")]

NOT_ARCHIVING = {"archive_mode": "always", "archive_command": "false", "wal_keep_size": "64MB"}


@dataclass
class Member:
    database: Database
    follower: Follower
    state: State
    copy: Archive

    @classmethod
    def of(cls, database: Database, root: Path, tail_seconds: str = "0.001") -> Member:
        """The copy is at ``root``. The first store's directory does not exist."""
        of_copy, folder = {"WALG_FILE_PREFIX": str(root)}, database.folder
        wal_environment.write(folder / "env-copy", of_copy)
        first = {"WALG_FILE_PREFIX": str(folder / "first"), VARIABLE: str(folder / "env-copy")}
        follower = Follower(database.data, open_archive(first).wal, {**first, "PGARCHIVE_TAIL_SECONDS": tail_seconds})
        return cls(database, follower, State(folder / "env-copy"), open_archive(of_copy))

    def commit(self, then: str = "") -> float:
        """Return a time just before a new commit."""
        with self.database.connect() as session:
            before = time.time()
            session.execute("SELECT lo_create(0)")
            session.execute(then)
        return before

    def require_true_claim(self) -> None:
        """Commit, step until the member claims that the copy has the commit, and look into the copy."""
        before, after = self.commit(), time.time()
        eventually(lambda: self.follower.step() or (self.state.until or 0) > after, "the member claims the commit")
        found = target_search.find(self.copy, read_contents(self.copy), Target())
        assert not isinstance(found, Impossible), found
        assert found[0].last_commit
        assert found[0].last_commit.timestamp() >= before


@pytest.fixture
def original() -> Iterator[Source]:
    """A running primary. Its archive has a backup, serves as the copy, and gets nothing more from PostgreSQL."""
    with source(MAJOR, "--wal-segsize=1") as made:
        database = made.database
        with database.running(**made.archiving):
            backup.back_up(made.archive, database.data, database.conninfo, backup.Policy())
        database.start(**NOT_ARCHIVING)
        try:
            yield made
        finally:
            database.stop("immediate")


def test_a_member_that_never_reached_the_first_store_sends_its_timeline(original: Source) -> None:
    primary = Member.of(original.database, original.root)
    with place(MAJOR) as new, ExitStack() as stack:
        assert new.program("pg_basebackup", "-D", new.data, "-d", primary.database.conninfo, "-RNcfast").returncode == 0
        primary.require_true_claim()
        new.start(**NOT_ARCHIVING)
        stack.callback(new.stop, "immediate")
        primary.commit(then="SELECT pg_switch_wal()")
        primary.commit(then="CHECKPOINT")
        with primary.database.connect() as session:
            new.replayed(session)
        primary.database.stop("immediate")
        assert new.program("pg_ctl", "-D", new.data, "promote").returncode == 0
        promoted = Member.of(new, original.root)
        promoted.require_true_claim()
        promoted.commit(then="SELECT pg_switch_wal()")
        promoted.require_true_claim()

        # A lost piece hides all later ones.
        promoted.state.request.unlink()
        promoted.copy.store.delete([piece.name for piece in tails.listed(promoted.copy.store)])
        promoted.state.begin_comparison()
        promoted.require_true_claim()
        assert promoted.state.request.exists()


def test_the_member_claims_nothing_that_it_has_skipped_or_does_not_send(original: Source) -> None:
    primary = Member.of(original.database, original.root)
    primary.state.note_contents({"since": "then"})
    primary.require_true_claim()
    claimed, wal = primary.state.until, original.database.data / "pg_wal"
    earlier = set(wal.glob("archive_status/*.ready"))
    primary.commit(then="SELECT pg_switch_wal()")
    primary.commit(then="SELECT pg_switch_wal()")
    eventually(lambda: len(set(wal.glob("archive_status/*.ready")) - earlier) >= 2, "both files are complete")
    recycled = min(set(wal.glob("archive_status/*.ready")) - earlier)
    recycled.unlink()
    (wal / recycled.stem).unlink()
    with pytest.raises(Unavailable):
        primary.follower.step()
    (original.database.folder / "first").mkdir()
    primary.follower.step()
    assert primary.state.until == claimed

    shutil.rmtree(primary.state.leading.parent)
    without_tails = Member.of(original.database, original.root, "0")
    without_tails.follower.step()
    assert without_tails.state.report() == {"leads": True, "files": True}

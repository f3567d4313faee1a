"""The retention keeps what a running restore reads."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from pgarchive import holds
from pgarchive.archive import open_archive
from pgarchive.expiry import removal, retention
from pgarchive.names import BackupName
from pgarchive.ownership import heartbeat, record
from pgarchive.store import Store, open_store
from pgarchive.succession.latest import Continued
from tests.pgarchive.timelines import contents, full_backup, increment_on
from tests.support.host.polling import eventually
from tests.support.stores.scripted_store import Fault, ScriptedStore, method

OLDEST, PARENT, NEWEST = map(full_backup, (1, 3, 7))
CHAIN = (PARENT, increment_on(PARENT, 5))
SEEN = contents([OLDEST, *CHAIN, NEWEST], range(9))


def names(store: Store) -> set[str]:
    return {stored.name for stored in store.tree("")}


def test_a_held_backup_keeps_its_chain_and_its_wal(variables: Mapping[str, str]) -> None:
    archive = open_archive(variables)
    sentinels = [BackupName.parse(one.name).sentinel for one in SEEN.backups]
    wal = [f"wal_005/{segment}" for segment in sorted(SEEN.segments)]
    for name in (*sentinels, *wal):
        archive.store.write(name, [b""])
    with holds.holding(archive.store, SEEN, CHAIN):
        assert removal.remove(archive, SEEN, retention.keep(SEEN, [NEWEST])).backups == (OLDEST.name,)
    assert names(archive.store) == {*sentinels[1:], *wal[3:]}
    removal.remove(archive, SEEN, retention.keep(SEEN, [NEWEST]))
    assert names(archive.store) == {sentinels[-1], *wal[7:]}


def test_a_hold_is_renewed_and_outlasts_a_failure_until_it_expires(tmp_path: Path) -> None:
    store = open_store({"WALG_FILE_PREFIX": str(tmp_path)})
    with holds.holding(store, SEEN, CHAIN, renewal=timedelta(milliseconds=20)):
        first = names(store)
        eventually(lambda: names(store) - first and not names(store) & first, "it is replaced")
    with pytest.raises(OSError, match="full"), holds.holding(store, SEEN, [OLDEST]):
        raise OSError("full")
    holds.delete_expired(store, datetime.now(UTC))
    assert holds.held(store, datetime.now(UTC)) == {OLDEST.name}

    [file] = tmp_path.glob("holds/*")
    os.utime(file, (time.time() - holds.LIFETIME.total_seconds() - 1,) * 2)
    store.write("holds/notes.1.txt", [b""])
    assert not holds.held(store, datetime.now(UTC))
    holds.delete_expired(store, datetime.now(UTC))
    assert names(store) == {"holds/notes.1.txt"}


def test_a_hold_is_no_write_for_the_ownership(tmp_path: Path) -> None:
    root = open_store({"WALG_FILE_PREFIX": str(tmp_path)})
    owner = record.claim(root, record.Cluster("prod", "acid-shop"))
    reader = open_archive({"WALG_FILE_PREFIX": str(tmp_path), record.CLUSTER: "test/acid-copy"})
    with holds.holding(reader.store, SEEN, CHAIN):
        assert holds.held(root, datetime.now(UTC))
        assert (record.read(root), record.sharers(root, owner), heartbeat.last_sign(root)) == (owner, (), None)


def test_a_successor_keeps_the_wal_that_continues_a_held_backup(tmp_path_factory: pytest.TempPathFactory) -> None:
    earlier, later = (open_store({"WALG_FILE_PREFIX": str(tmp_path_factory.mktemp("archive"))}) for _ in range(2))
    own = contents([NEWEST], range(4, 9))
    with holds.holding(Continued(earlier, later, 2), SEEN, [PARENT]):
        held = holds.held(later, datetime.now(UTC))
        assert held == holds.held(earlier, datetime.now(UTC))
    assert retention.without_held(own, retention.keep(own, [NEWEST]), held) == retention.Deletion()


@pytest.mark.system
def test_a_reader_that_may_not_write_is_warned_if_its_backup_expires_next(
    scripted: tuple[ScriptedStore, Mapping[str, str]], caplog: pytest.LogCaptureFixture
) -> None:
    proxy, variables = scripted
    proxy.meet(Fault(403, "AccessDenied"), when=method("PUT", "POST", "DELETE"))
    with holds.holding(open_store(variables), SEEN, CHAIN):
        assert "next backup to expire" not in caplog.text
    with holds.holding(open_store(variables), SEEN, [OLDEST]):
        assert f"{OLDEST.name} is the next backup to expire" in caplog.text
    proxy.meet(Fault(403, "AccessDenied"))
    assert not holds.held(open_store(variables), datetime.now(UTC))

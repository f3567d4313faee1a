"""Backup and restore, killed before and after each call to the store. ``PGHERD_ARCHIVE=all`` tries every single
call."""

from __future__ import annotations

import io
import os
import signal
import socket
import tarfile
import threading
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import pytest

from pgarchive.archive import Archive, open_archive, read_contents
from pgarchive.backup import full
from pgarchive.backup.draft import Draft
from pgarchive.codec import tar
from pgarchive.codec.codec import codec_of
from pgarchive.data_directory import CONTROL
from pgarchive.errors import AlreadyStored, Damaged, Unavailable
from pgarchive.names import SENTINEL_SUFFIX, BackupName
from pgarchive.restore import restore
from pgarchive.restore.verify import problems
from pgarchive.store import Store
from tests.pgarchive.databases import Database, Source, place, source
from tests.support.suite.tiers import is_exhaustive

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("archive-interruptions")]

OPTIONS = full.Options(threads=2, part_size=8 << 20)
RESTORE = restore.Options(threads=2, sync=False)


class KillingStore:
    """Forwards all calls, and kills its process before or after one of them."""

    def __init__(self, store: Any, call: int, *, after: bool) -> None:
        self._store, self._left, self._after = store, call, after
        self._lock = threading.Lock()

    def __getattr__(self, name: str) -> Any:
        method = getattr(self._store, name)

        def call(*arguments: Any) -> Any:
            with self._lock:
                self._left -= 1
                is_last = self._left == 0
            if is_last and not self._after:
                os.kill(os.getpid(), signal.SIGKILL)
            result = method(*arguments)
            if is_last:
                os.kill(os.getpid(), signal.SIGKILL)
            return result

        return call


def killed(archive: Archive, call: int, after: bool, work: Callable[[Archive], object]) -> bool:
    """Run the work in a separate process. Return False if it finished before that call."""
    child = os.fork()
    if not child:
        status = 1
        try:
            work(Archive(KillingStore(archive.store, call, after=after), archive.codec))  # type: ignore[arg-type]
            status = 0
        finally:
            os._exit(status)
    _, status = os.waitpid(child, 0)
    assert os.WIFSIGNALED(status) or os.waitstatus_to_exitcode(status) == 0
    return os.WIFSIGNALED(status)


def calls() -> Iterator[int]:
    """Return the numbers of the calls to interrupt: all, or every twelfth."""
    return iter(range(1, 1000) if is_exhaustive() else range(1, 1000, 12))


@pytest.fixture(scope="module")
def running() -> Iterator[Source]:
    with source(17) as original, original.database.running(**original.archiving) as connection:
        connection.execute("CREATE TABLE event AS SELECT n FROM generate_series(1, 1000) n")
        yield original


def back_up(archive: Archive, database: Database) -> object:
    return full.back_up(archive, database.data, database.conninfo, OPTIONS)


@pytest.mark.sampled
@pytest.mark.parametrize("after", [False, True], ids=["before", "after"])
def test_a_killed_backup_is_absent_or_complete(running: Source, after: bool) -> None:
    database, archive = running.database, running.archive
    for call in calls():
        known = set(read_contents(archive).by_name)
        if not killed(archive, call, after, lambda store: back_up(store, database)):
            break
        contents = read_contents(archive)
        for name in contents.by_name.keys() - known:
            # Its last WAL file may not be archived yet.
            found = [
                problem
                for problem in problems(archive, contents, contents.by_name[name], 2)
                if "WAL file" not in problem
            ]
            assert found == []
    assert call > 10
    assert len(read_contents(archive).by_name) > len(known)


@pytest.mark.sampled
@pytest.mark.parametrize("after", [False, True], ids=["before", "after"])
def test_a_killed_restore_cannot_start_and_is_repeated_in_place(running: Source, after: bool) -> None:
    archive = running.archive
    back_up(archive, running.database)
    newest = read_contents(archive).backups[-1]
    with place(17) as copy:

        def unpack(store: Archive, data: Path = copy.data) -> object:
            return restore.restore(store, [newest], data, RESTORE)

        for call in calls():
            if not killed(archive, call, after, unpack):
                break
            assert not (copy.data / CONTROL).exists()
            assert (copy.data / restore.MARK).exists()
        # One for the list, and one for each tar.
        assert call > 5
        assert not (copy.data / restore.MARK).exists()
        proof = copy.program("pg_verifybackup", "--no-parse-wal", copy.data)
        assert proof.returncode == 0, proof.stderr


class Speechless:
    """Forwards all calls, and loses the response to ``create``."""

    def __init__(self, store: Any) -> None:
        self._store = store

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

    def create(self, name: str, content: Iterable[bytes]) -> None:
        self._store.create(name, content)
        if name.endswith(SENTINEL_SUFFIX):
            raise Unavailable(f"{name}: no answer")


def test_a_backup_is_complete_although_its_last_response_is_lost(running: Source) -> None:
    archive = running.archive
    known = set(read_contents(archive).by_name)
    with pytest.raises(Unavailable):
        back_up(Archive(Speechless(archive.store), archive.codec), running.database)  # type: ignore[arg-type]
    contents = read_contents(archive)
    (name,) = contents.by_name.keys() - known
    assert [found for found in problems(archive, contents, contents.by_name[name], 2) if "WAL file" not in found] == []


def test_only_one_member_creates_a_backup_with_a_given_name(store: Store) -> None:
    """Two replicas start at the same checkpoint."""
    archive, name = Archive(store, codec_of({})), BackupName("000000010000000000000002")
    with Draft(archive, name) as first:
        first.part(lambda _: iter([tar.END]))
        names = [stored.name for stored in store.tree(name.directory)]
        with pytest.raises(AlreadyStored, match=f"{socket.gethostname()} is writing {name}"), Draft(archive, name):
            pass
        assert [stored.name for stored in store.tree(name.directory)] == names
    assert list(store.tree(name.directory)) == []


def test_an_abandoned_backup_is_taken_again(tmp_path: Path) -> None:
    archive, name = open_archive({"WALG_FILE_PREFIX": str(tmp_path)}), BackupName("000000010000000000000002")
    for left in ("maker", "tar_partitions/part_007.tar.lz4"):
        archive.store.write(f"{name.directory}/{left}", [b"."])
        os.utime(tmp_path / name.directory / left, (0, 0))
    with Draft(archive, name):
        assert [stored.name for stored in archive.store.tree(name.directory)] == [f"{name.directory}/maker"]


class Outage:
    """Forwards all calls, and notes the parts that are read. After ``allowed`` of them, the store is unavailable."""

    def __init__(self, store: Any, allowed: int) -> None:
        self._store, self._allowed = store, allowed
        self.parts: list[str] = []

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

    def __str__(self) -> str:
        return str(self._store)

    def read(self, name: str) -> Iterator[bytes]:
        if "/part_" in name:
            if len(self.parts) >= self._allowed:
                raise Unavailable(f"{name}: no answer")
            self.parts.append(name)
        return self._store.read(name)


@pytest.mark.parametrize("meanwhile", ["nothing", "a torn record", "a deleted file", "another backup"])
def test_a_restore_continues_with_the_unfinished_parts(running: Source, meanwhile: str) -> None:
    archive, options = running.archive, restore.Options(threads=1)
    made = full.back_up(archive, running.database.data, running.database.conninfo, full.Options(2, 4 << 20))
    first, second = Outage(archive.store, 3), Outage(archive.store, 1000)
    with place(17) as copy:
        with pytest.raises(Unavailable):
            restore.restore(Archive(first, archive.codec), [made], copy.data, options)
        if meanwhile == "a torn record":
            with (copy.data / restore.MARK).open("a") as record:
                record.write('["basebackups_005/')
        elif meanwhile == "a deleted file":
            next(file for file in (copy.data / "base").rglob("*") if file.is_file()).unlink()
        elif meanwhile == "another backup":
            made = back_up(archive, running.database)
        restore.restore(Archive(second, archive.codec), [made], copy.data, options)
        repeated = set(first.parts) & set(second.parts)
        assert len(repeated) == (3 if meanwhile == "a deleted file" else 0)
        proof = copy.program("pg_verifybackup", "--no-parse-wal", copy.data)
        assert proof.returncode == 0, proof.stderr


def test_a_restore_names_a_missing_part_before_it_unpacks_any(running: Source) -> None:
    archive = running.archive
    made = full.back_up(archive, running.database.data, running.database.conninfo, full.Options(2, 4 << 20))
    parts = archive.store.listing(f"basebackups_005/{made.name}/tar_partitions").objects
    last = max(part.name for part in parts if "/part_" in part.name)
    archive.store.delete([last])
    with place(17) as copy:
        with pytest.raises(Damaged, match=f"lacks {last.rpartition('/')[2]} in the archive"):
            restore.restore(archive, [made], copy.data, restore.Options())
        assert not (copy.data / "base").exists()


def test_a_restore_names_a_file_that_a_readable_part_lacks(running: Source) -> None:
    archive, lost = running.archive, "/global/1260"
    made = full.back_up(archive, running.database.data, running.database.conninfo, OPTIONS)
    for part in archive.store.listing(f"basebackups_005/{made.name}/tar_partitions").objects:
        before, after = (
            io.BytesIO(b"".join(archive.codec.decode(part.name, archive.store.read(part.name)))),
            io.BytesIO(),
        )
        with tarfile.open(fileobj=before) as old, tarfile.open(fileobj=after, mode="w") as new:
            for member in (member for member in old if member.name != lost):
                new.addfile(member, old.extractfile(member))
        archive.store.write(part.name, archive.codec.encode([after.getvalue()]))
    with place(17) as copy:
        for _ in ("first", "continued"):
            with pytest.raises(Damaged, match=r"part_\d+\.tar\S* lacks global/1260$"):
                restore.restore(archive, [made], copy.data, restore.Options())
            assert not (copy.data / CONTROL).exists()


def test_files_with_unusual_names_match_the_backups_list(running: Source) -> None:
    names = [os.fsdecode(name) for name in (b"caf\xe9", "caf\xe9".encode(), b" a\nb\\ ", b"x" * 200, b"\xff" * 200)]
    database = running.database
    try:
        for name in names:
            (database.data / name).write_text("notes")
        made = full.back_up(running.archive, database.data, database.conninfo, OPTIONS)
    finally:
        for name in names:
            (database.data / name).unlink(missing_ok=True)
    with place(17) as copy:
        restore.restore(running.archive, [made], copy.data, RESTORE)
        assert [(copy.data / name).read_text() for name in names] == ["notes"] * len(names)

"""Backups name the corrupt pages of a real server, and no increment builds on an unsound backup."""

from __future__ import annotations

import os
import random
from concurrent.futures import ThreadPoolExecutor

import pytest

from pgarchive import proof
from pgarchive.archive import backups, read_contents
from pgarchive.backup import backup
from pgarchive.commands.backups import describe
from pgarchive.restore.verify import problems
from pgarchive.sentinel import Backup
from pgherd.client.recovery.base_backups import backup_notes
from tests.pgarchive.databases import Source, source

pytestmark = [pytest.mark.system, pytest.mark.usefixtures("current_17")]

PAGE = 8192
CHAIN, FULL = backup.Policy(), backup.Policy(increments=0)


def back_up(original: Source, policy: backup.Policy) -> Backup:
    """Return the new backup as the archive lists it."""
    backup.back_up(original.archive, original.database.data, original.database.conninfo, policy)
    return backups(original.archive)[-1]


@pytest.mark.parametrize("major", [pytest.param(13, marks=pytest.mark.long), 17])
def test_corrupt_pages_are_named_and_carry_no_increment(major: int) -> None:
    settings = {"summarize_wal": "on"} if major >= 17 else {}
    with (
        source(major, "--wal-segsize=1") as original,
        original.database.running(**original.archiving, **settings) as session,
    ):
        sound = back_up(original, FULL)
        session.execute("CREATE TABLE event AS SELECT generate_series(1, 2000) n")
        session.execute("CHECKPOINT")
        ((file,),) = session.execute("SELECT pg_relation_filepath('event')")

        def overwrite(offset: int, content: bytes) -> None:
            with (original.database.data / file).open("r+b") as table:
                os.pwrite(table.fileno(), content, offset)

        overwrite(3 * PAGE + 5000, b"oops")
        first = back_up(original, CHAIN)
        # Its LSN seems to be from after the backup's start.
        overwrite(5 * PAGE, b"\x7f" * 512)
        second = back_up(original, CHAIN)
        overwrite(6 * PAGE, bytes(512))
        overwrite(7 * PAGE, bytes(PAGE))
        third = back_up(original, FULL)
    assert (sound.corrupt_pages, sound.unchecked) == ((), "")
    assert (first.corrupt_pages, bool(first.parent)) == ((f"block 3 of {file}",), major >= 17)
    assert (second.corrupt_pages, second.parent) == ((f"block 3 of {file}", f"block 5 of {file}"), None)
    assert third.corrupt_pages == (*second.corrupt_pages, f"block 6 of {file}")
    assert backup_notes([describe(first)]) == [f"{first.name} has corrupt pages: block 3 of {file}"]


def test_the_check_agrees_with_pg_checksums_in_each_file_of_a_relation() -> None:
    chance, name = random.Random(1), "base/1/99999.3"
    with source(17, "--wal-segsize=1") as original:
        database, file = original.database, original.database.data / name
        file.write_bytes(chance.randbytes(300 * PAGE))
        file.chmod(0o666)
        for mode in ("--disable", "--enable"):
            assert database.program("pg_checksums", mode, "--no-sync", database.data).returncode == 0
        content, blocks = bytearray(file.read_bytes()), (0, 127, 128, 299)
        for block in blocks:
            content[block * PAGE + chance.randrange(PAGE)] ^= 1
        file.write_bytes(content)
        with database.running(**original.archiving):
            assert back_up(original, FULL).corrupt_pages == tuple(f"block {block} of {name}" for block in blocks)


def test_a_broken_chain_and_a_failed_proof_carry_no_increment() -> None:
    with source(17, "--wal-segsize=1") as original, original.database.running(**original.archiving, summarize_wal="on"):
        archive = original.archive
        first, increment = back_up(original, CHAIN), back_up(original, CHAIN)
        archive.store.delete([f"basebackups_005/{first.name}/tar_partitions/part_001.tar.lz4"])
        second = back_up(original, CHAIN)
        assert f"{first.name} lacks part_001" in second.no_increment
        assert f"{first.name} lacks part_001" in problems(archive, read_contents(archive), increment, 1)[0]
        proof.write(archive, second.name, proof.Proof(second.finished, 1, "an index is corrupt"))
        assert "an index is corrupt" in back_up(original, CHAIN).no_increment


@pytest.mark.long
def test_pages_that_are_being_written_raise_no_alarm() -> None:
    with source(18) as original, original.database.running(**original.archiving, shared_buffers="1MB"):
        database, made = original.database, []
        assert database.program("pgbench", "-i", database.conninfo).returncode == 0
        with ThreadPoolExecutor() as threads:
            load = threads.submit(database.program, "pgbench", "-N", "-c", 2, "-t", 5000, database.conninfo)
            while not load.done():
                made.append(back_up(original, FULL))
    assert load.result().returncode == 0
    assert {(one.corrupt_pages, one.unchecked) for one in made} == {((), "")}

"""The size of the data that a backup restores, as recorded by us, by earlier versions and by WAL-G."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from pgarchive import data_size
from pgarchive.archive import backups, open_archive
from pgarchive.backup import backup
from pgarchive.commands.backups import describe, described
from pgarchive.data_size import DataSize
from pgarchive.restore import restore
from pgherd.client.recovery.sizes import shown_data_size
from tests.pgarchive.databases import place, source
from tests.pgarchive.timelines import full_backup, increment_on

MEBIBYTE = 2**20


@pytest.mark.cluster
@pytest.mark.usefixtures("current_17")
def test_an_increment_records_the_size_of_all_data() -> None:
    with source(17) as original, place(17) as copy:
        database, archive = original.database, original.archive
        with database.running(**original.archiving, summarize_wal="on") as connection:
            for table in ("first", "second"):
                connection.execute(f"CREATE TABLE {table} AS SELECT generate_series(1, 100000)")
                backup.back_up(archive, database.data, database.conninfo, backup.Policy())
        chain = backups(archive)
        restore.restore(archive, chain, copy.data, restore.Options(sync=False))
        restored = sum(file.stat().st_size for file in copy.data.rglob("*") if file.is_file())
        assert chain[-1].uncompressed_size < restored / 2
        assert chain[-1].catalog_size == pytest.approx(restored, abs=16384)
        assert data_size.of_chain(chain) == DataSize(chain[-1].catalog_size, chain[-1].catalog_size)
        entries = described(archive)
        assert shown_data_size(entries[-1], entries) == f"{chain[-1].catalog_size / MEBIBYTE:.1f} MiB"


def test_an_increment_of_an_earlier_version_has_an_upper_bound() -> None:
    chain = [replace(full_backup(2), uncompressed_size=500 * MEBIBYTE, catalog_size=500 * MEBIBYTE)]
    for number in (4, 6):
        chain.append(replace(increment_on(chain[-1], number), uncompressed_size=MEBIBYTE, catalog_size=MEBIBYTE))
    size = data_size.of_chain(chain)
    assert size == DataSize(500 * MEBIBYTE, 502 * MEBIBYTE)
    assert [size.likely(current * MEBIBYTE) // MEBIBYTE for current in (10, 501, 900)] == [500, 501, 502]
    entries = [describe(one) for one in chain]
    of_older_pods = [{key: value for key, value in entry.items() if key != "dataSize"} for entry in entries]
    for listed in (entries, of_older_pods):
        assert [shown_data_size(listed[index], listed) for index in (0, 2)] == ["500.0 MiB", "up to 502.0 MiB"]


@pytest.mark.parametrize(("name", "size"), [("lz4-chain-pg17", 23285051), ("lzma-remote-pg15", 23918080)])
def test_backups_of_walg_have_a_size(name: str, size: int) -> None:
    chain = backups(open_archive({"WALG_FILE_PREFIX": str(Path(__file__).with_name("walg") / name)}))
    assert data_size.of_chain(chain) == DataSize(size, size)

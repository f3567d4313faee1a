"""Logs give way to the data, and the server keeps logging."""

from __future__ import annotations

import os

import pytest

from pgherd_instance.postgres.log_limit import trim
from pgherd_instance.system.disk_space import Volume
from tests.pgarchive.databases import source
from tests.pgarchive.servers import MAJOR
from tests.support.host.polling import eventually


@pytest.mark.parametrize(("free", "left"), [(300, [60, 60, 20]), (200, [0, 60, 20]), (90, [0, 0, 20])])
def test_the_oldest_logs_go_as_the_volume_fills(tmp_path, free, left):
    files = [tmp_path / f"postgresql-{day}.csv" for day in (6, 7, 1)]
    for time, (file, size) in enumerate(zip(files, (60, 60, 20), strict=True)):
        file.write_bytes(bytes(size))
        os.utime(file, (time, time))
    trim(tmp_path / "data", tmp_path, Volume(1000, free))
    assert [file.stat().st_size for file in files] == left


@pytest.mark.system
def test_the_server_continues_in_an_emptied_file():
    settings = {"logging_collector": "on", "log_destination": "csvlog", "log_filename": "postgresql-1.log"}
    with source(MAJOR) as made, made.database.running(**settings, log_statement="all") as connection:
        file = made.database.data / "log/postgresql-1.csv"
        eventually(lambda: connection.execute("SELECT 'earlier'") and "earlier" in file.read_text())
        eventually(lambda: connection.execute("SELECT 'flushed'") and "flushed" in file.read_text())
        trim(made.database.data, file.parent, Volume(1000, 0))
        eventually(lambda: connection.execute("SELECT 'later'") and "later" in file.read_text())
        assert "earlier" not in file.read_text()
        assert "\0" not in file.read_text()

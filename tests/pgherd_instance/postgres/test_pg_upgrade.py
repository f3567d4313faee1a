"""The settings of ``pg_upgrade``, and its error message."""

from __future__ import annotations

from pathlib import Path
from subprocess import CompletedProcess

import psycopg
import pytest

from pgherd_instance.config.environment import Role
from pgherd_instance.postgres.data_directory import recorded_limits
from pgherd_instance.postgres.pg_upgrade import describe_progress, error_message, quoted_error, room_for_locks
from pgherd_instance.postgres.programs import InstanceLayout
from tests.pgarchive.databases import source
from tests.support.servers.postgresql_server import binaries

REFUSAL = """Performing Consistency Checks on Old Live Server
------------------------------------------------
Checking cluster versions                                     ok
Checking data type usage                                      failed check: reg* data types
A list of the problem columns is in the file:
    {file}

Failure, exiting
"""
FAILURE = "*failure*\n\nConsult the last few lines of {logs} for\nthe probable cause of the failure.\nFailure, exiting"


def test_only_the_refusal_is_reported_with_the_content_of_its_file(tmp_path: Path) -> None:
    file = tmp_path / "tables_using_reg.txt"
    file.write_text("In database: postgres\n  public.odd.f\n")
    told = error_message(CompletedProcess([], 1, REFUSAL.format(file=file), ""), tmp_path)
    assert told == (
        "pg_upgrade: Checking data type usage: failed check: reg* data types "
        f"A list of the problem columns is in the file: {file} In database: postgres public.odd.f"
    )


@pytest.mark.parametrize("is_absolute", [True, False], ids=["since 15", "before 15"])
def test_the_log_of_a_failed_tool_is_quoted(tmp_path: Path, is_absolute: bool) -> None:
    log = tmp_path / "pg_upgrade_dump_16606.log"
    log.write_text("pg_dump: error: query failed: ERROR:  out of shared memory\n")
    output = FAILURE.format(logs=f'"{log if is_absolute else log.name}"')
    assert error_message(CompletedProcess([], 1, output, ""), tmp_path) == (
        "pg_upgrade: *failure* pg_dump: error: query failed: ERROR:  out of shared memory"
    )


def test_both_logs_of_a_server_that_does_not_start_are_quoted(tmp_path: Path) -> None:
    (tmp_path / "start.log").write_text("pg_ctl: could not start server\n")
    (tmp_path / "server.log").write_text("LOG:  starting\nFATAL:  out of memory\n")
    output = FAILURE.format(logs='"start.log" or "server.log"')
    assert error_message(CompletedProcess([], 1, output, ""), tmp_path) == (
        "pg_upgrade: *failure* pg_ctl: could not start server LOG:  starting FATAL:  out of memory"
    )


def test_a_log_that_cannot_be_read_is_named(tmp_path: Path) -> None:
    message = error_message(CompletedProcess([], 1, FAILURE.format(logs='"gone.log"'), ""), tmp_path)
    assert message.endswith('Consult the last few lines of "gone.log" for the probable cause of the failure.')


def test_a_long_statement_does_not_hide_the_error(tmp_path: Path) -> None:
    error = 'pg_restore: error: could not execute query: ERROR:  unrecognized parameter "pg_attver"'
    statement = '-- For binary upgrade\nCREATE TABLE "public"."t" (\n' + '    "c" integer,\n' * 50
    (tmp_path / "dump.log").write_text(f"pg_restore: creating TABLE\n{error}\nCommand was: \n{statement}")
    message = error_message(CompletedProcess([], 1, 'Consult "dump.log"', ""), tmp_path)
    assert message.endswith(f'{error} (in CREATE TABLE "public"."t" …)')


def test_a_quoted_statement_has_no_password() -> None:
    output = "ERROR:  no\nCommand was: CREATE SUBSCRIPTION s CONNECTION 'password=s3cret' PUBLICATION p;"
    assert quoted_error(output) == "ERROR:  no (in CREATE SUBSCRIPTION s …)"


@pytest.mark.system
@pytest.mark.parametrize("major", [17, pytest.param(18, marks=pytest.mark.long)])
def test_the_old_server_can_lock_all_tables_without_a_change_that_replicas_see(tmp_path: Path, major: int) -> None:
    locks = "SELECT count(pg_advisory_lock(n)) FROM generate_series(1, 30000) n"
    (tmp_path / str(major)).symlink_to(binaries(major))
    with source(major) as original:
        database = original.database
        layout = InstanceLayout(database.data, tmp_path, Role("postgres", ""))
        with database.running() as connection, pytest.raises(psycopg.errors.OutOfMemory):
            connection.execute(locks)
        before = recorded_limits(layout)
        for number in range(100_000, 130_000):
            (database.data / f"base/1/{number}").touch()
        with database.running(**room_for_locks(layout, str(major), 1)) as connection:
            assert connection.execute(locks).fetchone() == (30000,)
        assert recorded_limits(layout) == before


@pytest.mark.parametrize(
    ("share", "elapsed", "line"),
    [
        (0, 10, "reads the definitions, about 50 s left"),
        (0, 70, "reads the definitions, which takes longer than expected"),
        (0.5, 30, "has created 50 % of the tables and indexes, about 30 s left"),
        (0.9, 540, "has created 90 % of the tables and indexes, about 55 s left"),
        (1.01, 30, "completes the definitions and links the files"),
    ],
)
def test_the_remaining_time_follows_the_rate_so_far(share, elapsed, line):
    assert describe_progress(share, elapsed, expected=60) == f"pg_upgrade {line}"

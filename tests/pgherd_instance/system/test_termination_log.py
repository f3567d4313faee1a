"""The reason for a failed start is found in any of PostgreSQL's logs."""

from __future__ import annotations

import csv
import functools
import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgherd_instance.postgres import postgres_log
from pgherd_instance.system import termination_log
from pgjobs.queries import LogArguments
from tests.support.servers.postgresql_server import binaries, unprivileged

FAULTY_FILE = """\
2026-12-23 08:01:43 UTC [50]: [1-1] 6b2b7fe7.32 0 LOG:  unrecognized configuration parameter "wrok_mem" in "x" line 3
2026-12-23 08:01:43 UTC [50]: [2-1] 6b2b7fe7.32 0     FATAL:  configuration file "/data/postgresql.conf" contains errors
"""


def test_a_faulty_configuration_file_is_reported_with_its_fault() -> None:
    assert termination_log.of_lines(FAULTY_FILE.splitlines()) == (
        'unrecognized configuration parameter "wrok_mem" in "x" line 3; '
        'configuration file "/data/postgresql.conf" contains errors'
    )


def test_passwords_are_left_out() -> None:
    line = "FATAL:  invalid primary_conninfo: host=a password='it\\'s secret' user=b"
    assert termination_log.of_lines([line]) == "invalid primary_conninfo: host=a password=*** user=b"


def test_a_refused_session_is_not_the_reason() -> None:
    row = [""] * 26
    row[11], row[13], row[23] = "FATAL", "the database system is starting up", "client backend"
    assert not termination_log.of_rows([row])


@pytest.fixture
def folder() -> Iterator[Path]:
    """A folder that PostgreSQL's user can access."""
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o777)
        yield Path(name)


@pytest.mark.system
@pytest.mark.parametrize("destination", ["csvlog", "stderr"])
def test_messages_after_the_logging_collector_started(folder: Path, destination: str) -> None:
    """Real PostgreSQL, whose last checkpoint is gone."""
    programs, data, logs = binaries(18) / "bin", folder / "data", folder / "pg_log"
    run = functools.partial(subprocess.run, capture_output=True, cwd=folder, **unprivileged())
    run([programs / "initdb", "-D", data, "--no-sync"], check=True)
    for file in (data / "pg_wal").glob("0*"):
        file.unlink()
    logs.mkdir()
    logs.chmod(0o777)
    before = termination_log.sizes(logs)
    options = {"logging_collector": "on", "log_directory": "../pg_log", "log_destination": destination}
    options |= {"port": "1", "listen_addresses": "", "unix_socket_directories": str(folder)}
    words = [word for name, value in options.items() for word in ("-c", f"{name}={value}")]
    run([programs / "postgres", "-D", data, *words])
    assert "could not locate a valid checkpoint record" in termination_log.of_files(logs, before)
    assert not termination_log.of_files(logs, termination_log.sizes(logs))
    *_, last = postgres_log.search(logs, LogArguments(lines=50)).records
    assert "database system is shut down" in last or "startup process" in last
    assert len(postgres_log.search(logs, LogArguments(lines=2)).records) == 2


def test_entries_after_a_very_long_one_are_read(tmp_path: Path) -> None:
    """Python's CSV reader stops at a field of 128 KiB by default."""
    entries = [("LOG", f"statement: {'x' * 200_000}", "client backend"), ("PANIC", "no space left", "checkpointer")]
    with (tmp_path / "postgresql-1.csv").open("w", newline="") as file:
        for severity, message, backend in entries:
            csv.writer(file).writerow([*[""] * 11, severity, "XX000", message, *[""] * 9, backend])
    assert postgres_log.search(tmp_path, LogArguments(lines=1)).records == [" [] PANIC:  no space left"]
    assert termination_log.of_files(tmp_path, {}) == "no space left"


def test_a_rule_that_cannot_be_loaded_is_named(tmp_path: Path) -> None:
    """The rows have the columns of PostgreSQL 12, which lacks the backend type."""
    file = tmp_path / "pg_hba.conf"
    file.write_text("# header\nhost all all all ldap ldapbindpasswd=open sesame\n")

    def row(severity: str, message: str, context: str = "") -> list[str]:
        return [*[""] * 11, severity, "", message, *[""] * 4, context, *[""] * 4]

    complaint = row("LOG", "option not in name=value format: sesame", f'line 2 of configuration file "{file}"')
    assert termination_log.of_rows([complaint, row("FATAL", "could not load pg_hba.conf")]) == (
        "could not load pg_hba.conf, which comes from spec.patroni.pg_hba; "
        'correct the line "host all all all …": option not in name=value format'
    )

"""``pgherd logs --postgres`` filters before it cuts, and says what it left out."""

from __future__ import annotations

import csv
import os
import subprocess
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from pgherd.client.views.log_search import END_OF_FILES, omissions, read_since, search_output
from pgherd.errors import PgherdError
from pgherd_instance.postgres import postgres_log
from pgjobs.csv_log import PIECE
from pgjobs.log_records import COLUMNS
from pgjobs.queries import LogArguments, LogExcerpt

Reader = Callable[[Path, LogArguments], LogExcerpt]
NOON = datetime(2020, 3, 2, 12, tzinfo=UTC).timestamp()


def row(clock: str, role: str, severity: str, message: str) -> list[str]:
    return [f"2020-03-02 {clock}", role, role and "ledger", "7", *[""] * 7, severity, "00000", message, *[""] * 9]


CHANGE = row("11:00:00.000 UTC", "steward", "LOG", "statement: alter table entries\nadd note text")
SHOWN = "2020-03-02 11:00:00.000 UTC [7] steward@ledger LOG:  statement: alter table entries\n\tadd note text"
LOGIN = row("12:30:00.000 UTC", "postgres", "LOG", "connection authorized")


def write(folder: Path, *rows: list[str]) -> None:
    with (folder / "postgresql-1.csv").open("w", newline="") as file:
        csv.writer(file, lineterminator="\n").writerows(rows)


def with_shell(folder: Path, arguments: LogArguments) -> LogExcerpt:
    variables = {"PATH": os.environ["PATH"], "PGLOG": str(folder)}
    return search_output(subprocess.check_output(["sh", "-c", END_OF_FILES], env=variables), arguments)


@pytest.mark.parametrize("read", [postgres_log.search, with_shell])
@pytest.mark.parametrize(
    ("only", "expected"),
    [
        ({"role": "steward"}, SHOWN),
        ({"severity": "ERROR"}, "2020-03-02 13:10:00.000 +02 [7] PANIC:  no space left"),
        ({"role": "clerk", "since": NOON}, "2020-03-02 12:00:00.000 UTC [7] clerk@ledger WARNING:  late"),
    ],
)
def test_filters_apply_before_the_cut(tmp_path: Path, read: Reader, only: dict[str, Any], expected: str) -> None:
    early, late = row("13:20:00.000 +02", "clerk", "LOG", "early"), row("12:00:00.000 UTC", "clerk", "WARNING", "late")
    write(tmp_path, CHANGE, row("13:10:00.000 +02", "", "PANIC", "no space left"), early, late, *[LOGIN] * 5)
    excerpt = read(tmp_path, LogArguments(lines=2, **only))
    assert (excerpt.records, [*omissions(excerpt)]) == ([expected], [])


@pytest.mark.parametrize("read", [postgres_log.search, with_shell])
def test_a_cut_is_reported(tmp_path: Path, read: Reader) -> None:
    write(tmp_path, LOGIN, CHANGE)
    excerpt = read(tmp_path, LogArguments(lines=1))
    assert excerpt.records == [SHOWN]
    assert [*omissions(excerpt)] == ["records before the last 1 are left out. To see them, raise --tail"]


@pytest.mark.parametrize("read", [postgres_log.search, with_shell])
def test_routine_records_do_not_count_towards_the_cut(tmp_path: Path, read: Reader) -> None:
    own = row("12:30:00.000 UTC", "admin", "LOG", "statement: GRANT a TO b")
    own[COLUMNS.index("application_name")] = "pgherd"
    write(tmp_path, CHANGE, *[own] * 5)
    excerpt = read(tmp_path, LogArguments(lines=1, hides_routine=True, superuser="admin"))
    assert (excerpt.records, excerpt.routine) == ([SHOWN], 5)
    assert [*omissions(excerpt)] == ["routine records of pgherd's own programs are left out. To see them, pass --raw"]


def test_a_record_far_from_the_end_is_found_or_reported_as_not_searched(tmp_path: Path) -> None:
    write(tmp_path, CHANGE, row("11:30:00.000 UTC", "postgres", "LOG", 'a "line"\n' * (PIECE // 9)), LOGIN)
    arguments = LogArguments(lines=5, role="steward")
    assert postgres_log.search(tmp_path, arguments).records == [SHOWN]
    (sentence,) = omissions(with_shell(tmp_path, arguments))
    assert "records before 2020-03-02 12:30:00.000 UTC were not searched" in sentence


def test_what_a_filter_cannot_judge_is_reported(tmp_path: Path) -> None:
    write(tmp_path, row("11:00:00.000 IST", "steward", "LOG", "India, Ireland or Israel"))
    (tmp_path / "postgresql-1.log").write_text("from archive_command\n")
    excerpt = postgres_log.search(tmp_path, LogArguments(lines=5, since=NOON))
    plain, undated = omissions(excerpt)
    assert len(excerpt.records) == 1
    assert "outside the CSV log" in plain
    assert "--since was not applied" in undated


def test_since_is_a_duration_or_a_time() -> None:
    before = datetime.now(UTC)
    assert before <= read_since("90m") + timedelta(minutes=90) <= datetime.now(UTC)
    assert before <= read_since("3d") + timedelta(days=3) <= datetime.now(UTC)
    assert read_since("2020-03-02T12:00Z").timestamp() == NOON
    with pytest.raises(PgherdError, match="--since: 'yesterday' is not a valid time"):
        read_since("yesterday")

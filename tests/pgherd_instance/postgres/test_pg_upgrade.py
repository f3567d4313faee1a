"""The error message when ``pg_upgrade`` fails."""

from __future__ import annotations

from pathlib import Path
from subprocess import CompletedProcess

from pgherd_instance.postgres.pg_upgrade import error_message

REFUSAL = """Performing Consistency Checks on Old Live Server
------------------------------------------------
Checking cluster versions                                     ok
Checking data type usage                                      failed check: reg* data types
A list of the problem columns is in the file:
    {file}

Failure, exiting
"""


def test_only_the_refusal_is_reported_with_the_content_of_its_file(tmp_path: Path) -> None:
    file = tmp_path / "tables_using_reg.txt"
    file.write_text("In database: postgres\n  public.odd.f\n")
    told = error_message(CompletedProcess([], 1, REFUSAL.format(file=file), ""))
    assert told == (
        "pg_upgrade: Checking data type usage: failed check: reg* data types "
        f"A list of the problem columns is in the file: {file} In database: postgres public.odd.f"
    )

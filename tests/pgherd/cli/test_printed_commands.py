"""Commands that messages name reach the same cluster."""

from __future__ import annotations

import msgspec
import pytest

from pgdiagnosis.causes import Fix
from pgherd.cli.printed_commands import PrintedCommands

CALL = PrintedCommands({"-n": "prod", "--context": None}, ["restore", "acid-shop", "--at", "13:57"])


@pytest.mark.parametrize(
    ("message", "printed"),
    [
        ("To fix: pgherd status acid-shop", "To fix: pgherd status acid-shop -n prod"),
        ("pgherd restore acid-shop --back returns", "pgherd restore acid-shop -n prod --back returns"),
        ("pgherd psql acid-shop-then. Then", "pgherd psql acid-shop-then -n prod. Then"),
        (
            "pgherd logs acid-shop, or pgherd why acid-shop",
            "pgherd logs acid-shop -n prod, or pgherd why acid-shop -n prod",
        ),
        ("pgherd password acid-shop -n prod -U a", "pgherd password acid-shop -n prod -U a"),
        ("pgherd restore archives it first", "pgherd restore archives it first"),
        ("pgherd explain wal_s3_bucket", "pgherd explain wal_s3_bucket"),
    ],
)
def test_a_command_about_the_cluster_gets_the_options_of_the_call(message: str, printed: str) -> None:
    assert CALL.complete(message) == printed
    assert PrintedCommands({"-n": None}, ["status", "acid-shop"]).complete(message) == message


def test_all_options_are_quoted_for_the_shell() -> None:
    call = PrintedCommands({"-n": "prod", "--kubeconfig": "/my files/a"}, ["status", "acid-shop"])
    assert call.complete("pgherd wake acid-shop") == "pgherd wake acid-shop -n prod --kubeconfig '/my files/a'"


def test_a_fix_for_programs_gets_the_options_but_sql_does_not() -> None:
    command, sql = "pgherd set acid-shop a=b", 'DROP INDEX "pgherd set acid-shop a=b"'
    report = msgspec.to_builtins({"statement": command, "fixes": (Fix(command, "why"), Fix(sql, database="shop"))})
    assert CALL.complete_fixes(report) == {
        "statement": command,
        "fixes": [{"code": "pgherd set acid-shop -n prod a=b", "note": "why"}, {"code": sql, "database": "shop"}],
    }

"""Records that the tests' servers cannot write, such as translated ones. ``Zelda`` and 4111 are the values."""

from __future__ import annotations

import pytest

from pgdiagnosis.log_texts import client_errors, error_message, masked, masked_lines

SESSION = {"pid": 7, "user": "app", "backend_type": "client backend"}
WAITS = (
    "Process 7 waits for ShareLock on transaction 5; blocked by process 8.\n"
    "Process 8 waits for ExclusiveLock on advisory lock [{}]; blocked by process 7.\n"
)


@pytest.mark.parametrize(
    ("record", "expected"),
    [
        (
            {"state_code": "23505", "message": "doppelter Schlüsselwert verletzt »k«", "detail": "»(n)=(4111)«"},
            {"detail": "[withheld]"},
        ),
        (
            {"state_code": "22P02", "message": "ungültige Eingabesyntax für Typ integer: »Zelda«"},
            {"message": "SQLSTATE 22P02 [withheld]"},
        ),
        (
            {"state_code": "23505", "message": "Zelda", "context": "PL/pgSQL-Funktion f() Zeile 1 bei RAISE"},
            {"message": "SQLSTATE 23505 [withheld]", "context": "[withheld]"},
        ),
        ({"message": "Dauer: 600.1 ms  Anweisung: SELECT 'Zelda'"}, {"message": "[withheld]"}),
        ({"backend_type": "startup", "message": "Redo beginnt bei 0/3000028"}, {}),
        (
            {"backend_type": "postmaster", "message": "Signal 9", "detail": "Der Prozess führte aus: SELECT 4111"},
            {"detail": "[withheld]"},
        ),
        (
            {"backend_type": "postmaster", "message": "signal 9", "detail": "Failed process was running: SELECT 4111"},
            {"detail": "Failed process was running: SELECT ?"},
        ),
        (
            {"message": 'duration: 1.5 ms  plan:\n{"Query Text": "SELECT 4111", "Filter": "(name = Zelda)"}'},
            {"message": "duration: 1.5 ms  plan: [withheld]"},
        ),
        (
            {"message": 'AUDIT: SESSION,1,1,READ,SELECT,,,"SELECT ""a"", \'Zelda\', true, $1",4111'},
            {"message": 'AUDIT: SESSION,1,1,READ,SELECT,,,"SELECT ""a"", ?, ?, $1",[withheld]'},
        ),
        (
            {"detail": WAITS.format("5,0,4111,1") + "Process 7: SELECT 'Zel\nProcess 8: SELECT 'Zelda'"},
            {"detail": WAITS.format("") + "Process 7: SELECT ?\nProcess 8: SELECT ?"},
        ),
        (
            {"state_code": "53100", "message": "Zelda", "context": "Traceback (most recent call last):\n  Zelda"},
            {"message": "SQLSTATE 53100 [withheld]", "context": "[withheld]"},
        ),
        ({"message": "cron job 3 starting: SELECT 'Zelda'"}, {"message": "cron job 3 starting [withheld]"}),
        ({"message": "process 7 still waiting for ShareLock on transaction 5 after 1000.1 ms"}, {}),
    ],
)
def test_only_known_texts_stay(record: dict[str, str], expected: dict[str, str]) -> None:
    once = masked(SESSION | record)
    assert once == SESSION | record | expected
    assert masked(once) == once


def test_workers_of_version_12_are_told_from_recovery() -> None:
    assert masked({"pid": 7, "vxid": "1/0", "message": "Redo beginnt"})["message"] == "Redo beginnt"
    assert masked({"pid": 7, "vxid": "4/9", "message": "Zelda"})["message"] == "[withheld]"


def test_a_mixed_log_keeps_the_lines_of_other_programs() -> None:
    patroni = "2027-01-05 10:00:00,123 INFO: no action. I am (acid-0), the leader with the lock"
    german, russian = "10:00 [7] FEHLER:  ", "10:00 [7] ОШИБКА:  "
    lines = ["\tZelda'", patroni, f"{german}»Zelda«", "\tZelda", f"{russian}4111", '{"timestamp":"Zel']
    assert masked_lines(lines) == ["\t[withheld]", patroni, f"{german}[withheld]", f"{russian}[withheld]", "[withheld]"]


def test_a_syntax_error_can_quote_a_row() -> None:
    assert "Zelda" not in error_message('syntax error in tsquery: "Zelda 4111"', "42601", "")
    assert error_message('syntax error at or near "STORED"', "42601", "") == 'syntax error at or near "STORED"'


def test_a_restore_logs_its_errors_without_their_rows() -> None:
    failed = 'pg_restore: error: COPY failed for table "t": ERROR:  invalid input syntax for type integer'
    exists = 'psql:<stdin>:9: ERROR:  role "app" already exists'
    lines = [f'{failed}: "Zelda"', 'CONTEXT:  COPY t, line 1: "4111', 'Zelda"', exists]
    assert list(client_errors(lines)) == [f"{failed} [withheld]", exists]

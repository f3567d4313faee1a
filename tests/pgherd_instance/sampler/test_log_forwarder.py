"""PostgreSQL's CSV log as JSON: complete, in order, without values, and bounded."""

from __future__ import annotations

import contextlib
import io
import json
import os
from pathlib import Path

import psycopg
import pytest

from pgdiagnosis.log_texts import masked_lines
from pgherd.client.views.log_lines import read_lines
from pgherd_instance.postgres import sessions
from pgherd_instance.sampler.log_file import PIECE, LogFile
from pgherd_instance.sampler.log_forwarder import LogForwarder
from pgherd_instance.sampler.planner import Subject, examine
from tests.pgherd_instance.sampler.shops import running_shop
from tests.support.host.polling import eventually


def row(message: str, severity: str = "LOG") -> str:
    quoted = message.replace('"', '""')
    return f'2026-12-17 21:40:03.250 UTC,,,7,,a.7,1,,,,0,{severity},00000,"{quoted}",,,,,,,,,"","checkpointer",,0\n'


def forwarded(folder: Path, times: int = 1) -> list[str]:
    """Run a new forwarder, as after a restart, and return its messages."""
    output = io.BytesIO()
    forwarder = LogForwarder(LogFile(folder, folder / "position"), output)
    for _ in range(times):
        forwarder.forward()
    return [json.loads(line)["message"] for line in output.getvalue().splitlines()]


def append(file: Path, text: str) -> None:
    with file.open("a") as stream:
        stream.write(text)


@pytest.mark.system
def test_records_equal_the_servers_own_jsonlog_except_for_constants() -> None:
    with running_shop(log_destination="csvlog,jsonlog") as shop:
        for statement in ('SELECT\n"a,""b" FROM nothing', "ALTER ROLE absent PASSWORD 'hunter2'", "SELECT 1 / 0"):
            with pytest.raises(psycopg.Error):
                shop.sql(statement, host="127.0.0.1")
        (file,) = (shop.folder / "pg_log").glob("*.json")
        eventually(
            lambda: shop.forwarder.forward() or (b"by zero" in shop.output.getvalue() and "by zero" in file.read_text())
        )
        ours, theirs = (
            [record for record in map(json.loads, text.splitlines()) if record["error_severity"] == "ERROR"]
            for text in (shop.output.getvalue(), file.read_text().replace("'hunter2'", "?").replace("1 / 0", "? / ?"))
        )
    assert len(ours) == 3
    # The server counts each destination's lines separately.
    assert [record | {"line_num": 0} for record in ours] == [record | {"line_num": 0} for record in theirs]
    assert b"hunter2" not in shop.output.getvalue()


@pytest.mark.system
def test_the_samplers_errors_and_logins_are_not_the_applications() -> None:
    with running_shop(log_disconnections="on") as shop:
        absent = Subject("key", "shop", "shop", ("SELECT * FROM only_in_its_session",))
        assert examine(shop.login, absent, superuser=False).problem
        with pytest.raises(psycopg.Error):
            shop.sql("SELECT 1 / 0", application="webshop", host="127.0.0.1")
        (file,) = (shop.folder / "pg_log").glob("*.csv")
        eventually(lambda: "by zero" in file.read_text())
        shop.forwarder.forward()
        assert "application_name=pgherd sampler" in file.read_text()
    lines = read_lines("pod", shop.output.getvalue().decode().splitlines())
    own, error = (line for line in lines if line.severity == "error")
    assert (own.is_routine, error.is_routine) == (True, False)
    assert "shop@shop from 127.0.0.1 (webshop) ERROR:  division by zero" in error.text
    assert [line for line in lines if "pgherd sampler" in line.text] == [own]


def test_restarts_and_rotation_neither_lose_nor_repeat(tmp_path: Path) -> None:
    monday, tuesday = tmp_path / "postgresql-1.csv", tmp_path / "postgresql-2.csv"
    unfinished = row('two\n"lines"')
    monday.write_text(row("one") + unfinished[:70])
    assert forwarded(tmp_path) == ["one"]
    append(monday, unfinished[70:] + row("three"))
    tuesday.write_text(row("four") + row("five"))
    os.utime(monday, (1, 1))
    assert forwarded(tmp_path, times=3) == ['two\n"lines"', "three", "four", "five"]
    tuesday.write_text(row("a week later"))
    assert forwarded(tmp_path, times=2) == ["a week later"]


def test_a_record_that_a_crash_cut_short_does_not_hide_the_next(tmp_path: Path) -> None:
    (tmp_path / "postgresql-1.csv").write_text(row("one") + row("cut\nshort").partition("short")[0] + row("two"))
    first, notice, second = forwarded(tmp_path, times=4)
    assert (first, second) == ("one", "two")
    assert "bytes were not forwarded" in notice


def test_a_flood_keeps_only_what_matters(tmp_path: Path) -> None:
    file = tmp_path / "postgresql-1.csv"
    file.write_text(row("noise") * 600 + row("failed", "ERROR") + row("duration: 900 ms"))
    notice = "600 records were not forwarded, and are only in the files in pg_log"
    assert forwarded(tmp_path) == ["failed", "duration: 900 ms", notice]
    append(file, row("x\n" * PIECE) + row("after a huge record"))
    assert "after a huge record" in forwarded(tmp_path, times=5)


def test_pgherds_own_statements_displace_no_record(tmp_path: Path) -> None:
    own = row("statement: GRANT a TO b").replace("UTC,,", "UTC,postgres,").replace('"","checkpointer"', "pgherd,")
    (tmp_path / "postgresql-1.csv").write_text(own * 600 + row("checkpoint starting: time"))
    assert forwarded(tmp_path) == ["checkpoint starting: time"]


SECRET_STATEMENTS = (
    "CREATE TABLE cards (name text, n bigint); INSERT INTO cards VALUES ('joe', 4111111111111111)",
    "ALTER ROLE absent PASSWORD /* a /* nested */ comment */ 'hunter2'",
    "ALTER ROLE absent PASSWORD hunter2",
    "ALTER ROLE absent PASWORD 'hunter2'; ALTER ROLE absent PASSWORD NULL",
    "ALTER ROLE absent PASSWORD 'x' 'hunter2",
    "DO $$BEGIN EXECUTE format('ALTER ROLE absent PASSWORD %L', 'hunter2'); END$$",
    "DO $$BEGIN EXECUTE 'ALTER ROLE absent PASSWORD ' || quote_literal('hunter2'); END$$",
    "CREATE SUBSCRIPTION s CONNECTION 'password=a hunter2' PUBLICATION p WITH (connect = false)",
    "CREATE SUBSCRIPTION s CONNECTION 'postgresql://joe:a%zhunter2@/db' PUBLICATION p WITH (connect = false)",
    r"CREATE SUBSCRIPTION s CONNECTION E'pass\167ord=hunter2' PUBLICATION p WITH (connect = false, wrong)",
    "CREATE USER MAPPING FOR PUBLIC SERVER absent OPTIONS (user 'joe', token 'hunter2')",
)


@pytest.mark.system
def test_no_secret_is_forwarded_and_no_constant_is_stored() -> None:
    with running_shop(log_statement="all", log_min_duration_statement="0") as shop:
        for statement in (*SECRET_STATEMENTS, "SELECT 1 AS the_end"):
            with contextlib.suppress(psycopg.Error):
                shop.sql(statement, host="127.0.0.1")
        eventually(lambda: shop.forwarder.forward() or b"the_end" in shop.output.getvalue())
        (change,) = (one for one in shop.forwarder.take_events().changes if "cards" in str(one))
    assert "VALUES ($1, $2)" in str(change)
    assert [line for line in shop.output.getvalue().splitlines() if b"hunter2" in line] == []
    assert b"ALTER ROLE absent PASSWORD" in shop.output.getvalue()


CARD, NAME = "4111111111111111", "Zelda"
TABLES = """
CREATE TABLE cards (n bigint PRIMARY KEY, name text CHECK (length(name) < 9), age int);
CREATE FUNCTION refuse(state text) RETURNS void LANGUAGE plpgsql AS $$
  DECLARE who text := (SELECT name FROM cards);
  BEGIN RAISE 'relation "%" does not exist', who USING ERRCODE = state, DETAIL = who, HINT = who; END$$;
CREATE FUNCTION again() RETURNS void LANGUAGE plpgsql AS $$BEGIN INSERT INTO cards SELECT * FROM cards; END$$;
"""
WITH_VALUES = (
    f"INSERT INTO cards VALUES ({CARD}, '{NAME}') -- {NAME}",
    f"INSERT INTO cards VALUES ({CARD}, '{NAME}')",
    f"INSERT INTO cards VALUES (2, 'a\n{NAME} {NAME}')",
    f"INSERT INTO cards VALUES (3, 'O'{NAME} lives here')",
    "SELECT name::int FROM cards",
    "SELECT n::text::int FROM cards",
    "SELECT ('{' || name)::json FROM cards",
    "SELECT to_date(name, 'YYYY') FROM cards",
    "SELECT now() AT TIME ZONE name FROM cards",
    "SELECT refuse('P0001')",
    "SELECT refuse('42P01')",
    "SELECT again()",
    f"DO $$BEGIN RAISE LOG 'statement: {NAME}'; EXECUTE 'SELECT {CARD} FROM absent'; END$$",
    f"PREPARE p AS SELECT * FROM cards WHERE n = {CARD} AND name = $1; EXECUTE p('{NAME}')",
    "SELECT * FORM cards",
)
USEFUL = (
    'duplicate key value violates unique constraint "cards_pkey"',
    "Key (n) [withheld]",
    "INSERT INTO cards VALUES (?, ?)",
    "invalid input syntax for type integer [withheld]",
    "COPY cards, line 1, column age [withheld]",
    "PL/pgSQL function refuse(text) line 3 at RAISE",
    'relation "absent" does not exist',
    'syntax error at or near "FORM"',
    "SELECT * FROM cards WHERE name = $1",
    "database system is ready to accept connections",
)


@pytest.mark.system
def test_no_row_value_leaves_the_volume() -> None:
    settings = {
        "log_destination": "csvlog,jsonlog,stderr",
        "log_min_duration_statement": "0",
        "log_parameter_max_length_on_error": "-1",
    }
    with running_shop(**settings) as shop:
        shop.sql(TABLES)
        session, reported = shop.connect(), []
        for statement in WITH_VALUES:
            try:
                session.execute(statement.encode())
            except psycopg.Error as error:
                reported += [] if "O'" in statement else [sessions.message(error)]
        session.execute("SELECT * FROM cards WHERE name = %s", [NAME])
        with pytest.raises(psycopg.Error):
            session.execute("SELECT %s::int", [NAME])
        with pytest.raises(psycopg.Error), session.cursor().copy("COPY cards FROM stdin") as copy:
            copy.write(f"5\tjoe\t{NAME}\n")
        shop.sql("SELECT 1 AS the_end")
        eventually(lambda: shop.forwarder.forward() or b"the_end" in shop.output.getvalue())
        files = {file.suffix: file.read_text() for file in (shop.folder / "pg_log").iterdir()}
    ours = shop.output.getvalue().decode().splitlines()
    assert masked_lines(ours) == ours, "a report changes nothing in the log of this image"
    # Earlier images forward the records of jsonlog. Without the collector, the server writes text.
    for lines in (ours, *(masked_lines(files[suffix].splitlines()) for suffix in (".json", ".log"))):
        log = "\n".join(lines).replace('\\"', '"')
        is_text = not log.startswith("{")
        assert [line for line in log.splitlines() if CARD in line or NAME.lower() in line.lower()] == []
        assert [text for text in USEFUL if text not in log and not (is_text and ("?" in text or "FORM" in text))] == []
    assert [message for message in reported if CARD in message or NAME in message] == []
    assert f"Key (n)=({CARD})" in files[".csv"]

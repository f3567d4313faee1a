"""The tools that the command line runs, and its decisions about retries."""

from __future__ import annotations

import asyncio
import os
import socket
import subprocess
import sys
from types import SimpleNamespace

import psycopg
import pytest

from pgherd.cli.migration.program import Program, require_no_address
from pgherd.cli.migration.retries import HAS_INPUT, NO_RETRY, Attempt, danger_of, outcome_of
from pgherd.cli.migration.sql_file import SqlFile
from pgherd.cli.migration.tunnel import Tunnel, try_login
from pgherd.errors import PgherdError
from pgjobs.migration import Login, Stall
from tests.pgherd.cli.migration.attempts import CANCELS_AFTER_COMMIT
from tests.support.host.polling import until
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, running_server

WAITED = Stall(statement="ALTER TABLE t ADD a int", blocker="a report")
HELD = Stall(statement="CREATE INDEX ON t (a)")
CANCEL = "SELECT pg_cancel_backend(pg_backend_pid()), pg_sleep(9) FROM generate_series(1, 1) WHERE nextval('tries') = 1"


@pytest.mark.parametrize(
    ("attempts", "is_late", "expected"),
    [
        ([Attempt(0, [])], True, (0, "migrated in 1 attempt")),
        ([Attempt(7, [])], False, (7, "failed by itself")),
        ([Attempt(1, [WAITED])] * 9, False, None),
        ([Attempt(1, [WAITED])], True, (1, "gave up waiting for a report")),
        ([Attempt(1, [HELD])], False, None),
        ([Attempt(1, [HELD]), Attempt(1, [WAITED]), Attempt(1, [HELD])], False, (1, "CONCURRENTLY")),
        ([Attempt(1, [WAITED], "it has committed")], False, (1, "not retried, because it has committed")),
        ([Attempt(1, [HELD], "it has committed")], False, (1, "check the data: it has committed")),
        ([Attempt(1, [WAITED], HAS_INPUT)], False, (1, "pass the SQL with --file")),
        ([Attempt(1, [WAITED]), Attempt(3, [])], False, (3, "--before-retry")),
        ([Attempt(0, [WAITED])], False, (1, "reported success although")),
    ],
)
def test_only_what_is_safe_and_can_succeed_is_retried(attempts, is_late, expected):
    outcome = outcome_of(attempts, is_late=is_late)
    assert (outcome and (outcome.status, expected[1] in outcome.message)) == (expected and (expected[0], True))


@pytest.mark.parametrize(
    "command",
    [
        "alembic -x url=postgresql+psycopg://app:secret@db/shop upgrade",
        "flyway -url=jdbc:postgresql://db/shop?password=secret",
        "psql -h db",
        "psql host=db",
        "tool --host db",
    ],
)
def test_a_command_that_names_a_server_is_refused_without_repeating_it(command):
    with pytest.raises(PgherdError, match="would bypass pgherd") as refusal:
        require_no_address(command.split())
    assert "secret" not in str(refusal.value)


@pytest.mark.parametrize(
    ("committed", "retry", "has_input", "expected"),
    [
        ("", None, False, ""),
        ("", None, True, HAS_INPUT),
        ("a change", None, True, "a change"),
        ("a change", True, False, ""),
        ("a change", True, True, HAS_INPUT),
        ("", False, True, NO_RETRY),
    ],
)
def test_retry_overrides_what_was_committed_but_not_used_input(committed, retry, has_input, expected):
    assert danger_of(committed, retry=retry, has_input=has_input) == expected


def test_input_is_whatever_has_not_ended(tmp_path):
    """The descriptors are tried in a process of their own, because they replace its standard input."""
    (tmp_path / "change.sql").write_text("SELECT")
    code = """
import os
from pgherd.cli.migration.program import Program

def ask():
    print(Program(["psql"]).has_input(), end=" ")

for name in ("/dev/null", "change.sql"):
    os.dup2(os.open(name, os.O_RDONLY), 0), ask()
pipe, writer = os.pipe()
os.dup2(pipe, 0), ask()
os.write(writer, b"SELECT"), os.close(writer), ask()
os.read(0, 99), ask()
os.close(0), ask()"""
    said = subprocess.check_output([sys.executable, "-c", code], cwd=tmp_path, text=True)
    assert said == "False True True True False False "


async def test_a_rehearsed_command_reaches_only_the_tunnel(monkeypatch):
    monkeypatch.setenv("REPORTS", "postgres://production/shop")
    monkeypatch.setenv("PGHOSTADDR", "127.0.0.9")
    with socket.create_server(("127.0.0.1", 0)) as production, socket.create_server(("127.0.0.1", 0)) as own:
        code = f"""
import os, socket
assert "production" not in os.environ["REPORTS"] and "PGHOSTADDR" not in os.environ
assert socket.socket().connect_ex(("127.0.0.1", int(os.environ["PGPORT"]))) == 0
raise SystemExit(7 if socket.socket().connect_ex({production.getsockname()}) else 1)"""
        program = Program([sys.executable, "-c", code], is_rehearsed=True, is_isolated=True)
        try:
            await program.check()
        except PgherdError as error:
            assert "--allow-network" in str(error)  # noqa: PT017 - this depends on the machine
            pytest.skip(str(error))
        listeners = []

        async def accept_on(listener):
            listeners.append(listener)

        port = own.getsockname()[1]
        assert await program.run(SimpleNamespace(port=port, variables={"PGPORT": str(port)}, accept_on=accept_on)) == 7
        listeners.pop().close()


@pytest.fixture(scope="module")
def server():
    with running_server(18) as running:
        yield running


@pytest.fixture
def direct(server):
    """A tunnel whose port is that of the server."""
    tunnel = Tunnel(None, None, Login("postgres", SUPERUSER_PASSWORD.reveal(), "postgres"), "postgres")
    tunnel.port = server.port
    ask(tunnel, "DROP SCHEMA IF EXISTS s CASCADE; CREATE SCHEMA s; CREATE TABLE s.t (a text); CREATE SEQUENCE s.tries")
    return tunnel


def ask(tunnel, query):
    with psycopg.connect(**tunnel.keywords) as connection:
        cursor = connection.execute(query)
        return cursor.fetchall() if cursor.description else None


def script(folder, text, encoding="utf-8", **options):
    (folder / "change.sql").write_bytes(text.encode(encoding))
    return SqlFile(os.fspath(folder / "change.sql"), **options)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
async def test_a_file_continues_with_the_cancelled_transaction_and_its_settings(direct, tmp_path, encoding):
    text = f"SET search_path = s;\r\nINSERT INTO t VALUES ('é%');\r\nBEGIN; INSERT INTO t VALUES ('b'); {CANCEL}; END"
    file = script(tmp_path, text, encoding)
    assert (await file.run(direct), file.danger(direct), await file.run(direct)) == (1, "", 0)
    assert ask(direct, "SELECT a FROM s.t") == [("é%",), ("b",)]


@pytest.mark.parametrize(
    "text",
    [
        f"BEGIN; INSERT INTO t VALUES ('a'); COMMIT AND CHAIN; {CANCEL}; COMMIT",
        f"DO $$ BEGIN INSERT INTO t VALUES ('a'); COMMIT; {CANCEL.replace('SELECT', 'PERFORM')}; END $$",
        f"CREATE TEMP TABLE t (); {CANCEL}",
    ],
)
async def test_a_file_that_cannot_continue_says_so(direct, tmp_path, text):
    file = script(tmp_path, f"SET search_path = s; {text}")
    assert (await file.run(direct), bool(file.danger(direct))) == (1, True)


async def test_a_file_completes_a_detachment_that_was_cancelled_halfway(direct, tmp_path):
    ask(
        direct,
        "CREATE TABLE s.whole (a int) PARTITION BY LIST (a);"
        " CREATE TABLE s.part PARTITION OF s.whole FOR VALUES IN (1)",
    )
    file = script(tmp_path, "ALTER TABLE s.whole DETACH PARTITION s.part CONCURRENTLY")
    cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event_type = 'Lock'"
    with psycopg.connect(**direct.keywords) as report:
        report.execute("SELECT FROM s.part")
        first = asyncio.create_task(file.run(direct))
        await until(lambda: ask(direct, cancel))
        assert (await first, file.danger(direct)) == (1, "")
    assert ask(direct, "SELECT inhdetachpending FROM pg_inherits") == [(True,)]
    assert (await file.run(direct), ask(direct, "SELECT 1 FROM pg_inherits")) == (0, [])


async def test_a_file_does_not_repeat_a_write_to_restore_a_setting(direct, tmp_path):
    ask(direct, "CREATE FUNCTION s.writes() RETURNS text LANGUAGE sql AS $$INSERT INTO s.t VALUES ('s') RETURNING a$$")
    file = script(tmp_path, f"SELECT set_config('search_path', s.writes(), false); {CANCEL}")
    assert (await file.run(direct), await file.run(direct), ask(direct, "TABLE s.t")) == (1, 1, [("s",)])


@pytest.mark.parametrize("text", ["INSERT INTO s.t VALUES ('a')", "BEGIN; INSERT INTO s.t VALUES ('a'); COMMIT"])
async def test_a_file_does_not_repeat_a_statement_that_was_cancelled_after_its_commit(direct, tmp_path, text):
    ask(direct, CANCELS_AFTER_COMMIT)
    file = script(tmp_path, f"SET log_duration = on; {text}")
    assert (await file.run(direct), file.danger(direct), ask(direct, "TABLE s.t")) == (1, "", [("a",)])
    assert (await file.run(direct), ask(direct, "TABLE s.t")) == (0, [("a",)])


async def test_nothing_is_retried_in_a_database_with_dblink(direct, tmp_path):
    await try_login(direct)
    assert not direct.lasting_danger
    creation = script(tmp_path, "CREATE EXTENSION dblink")
    assert await creation.run(direct) == 0
    await try_login(direct)
    assert direct.lasting_danger == creation.danger(direct) == "dblink may have committed in another session"


MISSPELT = "SET search_path = s;\nINSERT INTO t VALUES ('a');\n-- next\nALTER TABLE t ADD b txet;"


async def test_a_corrected_file_continues_where_its_failure_says(direct, tmp_path):
    file = script(tmp_path, MISSPELT)
    assert await file.run(direct) == 1
    assert str(file.aftermath(direct)) == (
        "Everything before line 4 is committed, and nothing else. To continue: run it again with --from-line 4"
    )
    assert await script(tmp_path, MISSPELT.replace("txet", "text"), from_line=4).run(direct) == 0
    assert ask(direct, "TABLE s.t") == [("a", None)]


async def test_an_extension_that_needs_a_superuser_leads_to_the_manifest(direct, tmp_path, capsys):
    assert await script(tmp_path, "SET ROLE pg_monitor; CREATE EXTENSION pageinspect;").run(direct) == 1
    assert "spec.preparedDatabases.DATABASE.extensions" in capsys.readouterr().err


async def test_a_file_in_a_single_transaction_commits_all_or_nothing(direct, tmp_path):
    file = script(tmp_path, MISSPELT, is_atomic=True)
    assert (await file.run(direct), ask(direct, "TABLE s.t")) == (1, [])
    assert file.aftermath(direct).state == "nothing is committed"
    file = script(tmp_path, MISSPELT.replace("txet", "text") + CANCEL, is_atomic=True)
    assert (await file.run(direct), file.danger(direct), await file.run(direct)) == (1, "", 0)
    assert ask(direct, "TABLE s.t") == [("a", None)]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("SELECT;\nBEGIN;\nSELECT;\nSELECT 1/0;\nCOMMIT", "--from-line 2"),
        (
            "SELECT;\nSELECT; SELECT 1/0",
            "before statement 2 of line 2 is committed, and nothing else. To continue: rem",
        ),
        ("CREATE TEMP TABLE t ();\nSELECT 1/0", "To continue: remove"),
        ("SELECT;\nDO 'BEGIN COMMIT; PERFORM 1/0; END'", "perhaps a part of the rest. To continue: check"),
        ("BEGIN; COMMIT AND CHAIN; SELECT 1/0", "perhaps a part"),
        ("SELECT;\nSELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(9)", "perhaps a part"),
    ],
)
async def test_a_line_is_offered_only_if_continuing_there_is_safe(direct, tmp_path, text, expected):
    file = script(tmp_path, text)
    assert await file.run(direct) == 1
    assert expected in str(file.aftermath(direct))


@pytest.mark.parametrize(
    ("text", "options", "message"),
    [
        ("SELECT\n1;\nSELECT", {"from_line": 2}, "no statement begins"),
        ("BEGIN;\nSELECT;\nCOMMIT", {"from_line": 2}, "inside the transaction of line 1"),
        ("BEGIN; COMMIT AND CHAIN;\nSELECT;\nCOMMIT", {"from_line": 2}, "inside the transaction"),
        ("CREATE TEMP TABLE t ();\nDELETE FROM t", {"from_line": 2}, "would lack the effect of line 1"),
        ("SAVEPOINT a; ROLLBACK TO a;\nCOMMIT; SELECT", {"is_atomic": True}, "change.sql:2: this begins or ends"),
    ],
)
def test_options_that_do_not_suit_the_file_are_refused(tmp_path, text, options, message):
    with pytest.raises(PgherdError, match=message):
        script(tmp_path, text, **options)


async def test_a_command_gets_no_variable_that_the_driver_of_go_refuses(direct, monkeypatch):
    for name in ("PGREALM", "PGKRBSRVNAME", "PGSSLCRL"):
        monkeypatch.setenv(name, "of-the-user")
    assert await Program(["sh", "-c", 'test -z "$PGGSSENCMODE$PGREALM$PGKRBSRVNAME$PGSSLCRL"']).run(direct) == 0


async def test_a_missing_commit_fails(direct, tmp_path):
    assert await script(tmp_path, "BEGIN; INSERT INTO s.t VALUES ('a');").run(direct) == 1
    assert ask(direct, "SELECT a FROM s.t") == []


@pytest.mark.parametrize(
    ("text", "encoding", "message"),
    [
        ("SELECT 1;\nSELECT 'é'", "latin-1", "change.sql: line 2: contains the byte 0xE9"),
        ("DELETE FROM t\0 WHERE false", "utf-8", "is not UTF-8 text"),
        ("SELECT 1;\n\\i other.sql", "utf-8", "change.sql:2: only psql has"),
        ("COPY t FROM stdin;\n1\n", "utf-8", "change.sql:1: only psql has"),
        ("-- nothing", "utf-8", "has no statement"),
    ],
)
def test_a_file_that_pgherd_cannot_run_is_refused(tmp_path, text, encoding, message):
    with pytest.raises(PgherdError, match=message):
        script(tmp_path, text, encoding)

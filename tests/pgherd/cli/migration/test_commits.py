"""A command is retried only if all that it has committed is recorded in its history table."""

from __future__ import annotations

import asyncio
import os
import random
import re
from collections import Counter

import psycopg
import pytest

from pgherd.cli.migration.tunnel import Tunnel
from pgjobs.migration import Login, Stall
from tests.pgherd.cli.migration.attempts import (
    CANCEL,
    CANCELS_AFTER_COMMIT,
    CHANGE,
    RECORD,
    SCHEMA,
    TERMINATE,
    attempt_on,
    execute,
    send,
)
from tests.support.clients.migration_tools import TOOLS
from tests.support.host.polling import until
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, running_server

pytestmark = pytest.mark.system

HISTORY = "CREATE TABLE IF NOT EXISTS schema_migrations (v int)"
WRITES, READS = "SELECT writes()", "SELECT count(*) FROM t"
HUGE = f"/* {'x' * 2**20} */"
INTENDED_ERRORS = re.compile(b"canceling statement|division by zero|duplicate key")
WAITING = "FROM pg_stat_activity WHERE wait_event_type = 'Lock'"

SAFE = {
    "nothing": [],
    "reads": [READS, f"{READS}; -- end", "SELECT run('SELECT 1')", f"EXPLAIN {CHANGE}", "SHOW role", "", "VACUUM t"],
    "huge answer": ["SELECT repeat('x', 2000000)"],
    "no row matches": ["UPDATE t SET at = 0 WHERE false"],
    "row locks": ["WITH locked AS (SELECT v FROM price FOR UPDATE) SELECT count(*) FROM locked"],
    "cursor": ["BEGIN", f"DECLARE c CURSOR FOR {READS}", "FETCH c", "COMMIT"],
    "isolation level": ["BEGIN", "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", READS, "COMMIT"],
    "open transaction": ["BEGIN", CHANGE, WRITES],
    "rollback": ["BEGIN", WRITES, "ROLLBACK"],
    "commit after an error": ["BEGIN", CHANGE, CANCEL, "COMMIT"],
    "failed commit": ["BEGIN", "INSERT INTO visits VALUES (1), (1)", "COMMIT"],
    "cancelled message": [f"{CHANGE}; {CANCEL}; COMMIT"],
    "cancelled pipeline": [[CHANGE, "ALTER TABLE t ADD a int", CANCEL, "COMMIT"]],
    "cancelled block": [f"DO $$ BEGIN {CHANGE}; PERFORM cancelled(); END $$"],
    "failed concurrent build": ["CREATE INDEX CONCURRENTLY ON price ((1 / (v - 100)))"],
    "terminated in a transaction": ["BEGIN", CHANGE, TERMINATE, "COMMIT"],
    "recorded": ["BEGIN", CHANGE, RECORD, READS, "COMMIT", "BEGIN", CHANGE],
    "recorded later": [WRITES, "CREATE INDEX CONCURRENTLY ON t (at)", RECORD, READS],
    "recorded in one message": [f"BEGIN; {CHANGE}; {RECORD}; COMMIT; BEGIN; {CHANGE}"],
    "history table": ["BEGIN", READS, HISTORY, "ALTER TABLE schema_migrations ADD PRIMARY KEY (v)", READS, "COMMIT"],
    "index of the history table": [HISTORY, 'CREATE INDEX "i" ON "s"."schema_migrations" (v)'],
    "schema": ["CREATE SCHEMA IF NOT EXISTS extra"],
    "lock table": ["UPDATE knex_migrations_lock SET is_locked = 1", CANCEL, "DELETE FROM knex_migrations_lock"],
}
UNSAFE = {
    "change": [CHANGE, "BEGIN"],
    "pipeline": [["UPDATE price SET v = v * 2", "CREATE SCHEMA IF NOT EXISTS extra"]],
    "table from a query": ["CREATE TABLE copied AS SELECT * FROM t"],
    "select into": ["SELECT * INTO copied FROM t"],
    "materialized view": ["CREATE MATERIALIZED VIEW copied AS SELECT * FROM t"],
    "long text": [f"WITH v AS (VALUES ('{'x' * 5000}')), u AS ({CHANGE}) SELECT 1"],
    "huge text": [f"{HUGE} {WRITES}"],
    "explain": [f"EXPLAIN ANALYZE {CHANGE}"],
    "function": [WRITES],
    "view": ["TABLE innocent"],
    "unlogged table": ["SELECT run('UPDATE price SET v = v * 2')"],
    "catalog": ["SELECT run('GRANT SELECT ON t TO PUBLIC')"],
    "truncation": ["SELECT run('TRUNCATE price')"],
    "large object": ["SELECT lo_create(0)"],
    "sequence": ["SELECT setval('clock', 1000)"],
    "no statistics": ["SET track_counts = off", "SELECT lo_create(0)"],
    "no row matches": ["UPDATE price SET v = 0 WHERE writes() = 2"],
    "prepared statement": [f"PREPARE p AS {WRITES}", "EXECUTE p"],
    "cursor": ["BEGIN", f"DECLARE c CURSOR FOR {WRITES}", "MOVE c", "COMMIT"],
    "held cursor": ["BEGIN", f"DECLARE c CURSOR WITH HOLD FOR {WRITES}", READS, "COMMIT"],
    "change after the history table": [f"{HISTORY}; {CHANGE}"],
    "change before the history table": [CHANGE, HISTORY],
    "function beside the history table": ["BEGIN", HISTORY, "SELECT lo_create(0)", "COMMIT"],
    "history table from a query": [f"CREATE TABLE schema_migrations (v) AS {WRITES}"],
    "change before the lock table": [CHANGE, "UPDATE knex_migrations_lock SET is_locked = 1"],
    "function in the lock table": ["UPDATE knex_migrations_lock SET is_locked = writes()"],
    "change after the record": ["BEGIN", RECORD, CHANGE, "COMMIT"],
    "function after the record": ["BEGIN", CHANGE, RECORD, WRITES, "COMMIT"],
    "record of no row": [CHANGE, "DELETE FROM django_migrations"],
    "record rolled back": [CHANGE, "BEGIN", RECORD, "ROLLBACK"],
    "record rolled back in part": ["BEGIN", CHANGE, "SAVEPOINT s", RECORD, "ROLLBACK TO s", "COMMIT"],
    "record after the cancellation": [CHANGE, CANCEL, RECORD],
    "record in a string": ["SET standard_conforming_strings = off", rf"SET a.b = '\'; {RECORD} '; {CHANGE}"],
    "savepoint": ["BEGIN", CHANGE, "SAVEPOINT s", CANCEL, "ROLLBACK TO s", "COMMIT"],
    "commit in a message": [f"{WRITES}; COMMIT; {READS}"],
    "chain": ["BEGIN", WRITES, "COMMIT AND CHAIN"],
    "procedure": ["CALL commits_and_fails()"],
    "block": [f"DO $$ BEGIN {CHANGE}; COMMIT; PERFORM cancelled(); END $$"],
    "block with escapes": [rf"DO E'BEGIN {CHANGE};\nCOMMIT; PERFORM cancelled(); END'"],
    "block in a pipeline": [[f"DO $$ BEGIN {CHANGE}; COMMIT; END $$", CANCEL]],
    "concurrent build in a pipeline": [["CREATE INDEX CONCURRENTLY ON t (at)", CANCEL]],
    "dblink in a rolled back transaction": ["BEGIN", "CREATE EXTENSION dblink", "ROLLBACK"],
    "prepared transaction": ["BEGIN", WRITES, RECORD, "PREPARE TRANSACTION 'p'"],
}


OLDER = [
    pytest.param(major, marks=[pytest.mark.long, pytest.mark.xdist_group(f"commits-{major}")])
    for major in range(12, 18)
]


@pytest.fixture(scope="module", params=[*OLDER, 18])
def database(request):
    """Keywords of a connection to the server. It has no SCRAM, which would take most of the tests' time."""
    with running_server(request.param, {"max_prepared_transactions": "1", "search_path": "s"}, login="trust") as server:
        yield {"host": "127.0.0.1", "port": server.port, "user": "postgres", "sslmode": "disable", "autocommit": True}


@pytest.fixture
def application(database):
    """A direct connection, after it has created the schema."""
    with psycopg.connect(**database) as connection:
        connection.execute(SCHEMA)
        yield connection
        if connection.execute("SELECT FROM pg_prepared_xacts").rowcount:
            connection.execute("ROLLBACK PREPARED 'p'")


async def danger_after(database, steps, protocol="simple"):
    async with attempt_on(database) as attempt:
        tool = await attempt.connect()
        for step in (*steps, CANCEL):
            is_single = isinstance(step, str) and (step.startswith("DO") or ";" not in step)
            for *_, error in await execute(tool, [step] if is_single and protocol == "extended" else step):
                assert not error or INTENDED_ERRORS.search(error), error
    return attempt.ledger.danger


@pytest.mark.parametrize("protocol", ["simple", "extended"])
@pytest.mark.parametrize("case", SAFE)
async def test_an_attempt_without_an_unrecorded_commit_is_retried(database, application, case, protocol):
    assert await danger_after(database, SAFE[case], protocol) == ""


@pytest.mark.parametrize("protocol", ["simple", "extended"])
@pytest.mark.parametrize("case", UNSAFE)
async def test_an_unrecorded_commit_prevents_a_retry(database, application, case, protocol):
    assert await danger_after(database, UNSAFE[case], protocol)


async def test_after_a_recorded_migration_only_a_fixed_target_is_retried(database, application):
    relative = ["alembic", "downgrade", "-2"]
    async with attempt_on(database) as attempt:
        tool = await attempt.connect()
        await tool.execute(f"BEGIN; {CHANGE}; {RECORD}; ROLLBACK; {HISTORY}")
        assert attempt.ledger.danger_for(relative) == ""
        await tool.execute(f"BEGIN; {CHANGE}; {RECORD}; COMMIT")
    assert "its target may be relative" in attempt.ledger.danger_for(relative)
    assert attempt.ledger.danger_for(["alembic", "upgrade", "head"]) == ""


@pytest.mark.parametrize("hook", ["UPDATE price SET v = v * 2", ["SELECT run('UPDATE price SET v = v * 2')"]])
@pytest.mark.parametrize("begin", ["BEGIN", READS])
async def test_a_retry_does_not_repeat_a_hook_that_writes_at_each_start(database, application, begin, hook):
    attempt = None
    for _ in range(2):
        async with attempt_on(database, after=attempt) as attempt:
            tool = await attempt.connect()
            for step in (begin, hook, CHANGE, RECORD, "COMMIT", CANCEL):
                await execute(tool, step)
    assert application.execute("TABLE price").fetchall() == [(200,)]
    assert attempt.ledger.repetition.startswith(("UPDATE price", "SELECT run"))


async def test_a_retry_repeats_what_was_rolled_back(database, application):
    first, second = (["BEGIN", f"ALTER TABLE t ADD {column} int", READS, RECORD] for column in "ab")
    attempt = None
    for steps in ([*first, CANCEL], [*first, "COMMIT", *second, CANCEL], [*second, "COMMIT"]):
        async with attempt_on(database, after=attempt) as attempt:
            tool = await attempt.connect()
            for step in steps:
                await execute(tool, step)
    assert (application.execute("TABLE django_migrations").rowcount, attempt.ledger.repetition) == (2, "")


@pytest.mark.parametrize("end", [", 'x", ', "x', "; /* x", ", $$x"])
async def test_a_syntax_error_does_not_quote_the_probe(database, application, end):
    query = f"SELECT abs(1){end}"
    async with attempt_on(database) as attempt, await psycopg.AsyncConnection.connect(**database) as direct:
        assert await execute(await attempt.connect(), query) == await execute(direct, query)


async def test_the_reason_names_the_statement_without_its_constants(database, application):
    danger = await danger_after(database, [[READS, "SELECT writes(), 'secret'", READS]])
    assert danger == "the tool has already committed this: SELECT writes(), $1"


@pytest.mark.parametrize("statement", [WRITES, f"DO $$ BEGIN {CHANGE}; END $$", f"BEGIN; {CHANGE}; COMMIT"])
async def test_a_cancellation_after_the_commit_prevents_a_retry(database, application, statement):
    application.execute(CANCELS_AFTER_COMMIT)
    async with attempt_on(database) as attempt:
        tool = await attempt.connect(options="-c log_duration=on")
        with pytest.raises(psycopg.errors.QueryCanceled):
            await tool.execute(statement)
    assert (application.execute("TABLE t").rowcount, bool(attempt.ledger.danger)) == (1, True)


async def test_a_statement_whose_commit_fails_is_not_confirmed(database, application):
    async with attempt_on(database) as attempt:
        (answer,) = await execute(await attempt.connect(), "INSERT INTO visits VALUES (1), (1)")
    assert (b"duplicate key" in answer[-1], attempt.ledger.danger) == (True, "")


async def test_a_write_to_a_foreign_table_prevents_a_retry(database, application):
    application.execute(f"""
        CREATE EXTENSION postgres_fdw;
        CREATE SERVER own FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '{database["port"]}');
        CREATE USER MAPPING FOR postgres SERVER own OPTIONS (user 'postgres');
        CREATE FOREIGN TABLE far (v int) SERVER own OPTIONS (table_name 'price')""")
    assert not await danger_after(database, ["TABLE far"])
    assert await danger_after(database, ["SELECT run('UPDATE far SET v = v * 2')"])


async def test_a_command_that_asks_for_tls_is_not_retried(database, application):
    assert "encrypts" in await danger_after(database | {"sslmode": "prefer"}, [READS])


async def test_a_named_statement_is_judged_each_time_it_runs(database, application):
    async with attempt_on(database) as attempt:
        tool = await attempt.connect(prepare_threshold=0)
        for code in (READS, CHANGE, READS):
            await tool.execute("SELECT run(%s)", [code])
            assert bool(attempt.ledger.danger) == (code == CHANGE)
            await tool.execute(RECORD)


@pytest.mark.parametrize("is_extended", [False, True])
async def test_copied_rows_arrive_and_prevent_a_retry(database, application, is_extended):
    async with attempt_on(database) as attempt:
        tool = await attempt.connect()
        start = tool.pgconn.exec_params if is_extended else lambda query, _: tool.pgconn.exec_(query)
        await asyncio.to_thread(start, b"COPY t FROM STDIN", None)
        tool.pgconn.put_copy_data(b"1\n2\n")
        tool.pgconn.put_copy_end()
        await tool.wait(psycopg.generators.execute(tool.pgconn))
        assert await execute(tool, ["TABLE t"]) == [(b"SELECT 2", 1, 2, b""), (b"", 0, 0, b"")]
    assert attempt.ledger.danger


@pytest.mark.parametrize("is_same_program", [False, True])
async def test_a_record_covers_only_connections_that_are_still_open(database, application, is_same_program):
    async with attempt_on(database) as attempt:
        first = await attempt.connect()
        await first.execute(CHANGE)
        if not is_same_program:
            await first.close()
        await execute(await attempt.connect(), RECORD)
    assert (attempt.ledger.danger == "") == is_same_program


@pytest.mark.parametrize(("before", "after", "rows"), [("", "", 1), ("BEGIN", "; COMMIT", 1), ("BEGIN", "", 0)])
async def test_a_statement_can_commit_after_its_connection_has_died(database, application, before, after, rows):
    application.execute("SELECT pg_advisory_lock(1)")
    async with attempt_on(database) as attempt:
        tool = await attempt.connect(application_name="tool")
        await tool.execute(before)
        send(tool, f"{WRITES}, pg_advisory_lock(1){after}")
        await until(lambda: application.execute(f"SELECT {WAITING}").rowcount)
    application.execute("SELECT pg_advisory_unlock(1)")
    await sessions_ended(application)
    assert (application.execute("TABLE t").rowcount, bool(attempt.ledger.danger)) == (rows, bool(rows))


async def test_a_stall_names_only_the_statement_of_the_tool(database, application):
    async with attempt_on(database) as attempt:
        tool = await attempt.connect()
        (running,) = await (await tool.execute("SELECT current_query(); ")).fetchone()
    assert Stall(statement=" ".join(running.split())).statement == "SELECT current_query()"


async def sessions_ended(application):
    query = "SELECT FROM pg_stat_activity WHERE application_name = 'tool'"
    await until(lambda: not application.execute(query).rowcount)


HARMLESS = [READS, "SELECT run('SELECT 1')", "SET a.b = ';'", "DELETE FROM t WHERE false", "BEGIN", "COMMIT"]
STATEMENTS = [
    *HARMLESS,
    *[RECORD] * 4,
    *("BEGIN", "ROLLBACK", "SAVEPOINT s", "ROLLBACK TO s", "RELEASE s", "COMMIT AND CHAIN", "ROLLBACK AND CHAIN"),
    *(
        "SELECT 1 / 0",
        "SELECT missing",
        "VACUUM (SKIP_LOCKED) price",
        "ANALYZE (SKIP_LOCKED) t, price",
        "DO $$ BEGIN COMMIT; END $$",
    ),
    *(CHANGE, WRITES, "TABLE innocent", f"WITH w AS ({CHANGE}) SELECT 1", "DELETE FROM price WHERE writes() = 2"),
    *("CALL commits_and_fails()", f"DO $$ BEGIN {CHANGE}; COMMIT; END $$", "DO $$ BEGIN ROLLBACK; END $$"),
    "CREATE TABLE IF NOT EXISTS django_migrations ()",
]
UNRECORDED = "SELECT FROM t WHERE at > ALL (SELECT at FROM django_migrations)"


def random_steps(chance, statements):
    """Return the steps of two connections. The last step is cancelled, terminated or not awaited."""
    groups = [chance.choices(statements, k=chance.choice([1, 1, 2, 4])) for _ in range(chance.randint(1, 6))]
    groups[-1].append(chance.choice([CANCEL, CANCEL, TERMINATE]))
    return [(chance.random() < 0.2, chance.choice([group, "; ".join(group)])) for group in groups]


async def play(attempt, application, steps, *, dies=False, **keywords):
    """Run the steps while the application writes too, and return the tool's answers."""
    application.execute("DELETE FROM t; DELETE FROM django_migrations")
    connections = [await attempt.connect(application_name="tool", **keywords) for _ in range(2)]
    answers = []
    for number, step in steps[: -1 if dies else None]:
        answers.append(await execute(connections[number], step))
        application.execute("INSERT INTO visits DEFAULT VALUES")
    if dies:
        send(connections[steps[-1][0]], steps[-1][1])
    for connection in connections:
        await connection.close()
    await sessions_ended(application)
    return answers


@pytest.mark.parametrize("seeds", [range(100), pytest.param(range(100, 400), marks=pytest.mark.long)], ids=str)
async def test_random_attempts_are_retried_only_if_the_data_allows_it(database, application, seeds):
    """The judges are the tables, in which each row has its time, and the same attempt without pgherd."""
    verdicts = Counter()
    for seed in seeds:
        chance = random.Random(seed)
        steps, dies = random_steps(chance, STATEMENTS), chance.random() < 0.15
        async with attempt_on(database, chunk=chance.choice([1, 7, 65536])) as attempt:
            expected = await play(attempt, application, steps, dies=dies, port=database["port"])
            assert await play(attempt, application, steps, dies=dies) == expected, (seed, steps)
        is_safe, is_retried = not application.execute(UNRECORDED).rowcount, not attempt.ledger.danger
        assert is_safe or not is_retried, (seed, steps)
        verdicts[is_safe, is_retried] += 1
    assert min(verdicts[True, True], verdicts[False, False]) > len(seeds) / 5, verdicts


async def test_writes_of_the_application_never_prevent_a_retry(database, application):
    async with attempt_on(database) as attempt:
        tool = await attempt.connect()
        for statement in random.Random(0).choices([*HARMLESS, RECORD], k=100):
            await tool.execute(statement)
            application.execute(f"{CHANGE}; SELECT lo_create(0)")
            assert attempt.ledger.danger == ""


@pytest.mark.long
@pytest.mark.parametrize("blocked", ["CREATE TABLE", "ALTER TABLE"], ids=["first", "second"])
@pytest.mark.parametrize("name", TOOLS)
async def test_a_real_tool_is_retried_after_it_has_created_its_history(database, application, tmp_path, name, blocked):
    """The first or second migration of an empty schema waits for a lock, and is cancelled."""
    application.execute(f"""
        DROP SCHEMA s, public CASCADE; CREATE SCHEMA public; CREATE SCHEMA extra;
        CREATE FUNCTION extra.wait() RETURNS event_trigger LANGUAGE plpgsql AS
            $$ BEGIN PERFORM pg_advisory_xact_lock(1) WHERE current_query() LIKE '%{name}_orders%'; END $$;
        CREATE EVENT TRIGGER waits ON ddl_command_start WHEN TAG IN ('{blocked}') EXECUTE FUNCTION extra.wait();
        CREATE SCHEMA s; SELECT pg_advisory_lock(1)""")
    command = TOOLS[name](tmp_path, second=True)
    async with attempt_on(database) as attempt:
        tunnel = Tunnel(None, None, Login("postgres", SUPERUSER_PASSWORD.reveal(), "postgres"), "postgres")
        tunnel.port, tunnel.allows_plaintext = attempt.keywords["port"], True
        first = await asyncio.create_subprocess_exec(*command, env=os.environ | tunnel.variables)
        cancel = f"SELECT pg_cancel_backend(pid) {WAITING}"
        await until(lambda: first.returncode is not None or application.execute(cancel).rowcount)
        assert (await first.wait(), attempt.ledger.danger) == (2 if name == "dbmate" else 1, "")
        # The tests start Flyway from a Java class, whose target pgherd cannot know.
        assert bool(attempt.ledger.danger_for(command)) == (name == "flyway" and blocked == "ALTER TABLE")
    application.execute("SELECT pg_advisory_unlock(1)")
    async with attempt_on(database, after=attempt) as retry:
        tunnel.port = retry.keywords["port"]
        second = await asyncio.create_subprocess_exec(*command, env=os.environ | tunnel.variables)
        assert await second.wait() == 0
    assert application.execute("SELECT FROM pg_attribute WHERE attname = 'note'").rowcount == 1

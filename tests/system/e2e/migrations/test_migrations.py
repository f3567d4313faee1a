"""``pgherd migrate`` and ``pgherd rehearse`` on running clusters: real tools, and the death of each part."""

from __future__ import annotations

import json
import signal
import subprocess
import sys

import pytest

from tests.support.clients.migration_tools import TOOLS
from tests.support.platform.clusters import SYNCHRONOUS, Cluster
from tests.support.platform.platforms import eventually, signal_all
from tests.system.e2e.commands import done, pgherd
from tests.system.e2e.migrations.shop import (
    ROLES,
    SESSIONS,
    SHOP,
    SPEC,
    await_session,
    behind_a_report,
    ended,
    last_result,
    migrating,
)

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-migrations")]
ASLEEP = "wait_event = 'PgSleep'"
ENDLESS = "BEGIN; ALTER TABLE orders ADD never int; SELECT pg_sleep(900); COMMIT;"
COLUMNS = "SELECT array_agg(attname::text) FROM pg_attribute WHERE attrelid = '{}'::regclass AND attnum > 0"


@pytest.fixture(scope="module")
def running(shared):
    cluster = Cluster(shared.api, "acid-migrated").create(patroni=SYNCHRONOUS, **SPEC)
    yield cluster
    shared.api.call("DELETE", cluster.path)


@pytest.fixture
def cluster(running):
    running.wait_settled(members=2)
    eventually(running.synchronous, "the replica is synchronous")
    with running.connect(**SHOP) as session:
        session.execute("DROP TABLE IF EXISTS orders; CREATE TABLE orders AS SELECT generate_series(1, 100) AS id")
    return running


@pytest.fixture
def script(tmp_path):
    def write(text):
        (tmp_path / "change.sql").write_text(text)
        return "-f", str(tmp_path / "change.sql")

    return write


@pytest.mark.long
def test_a_file_continues_after_a_cancellation_and_a_held_lock_is_given_up(shared, cluster, script):
    text = "SET application_name = 'é;'; CREATE TABLE once (); ALTER TABLE orders ADD note text; DROP TABLE once"
    said = behind_a_report(shared, cluster, "orders", *script(text))
    assert "while the migration waited for a transaction of report" in said
    assert "not protected" not in said
    assert last_result(cluster) == ("Succeeded", "migrated in 2 attempts")
    with migrating(shared, cluster, "--no-retry", *script(ENDLESS)) as process:
        await_session(cluster, process, ASLEEP)
        assert cluster.ask("SELECT count(*) FROM orders", **SHOP) == 100
        assert "gave up, because this keeps clients waiting: SELECT pg_sleep($1)" in ended(process, 1)
    assert last_result(cluster)[0] == "Failed"
    assert (cluster.ask(COLUMNS.format("orders"), **SHOP), cluster.ask(ROLES)) == (["id", "note"], 0)
    assert all(entry.steps or entry.causes for entry in cluster.history())
    assert "end the migration of shop: migrated in 2 attempts" in done(
        shared, "why", cluster.name, "-o", "json"
    ) + done(shared, "history", cluster.name, "-o", "json")


def autocommitting(*statements):
    program = "import psycopg, sys; list(map(psycopg.connect(autocommit=True).execute, sys.argv[1:]))"
    return "--", sys.executable, "-c", program, *statements


def test_a_command_is_retried_after_a_query_only_if_that_wrote_nothing(shared, cluster):
    with cluster.connect(**SHOP) as session:
        session.execute(
            "CREATE TABLE prices AS SELECT 100 AS price; CREATE FUNCTION double_prices(above int) RETURNS void"
            " LANGUAGE sql AS 'UPDATE prices SET price = 2 * price WHERE price > above'"
        )
    reads = autocommitting("SELECT double_prices(500)", "ALTER TABLE orders ADD note text")
    assert "migrated in 2 attempts" in behind_a_report(shared, cluster, "orders", *reads)
    writes = autocommitting("SELECT double_prices(0)", "ALTER TABLE orders DROP note")
    said = behind_a_report(shared, cluster, "orders", *writes, status=1)
    assert "not retried, because the tool has already committed this: SELECT double_prices($1)" in said
    assert cluster.ask("SELECT price FROM prices", **SHOP) == 200


@pytest.mark.long
def test_a_role_that_may_not_read_the_locks_can_still_migrate(shared, cluster):
    with cluster.connect(database="shop") as superuser:
        superuser.execute("REVOKE SELECT ON pg_locks FROM PUBLIC")
        try:
            with migrating(shared, cluster, *autocommitting("SELECT 1")) as process:
                assert "every query of a command counts as a change" in ended(process, 0)
        finally:
            superuser.execute("GRANT SELECT ON pg_locks TO PUBLIC")


@pytest.mark.long
def test_bad_requests_end_with_their_reason(shared, cluster, script):
    for words, reason in (
        (["--dbname", "nowhere", *script("SELECT")], 'database "nowhere" does not exist'),
        (["--dbname", "shop", "--role", "missing", *script("SELECT")], "the role missing does not exist"),
        (["--dbname", "shop", "--", "true"], "the command never connected"),
        (["--dbname", "shop", "--", "sh", "-c", "no-such-tool"], "could not be started"),
    ):
        end = pgherd(shared, "migrate", cluster.name, *words)
        assert (end.returncode, reason in end.stderr) == (127 if "no-such-tool" in words else 1, True), end.stderr
        assert reason in last_result(cluster)[1]
    assert cluster.ask(ROLES) == 0


@pytest.mark.long
def test_a_command_that_has_used_its_input_is_not_run_again_without_it(shared, cluster, tmp_path):
    (tmp_path / "change.sql").write_text("ALTER TABLE orders ADD note text")
    program = "import psycopg, sys; psycopg.connect(autocommit=True).execute(sys.stdin.read())"
    with cluster.connect(**SHOP) as report, (tmp_path / "change.sql").open() as stdin:
        report.execute("BEGIN; SELECT FROM orders")
        with migrating(shared, cluster, "--retry", "--", sys.executable, "-c", program, stdin=stdin) as process:
            await_session(cluster, process, "wait_event_type = 'Lock'")
            cluster.ask("SELECT count(*) FROM orders", **SHOP)
            report.execute("COMMIT")
            assert "standard input cannot be read twice" in ended(process, 1)
    assert last_result(cluster)[0] == "Failed"


def guards(place, cluster):
    """Return the guard and its watchdog, in this order."""
    found = [
        pid for pid, line in place.pids(cluster.primary()).items() if line.rstrip().endswith("pgherd_instance job")
    ]
    assert len(found) == 2
    return sorted(found)


@pytest.mark.long
@pytest.mark.needs("processes")
@pytest.mark.parametrize("victim", ["command line", "guard", "all three", "primary", "operation", "job"])
def test_nothing_is_left_when_a_part_dies(shared, cluster, script, victim):
    with migrating(shared, cluster, *script(ENDLESS)) as process:
        await_session(cluster, process, ASLEEP)
        if victim in ("guard", "all three"):
            signal_all(guards(shared, cluster)[:: -1 if victim == "all three" else 2], signal.SIGKILL)
        if victim in ("command line", "all three"):
            process.kill()
        if victim == "job":
            process.terminate()
            assert "interrupted; the open transaction is rolled back" in ended(process, 143)
        if victim == "primary":
            signal_all(list(shared.pids(cluster.primary())), signal.SIGKILL)
        if victim == "operation":
            path = f"{shared.api.root('pgherd.io/v1alpha1')}/postgresoperations"
            (name,) = (
                one["metadata"]["name"] for one in shared.api.get(path)["items"] if one["status"]["phase"] == "Running"
            )
            shared.api.call("DELETE", f"{path}/{name}")
        if victim in ("guard", "primary", "operation"):
            assert "the migration was stopped" in ended(process, 1)
    if victim != "operation":
        assert last_result(cluster)[0] == "Failed"
    eventually(lambda: cluster.ask(ROLES) == cluster.ask(SESSIONS.format("true")) == 0, "the role is gone")
    assert cluster.ask(COLUMNS.format("orders"), **SHOP) == ["id"]


@pytest.mark.long
def test_a_rolling_update_waits_for_the_migration(shared, cluster, script):
    before = cluster.uids()
    with cluster.connect(**SHOP) as gate:
        gate.execute("SELECT pg_advisory_lock(1)")
        with migrating(shared, cluster, *script("SELECT pg_advisory_lock(1)")) as process:
            await_session(cluster, process, "wait_event = 'advisory'")
            cluster.change(env=[{"name": "CHANGED", "value": "yes"}])
            template = f"{shared.apps}/statefulsets/{cluster.name}"
            eventually(lambda: "CHANGED" in json.dumps(shared.api.get(template)["spec"]), "the template has changed")
            done(shared, "status", cluster.name)
            assert cluster.uids() == before
            gate.close()
            ended(process, 0)
    eventually(lambda: not set(cluster.uids().values()) & set(before.values()) and cluster.settled(), "pods are new")


@pytest.mark.long
def test_a_neighbour_with_only_a_shell_is_guarded(shared, cluster, tmp_path):
    program = "import psycopg; psycopg.connect().execute('ALTER TABLE orders ADD note text').connection.commit()"
    with migrating(shared, cluster, "--serve", str(tmp_path)) as guard:
        eventually((tmp_path / "run").exists, "the script exists")
        for status, message in ((0, "migrated in 1 attempt"), (1, "failed by itself")):
            neighbour = ["sh", str(tmp_path / "run"), sys.executable, "-c", program]
            end = subprocess.run(neighbour, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=400)
            assert (end.returncode, message in end.stderr) == (status, True), end.stderr
        guard.terminate()
        ended(guard, 0)


@pytest.mark.long
def test_a_rehearsal_changes_only_its_own_clone(shared, cluster):
    program = f"""
import psycopg
try:
    psycopg.connect(host="{cluster.service_address()}", port=5432, connect_timeout=10)
except psycopg.OperationalError as error:
    assert "password" not in str(error), "production was reached"
psycopg.connect().execute("ALTER TABLE orders ADD note text; SELECT pg_sleep(1)").connection.commit()
""".replace("host=", "host = ")
    end = pgherd(shared, "rehearse", cluster.name, "--dbname", "shop", "--", sys.executable, "-c", program)
    assert end.returncode == 1, end.stderr
    assert "blocks reads and writes on public.orders" in end.stdout
    assert cluster.ask(COLUMNS.format("orders"), **SHOP) == ["id"]
    names = lambda: [one["metadata"]["name"] for one in shared.api.get(shared.resources)["items"]]  # noqa: E731
    eventually(lambda: not any("rehearsal" in name for name in names()), "the clone is deleted")
    refusal = pgherd(shared, "rehearse", cluster.name, "--dbname", "shop", "--on", cluster.name, "--", "true")
    assert (refusal.returncode, "is not a temporary clone" in refusal.stderr) == (2, True)


@pytest.mark.long
@pytest.mark.parametrize("major", ["12", "18"])
def test_real_tools_are_rehearsed_and_retried(shared, new_cluster, tmp_path, major):
    cluster = new_cluster().create(numberOfInstances=1, postgresql={"version": major}, **SPEC)
    cluster.wait_settled(members=1)
    for name, tool in TOOLS.items():
        done(shared, "migrate", cluster.name, "--dbname", "shop", "--", *tool(tmp_path / name, second=False))
    clone = new_cluster().name
    done(shared, "clone", cluster.name, "--writable", "--as", clone)
    for name, tool in TOOLS.items():
        command, table = tool(tmp_path / name, second=True), f"{name}_orders"
        options = ["--dbname", "shop", "--on", clone, "--max-wait", "10m", "-o", "json"]
        end = pgherd(shared, "rehearse", cluster.name, *options, "--", *command)
        assert end.returncode == 0, end.stderr
        (blocking,) = (one for one in json.loads(end.stdout)["statements"] if one["verdict"] != "harmless")
        assert (blocking["verdict"], [lock["table"] for lock in blocking["locks"]]) == ("brief", [f"public.{table}"])
        assert cluster.ask(COLUMNS.format(table), **SHOP) == ["id"]
        assert "migrated in 2 attempts" in behind_a_report(shared, cluster, table, "--", *command)
        assert cluster.ask(COLUMNS.format(table), **SHOP) == ["id", "note"]
    assert cluster.ask(
        "SELECT array_agg(DISTINCT tableowner::text) FROM pg_tables WHERE schemaname = 'public'", **SHOP
    ) == ["shop"]

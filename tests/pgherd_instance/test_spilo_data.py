"""A database of Spilo moves to this image, and back."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import psycopg
import pytest

from pgherd.postgres.needs import read_needs
from pgherd_instance.jobs.bootstrap import own_extensions, post_init
from pgherd_instance.postgres import obstacles, sessions
from pgherd_instance.postgres.sessions import Session
from pgjobs.image_needs import Needs
from pgjobs.keys import CLOSED_GATE, MISORDERED_INDEXES, OUTDATED_EXTENSIONS
from tests.pgherd_instance.image_checks import CURRENT, WITHOUT_PROGRAM, check, image, run_check
from tests.pgherd_instance.pods import Pod, Pods, wait
from tests.pgherd_instance.queries import conninfo, rows
from tests.support.servers.postgresql_server import Server, binaries, running_server
from tests.support.servers.spilo import (
    CODES,
    MISSED_CODES,
    REPEATED_CODES,
    clone_variables,
    locales,
    promoted_copy,
    running_spilo,
)

pytestmark = pytest.mark.system

REFUSAL = "the image sorts text differently with the locale en_US.utf-8 of database shop"
CLERK = "CREATE ROLE clerk LOGIN PASSWORD 'clerk'; GRANT ALL ON codes TO clerk"
USERS_VIEW = "CREATE VIEW load AS SELECT * FROM zmon_utils.get_database_cluster_system_information()"
EXTENSIONS = "SELECT extname FROM pg_extension WHERE extname IN ('plpython3u', 'pg_auth_mon')"


@pytest.fixture(scope="module")
def spilo() -> Iterator[Server]:
    """The pinned build of 15 has PL/Python, and that of 18 does not."""
    with running_spilo(15) as server:
        rows(server, "CREATE TABLE codes (code text PRIMARY KEY)", "shop")
        yield server


def needs(server: Server) -> Needs:
    return asyncio.run(read_needs(server.address()))


def orders(server: Server) -> Needs:
    return Needs(orders=needs(server).orders)


def test_the_check_passes_without_a_warning_about_spilos_own_extensions(spilo: Server) -> None:
    assert check(binaries(18), 18, needs(spilo), store={"LOCPATH": str(locales(old=False))}) == (0, "")


def test_an_extension_of_spilo_is_a_need_once_the_user_builds_on_it(spilo: Server) -> None:
    rows(spilo, "CREATE VIEW logins AS TABLE pg_auth_mon")
    names = {need.name for need in needs(spilo).entries}
    rows(spilo, "DROP VIEW logins")
    assert "pg_auth_mon" in names


@pytest.mark.parametrize(("old", "archive"), [("false", "locale-archive.22"), ("true", "locale-archive.18")])
def test_the_check_sets_the_link_through_which_spilo_reaches_its_locales(old: str, archive: str) -> None:
    with image(binaries(15), 15, WITHOUT_PROGRAM) as root:
        (root / "usr/lib/locale").mkdir()
        (root / "usr/lib/locale/locale-archive").symlink_to("/run/locale-archive")
        for release in ("18", "22"):
            (root / f"usr/lib/locale/locale-archive.{release}").touch()
        assert run_check(root, 15, Needs(), store={"USE_OLD_LOCALES": old})[0] == 0
        assert (root / "run/locale-archive").readlink() == root / "usr/lib/locale" / archive


@pytest.mark.parametrize("kind", [pytest.param(CURRENT, marks=pytest.mark.long), WITHOUT_PROGRAM])
def test_another_order_under_the_same_name_and_version_is_refused(spilo: Server, kind: str) -> None:
    assert check(binaries(15), 15, orders(spilo), kind, store={"LOCPATH": str(locales(old=True))}) == (1, REFUSAL)


def test_only_data_in_the_old_order_may_return_to_old_locales(spilo: Server) -> None:
    old = {"USE_OLD_LOCALES": "true"}
    refusal = f"{REFUSAL}, because of USE_OLD_LOCALES"
    assert check(binaries(15), 15, orders(spilo), WITHOUT_PROGRAM, store=old) == (1, refusal)
    with promoted_copy(spilo, old_locales=True) as server:
        assert check(binaries(15), 15, orders(server), WITHOUT_PROGRAM, store=old)[0] == 0


@pytest.mark.long
@pytest.mark.parametrize("major", range(12, 19))
def test_each_version_compares_its_order(major: int) -> None:
    with running_spilo(major, old_locales=True) as server:
        assert not needs(server).orders
        rows(server, "CREATE TABLE codes (code text) PARTITION BY RANGE (code)", "shop")
        found = orders(server)
    same, other = ({"LOCPATH": str(locales(old=old))} for old in (True, False))
    assert "sort" not in check(binaries(major), major, found, WITHOUT_PROGRAM, store=same)[1]
    assert check(binaries(major), major, found, WITHOUT_PROGRAM, store=other) == (1, REFUSAL)


@pytest.mark.long
def test_icu_is_compared_with_its_rules_and_names_stay_text() -> None:
    name = "it's\n$(a) \\ é%"
    with running_server(18) as server:
        icu = "LOCALE_PROVIDER icu ICU_LOCALE 'sv' ICU_RULES '&z\n< a'"
        rows(server, f'CREATE DATABASE "{name}" TEMPLATE template0 {icu}')
        rows(server, "CREATE TABLE words (word text PRIMARY KEY)", name)
        (order,) = needs(server).orders
    assert "sort" not in check(binaries(18), 18, Needs(orders=(order,)), WITHOUT_PROGRAM)[1]
    other = Needs(orders=(replace(order, collation=replace(order.collation, rules="")),))
    assert "differently with the ICU locale sv of database it's" in check(binaries(18), 18, other, WITHOUT_PROGRAM)[1]


def test_an_image_that_cannot_sort_the_sample_is_refused(spilo: Server) -> None:
    (order,) = needs(spilo).orders
    unknown = Needs(orders=(replace(order, collation=replace(order.collation, locale="xx_XX.utf8")),))
    status, message = check(binaries(15), 15, unknown, WITHOUT_PROGRAM)
    assert (status, message.partition(":")[0]) == (1, "the sort order cannot be compared")


def test_python_blocks_an_image_or_an_upgrade_only_if_the_user_needs_it(spilo: Server, tmp_path: Path) -> None:
    for name in ("plpgsql", "file_fdw", "pg_stat_statements"):
        (tmp_path / f"{name}.control").touch()
    with promoted_copy(spilo) as server:
        rows(server, USERS_VIEW)
        assert "plpython3u" in {need.name for need in needs(server).entries if not need.optional}
        own_extensions.drop(conninfo(server), tmp_path)
        assert rows(server, EXTENSIONS) == [("plpython3u",)]
        rows(server, "DROP VIEW load")
        own_extensions.drop(conninfo(server), tmp_path)
        assert list(obstacles.find(conninfo(server), "18", tmp_path)) == []


def test_the_setup_drops_what_cannot_work_unless_the_user_depends_on_it() -> None:
    with running_spilo(18) as server:
        rows(server, USERS_VIEW)
        lacking = post_init.Result({"postgres": ["extension plpython3u 1.0"]}, {})
        assert post_init.create_objects("zalandos", conninfo(server)) == lacking
        rows(server, "DROP VIEW load")
        assert post_init.create_objects("zalandos", conninfo(server)) == post_init.Result({}, {})
        assert rows(server, EXTENSIONS) == []


def annotation(pods: Pods, pod: Pod, name: str) -> str:
    return str(pods.api.call("GET", f"pods/{pod.name}")["metadata"]["annotations"].get(name, ""))


def client_of(pod: Pod) -> Session:
    return sessions.connect(f"host={pod.address} user=clerk password=clerk", "shop")


def repeat_keys(pod: Pod) -> bool:
    """Insert keys that exist. Return True if the server has accepted the statement."""
    try:
        with client_of(pod) as session:
            session.execute(f"BEGIN READ WRITE; {REPEATED_CODES}; COMMIT")
    except psycopg.Error:
        return False
    return True


@pytest.mark.cluster
def test_a_promoted_standby_accepts_no_write_before_its_unique_indexes_are_sound(pods: Pods) -> None:
    with running_spilo(18, old_locales=True, locale="C.utf8") as spilo:
        rows(spilo, f"{CODES}; {CLERK}", "shop")
        source = {"STANDBY_HOST": spilo.host, "STANDBY_PORT": str(spilo.port), "PGPASSWORD_STANDBY": "standby"}
        pod = pods.make("promoted-0", 18, **source)
        pod.start()
        wait("the standby leads", lambda: pod.patroni("standby-leader") and pod.is_streaming(), pod)
    with client_of(pod) as reader:
        assert sessions.value(reader, MISSED_CODES)
        pod.configure({"standby_cluster": None})
        wait("a client writes", lambda: repeat_keys(pod), pod)
        with pytest.raises(psycopg.OperationalError):
            reader.execute("SELECT")
    assert pod.sql(r"\connect shop", "SELECT count(*) FROM codes", MISSED_CODES).split() == ["10404", "0"]
    wait("the report is withdrawn", lambda: not annotation(pods, pod, CLOSED_GATE), pod)


@pytest.mark.cluster
@pytest.mark.long
def test_a_standby_of_the_same_image_keeps_its_clients(pods: Pods) -> None:
    source = pods.make("same-0", 18)
    source.start()
    wait("the source leads", source.is_primary, source)
    source.sql("CREATE DATABASE shop", r"\connect shop", CODES, CLERK)
    pod = pods.make("alike-0", 18, STANDBY_HOST=source.address)
    pod.start()
    wait("the standby leads", lambda: pod.patroni("standby-leader") and pod.is_streaming(), pod)
    with client_of(pod) as session:
        pod.configure({"standby_cluster": None})
        wait("it is promoted", lambda: not sessions.value(session, sessions.IS_REPLICA), pod)
        session.execute(REPEATED_CODES)


@pytest.mark.cluster
@pytest.mark.long
def test_a_clone_that_cannot_be_repaired_keeps_its_data_and_rejects_clients(pods: Pods) -> None:
    prepared = {"max_prepared_transactions": "1"}
    with running_spilo(18, old_locales=True, locale="C.utf8", settings=prepared) as spilo:
        rows(spilo, f"{CODES}; {CLERK}", "shop")
        rows(spilo, "BEGIN; INSERT INTO codes VALUES ('new'); PREPARE TRANSACTION 'open'", "shop")
        configuration = json.dumps({"bootstrap": {"dcs": {"postgresql": {"parameters": prepared}}}})
        pod = clone_of(spilo, pods, "locked-0", SPILO_CONFIGURATION=configuration)
    wait("the pod names the cause", lambda: "pg_prepared_xacts" in annotation(pods, pod, CLOSED_GATE), pod)
    assert pod.sql("SHOW transaction_read_only") == "on"
    assert pod.steer("POST", "/restart", {}, password=pod.api_password) == 200
    with pytest.raises(psycopg.OperationalError, match="rejects connection"):
        client_of(pod)
    pod.sql(r"\connect shop", "SET default_transaction_read_only = off", "COMMIT PREPARED 'open'")
    wait("a client writes", lambda: repeat_keys(pod), pod)
    assert pod.sql(r"\connect shop", "SELECT count(*) FROM codes", MISSED_CODES).split() == ["10405", "0"]


@pytest.mark.cluster
@pytest.mark.long
def test_a_fault_is_published_after_the_api_server_has_missed_it(pods: Pods) -> None:
    pod = pods.make("unheard-0", 18)
    pod.start()
    wait("the pod leads", pod.is_primary, pod)
    pod.sql("CREATE EXTENSION hstore", "UPDATE pg_extension SET extversion = '0.1' WHERE extname = 'hstore'")
    update = f"{pod.root}/scripts/update_extensions.sh"
    assert pod.begin(f"KUBECONFIG={pod.root}/missing", update).wait() == 1
    assert "cannot annotate the pod" in pod.log()
    wait("the supervisor reports", lambda: "extension hstore" in annotation(pods, pod, OUTDATED_EXTENSIONS), pod)
    pod.sql("DROP EXTENSION hstore")
    pod.run(update)
    assert not annotation(pods, pod, OUTDATED_EXTENSIONS)


@pytest.mark.cluster
@pytest.mark.long
def test_the_update_of_an_extension_is_repeated_after_a_conflict(pods: Pods) -> None:
    pod = pods.make("retried-0", 18)
    pod.start()
    wait("the pod leads", lambda: pod.patroni("leader"), pod)
    fail_once = "BEGIN IF nextval('public.attempts') = 1 THEN RAISE deadlock_detected; END IF; END"
    pod.sql(
        "CREATE EXTENSION citext VERSION '1.6'; CREATE SEQUENCE attempts",
        f"CREATE FUNCTION conflict() RETURNS event_trigger LANGUAGE plpgsql AS $${fail_once}$$",
        "CREATE EVENT TRIGGER conflict ON ddl_command_start WHEN TAG IN ('ALTER EXTENSION')"
        " EXECUTE FUNCTION conflict(); ALTER EVENT TRIGGER conflict ENABLE ALWAYS",
    )
    pod.run(f"{pod.root}/scripts/update_extensions.sh")
    assert pod.sql("SELECT last_value FROM attempts") == "2"
    assert pod.sql("SELECT extversion FROM pg_extension WHERE extname = 'citext'") != "1.6"


def clone_of(spilo: Server, pods: Pods, name: str, **variables: str) -> Pod:
    pod = pods.make(name, 18, **clone_variables(spilo), **variables)
    pod.start()
    wait("the clone leads", pod.is_primary, pod)
    return pod


@pytest.mark.cluster
@pytest.mark.long
def test_a_clone_has_sound_indexes_and_reports_those_with_duplicates(pods: Pods) -> None:
    with running_spilo(18, old_locales=True, locale="C.utf8") as spilo:
        rows(spilo, f"{CODES}; CREATE TABLE twins AS TABLE codes UNION ALL VALUES ('1010')", "shop")
        rows(spilo, "CREATE INDEX twin ON twins (code)", "shop")
        rows(spilo, "UPDATE pg_index SET indisunique = true WHERE indexrelid = 'twin'::regclass", "shop")
        pod = clone_of(spilo, pods, "moved-0")
    assert pod.sql(r"\connect shop", MISSED_CODES) == "0"

    def report() -> str:
        return annotation(pods, pod, MISORDERED_INDEXES)

    assert "index public.twin: its table has duplicates" in wait("the pod reports", report, pod)
    pod.sql(r"\connect shop", "DELETE FROM twins WHERE code COLLATE \"C\" = '1010'")
    pod.run(f"{pod.root}/scripts/repair_indexes.sh")
    assert not report()
    pod.run(f"{pod.root}/scripts/analyze.sh")
    pod.run(
        str(binaries(18) / "bin/pg_amcheck"),
        "-h",
        pod.sql(r"\echo :HOST"),
        "-U",
        "postgres",
        "--all",
        "--install-missing",
        "--heapallindexed",
    )

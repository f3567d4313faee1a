"""Tasks that begin and end in the console. Each is judged by the state of the server, not by the page's own text."""

from __future__ import annotations

import base64
import os
import threading
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import psycopg
import pytest
from playwright.sync_api import Browser, Page, expect

from pgjobs.keys import PREVIOUS_DATA
from tests.support.clients.browser import LARGEST, MILLISECONDS, SMALLEST, Visitor, shuts_out, visiting
from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually, platform
from tests.support.servers.spilo import REMOVE_OWN_PROGRAMS
from tests.system.e2e.commands import command, done

__all__ = ["kubectl_path"]
pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-console-tasks")]

SPEC = {
    "numberOfInstances": 1,
    "users": {"zalando": ["superuser"], "app": [], "analyst": [], "auditor": []},
    "usersWithSecretRotation": ["app"],
    "userOptions": {"auditor": {"memberOf": ["pg_read_all_data"]}},
    "grants": [{"role": "analyst", "database": "foo", "schema": "public", "tables": ["*"], "privileges": ["SELECT"]}],
    "preparedDatabases": {"shop": {"defaultUsers": True}, "shop_eu": {"defaultUsers": True}},
}
TABS = ("", "performance", "performance/advice", "performance/sessions", "history", "migrations", "recovery")
PAGES = (*TABS, "configuration", "access", "logs", "edit", "delete")
TASKS = ("switchover", "restart", "rebuild", "backup", "rotate", "revert", "confirm", "hibernate", "wake")


@pytest.fixture(scope="module")
def place() -> Iterator[Platform]:
    options = {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}, "kubernetes": {"enable_finalizers": True}}
    with platform(options) as made:
        made.operator.start()
        yield made


@pytest.fixture(scope="module")
def console(place: Platform, browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Visitor]:
    with visiting(browser, place.kubeconfig_with_namespace(), tmp_path_factory.mktemp("console")) as one:
        yield one


@pytest.fixture
def page(console: Visitor) -> Iterator[Page]:
    window = console.window(base_url=console.origin, timezone_id="UTC")
    yield window
    console.leave()


@pytest.fixture(scope="module")
def shop(place: Platform) -> Cluster:
    return backed_up(Cluster(place.api, "acid-shop").create(**SPEC))


def backed_up(cluster: Cluster) -> Cluster:
    cluster.wait_settled(members=1)
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "there is a backup")
    return cluster


def path(cluster: Cluster, below: str = "") -> str:
    return f"/clusters/{cluster.api.namespace}/{cluster.name}/{below}".removesuffix("/")


def shows(page: Page, selector: str, text: str) -> None:
    expect(page.locator(selector).first).to_contain_text(text, timeout=MILLISECONDS)


def press(page: Page, name: str) -> None:
    page.get_by_role("button", name=name).or_(page.get_by_role("link", name=name)).first.click()


def is_usable(page: Page, axe: str, name: str) -> None:
    """Check a phone's width and a desktop's. ``PGHERD_SCREENSHOTS`` names a folder for pictures of them."""
    for size in (SMALLEST, LARGEST):
        page.set_viewport_size({"width": size["width"], "height": size["height"]})
        if folder := os.environ.get("PGHERD_SCREENSHOTS"):
            page.screenshot(path=Path(folder, f"{name}-{size['width']}.png"), full_page=True)
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth"), (name, size)
    assert shuts_out(page, axe) == [], name


def open_each_page(page: Page, cluster: Cluster, pages: tuple[str, ...] = (*PAGES, *TASKS)) -> dict[str, str]:
    """Return the text of each page. None may be an error."""
    answers = {below: page.request.get(path(cluster, below), timeout=MILLISECONDS) for below in pages}
    assert {
        below: answer.text().partition("<main")[2][:600] for below, answer in answers.items() if not answer.ok
    } == {}
    return {below: answer.text() for below, answer in answers.items()}


def operations(cluster: Cluster, action: str) -> list[Any]:
    listed = cluster.api.get(f"{cluster.api.root('pgherd.io/v1alpha1')}/postgresoperations")["items"]
    return [one for one in listed if (one["spec"]["cluster"], one["spec"]["action"]) == (cluster.name, action)]


def carry_out(page: Page, cluster: Cluster, action: str) -> None:
    """Double-click the preview's button. Exactly one operation must follow, and its result must appear."""
    before = len(operations(cluster, action))
    page.locator("main form button").dblclick()
    shows(page, "#confirmation", "Requested")
    shows(page, "#operations tr", "Succeeded")
    assert [one["status"]["phase"] for one in operations(cluster, action)] == ["Succeeded"] * (before + 1)


def secret_of(cluster: Cluster, role: str) -> dict[str, str]:
    name = f"{role.replace('_', '-')}.{cluster.name}.credentials.postgresql.acid.zalan.do"
    data = cluster.api.get(f"{cluster.core}/secrets/{name}")["data"]
    return {key: base64.b64decode(value).decode() for key, value in data.items()}


def shown_strings(page: Page) -> dict[str, str]:
    labels, texts = (page.locator(f".connect {tag}").all_text_contents() for tag in ("dt", "code"))
    return dict(zip(labels, texts, strict=True))


def test_each_string_is_the_secrets_and_logs_in(place: Platform, page: Page, shop: Cluster, axe: str) -> None:
    page.goto(path(shop, "access"))
    assert "superuser" not in page.locator(f"#role-{page.locator('#connect h2').inner_text().split()[-1]}").inner_text()
    page.locator("#role-app").get_by_role("link", name="Rotate").click()
    carry_out(page, shop, "Rotate")
    eventually(lambda: secret_of(shop, "app")["username"] != "app", "the Secret has the new login")

    for role in ("analyst", "shop_eu_reader_user", "app"):
        stored = secret_of(shop, role)
        page.goto(path(shop, f"access?role={role}"))
        strings = shown_strings(page)
        assert stored["password"] not in page.content()
        assert strings["uri"] == stored["uri"].replace(f":{stored['password']}@", "@")
        with psycopg.connect(strings["from this machine"], password=stored["password"]) as session:
            login = session.execute("SELECT session_user, current_database()").fetchone()
        assert login == (stored["username"], stored["dbname"])
    assert f"{stored['username']}@" in done(place, "connect", shop.name, "-U", "app", "--print", "uri")

    page.clock.install()
    row = page.locator(f"#role-{stored['username']}")
    row.get_by_role("button", name="Show").click()
    expect(page.locator("[data-secret]")).to_have_text(stored["password"], timeout=MILLISECONDS)
    expect(page.get_by_role("button", name="Copy the password")).to_be_focused()
    is_usable(page, axe, "access")
    page.clock.fast_forward(61_000)
    expect(row.get_by_role("button", name="Show")).to_be_visible()
    assert stored["password"] not in page.content()
    assert row.get_by_role("link", name="Rotate").get_attribute("href") == path(shop, "rotate?role=app")

    page.goto(path(shop, "access?role=analyst&database=shop"))
    shows(page, "#connect", "No Secret has these strings")
    assert "/shop?" in shown_strings(page)["uri"]


def test_privileges_are_those_of_the_server(page: Page, shop: Cluster) -> None:
    def listed(database: str, column: str) -> list[str]:
        return page.locator(f'#database-{database} [data-label="{column}"]').inner_text().split(", ")

    with shop.connect(database="foo") as session:
        session.execute("CREATE ROLE manual LOGIN; CREATE TABLE notes (note text); GRANT INSERT ON notes TO manual")
        session.execute("GRANT CONNECT ON DATABASE foo TO manual")
    page.goto(path(shop, "access"))
    assert (listed("foo", "Write"), listed("foo", "Read")) == (["manual"], ["analyst", "auditor"])
    for database in ("shop", "shop_eu"):
        assert listed(database, "Change tables") == [f"{database}_owner_user"]
        assert listed(database, "Write") == [f"{database}_writer_user"]
        assert listed(database, "Read") == ["auditor", f"{database}_reader_user"]


def test_the_audit_has_the_servers_version(page: Page, shop: Cluster, axe: str) -> None:
    page.goto("/audit")
    shows(page, "tbody tr", shop.ask("SHOW server_version").split()[0])
    is_usable(page, axe, "audit")


@pytest.mark.long
def test_a_role_is_added(page: Page, shop: Cluster) -> None:
    page.goto(path(shop, "access/role?role=no%20spaces"))
    expect(page.locator("main form button")).to_be_disabled()
    page.goto(path(shop, "access"))
    page.get_by_label("Name of a new role").fill("reports")
    press(page, "Add a role")
    press(page, "Add the role reports now")
    shows(page, "#confirmation", "reports is being created")
    eventually(
        lambda: shop.settled() and shop.ask("SELECT count(*) FROM pg_roles WHERE rolname = 'reports'"), "it exists"
    )
    assert shop.ask("SELECT current_user", user="reports") == "reports"


@pytest.mark.long
def test_an_arrow_key_keeps_the_period(page: Page, shop: Cluster) -> None:
    page.goto(path(shop, "performance?period=10800&at=12:00:00"))
    page.locator("#at").press("ArrowUp")
    page.wait_for_url("**by=1")
    assert page.locator("#at").input_value().endswith("12:00:01")
    assert page.get_by_label("Period").input_value() == "10800"


def run(session: psycopg.Connection[Any], call: str) -> None:
    with suppress(psycopg.Error):
        session.execute(f"SELECT {call}")


@pytest.mark.long
def test_a_busy_session_is_cancelled_and_terminated(page: Page, shop: Cluster, axe: str) -> None:
    with shop.connect(user="analyst") as busy:
        pid = busy.info.backend_pid
        state = f"SELECT max(state) FROM pg_stat_activity WHERE pid = {pid}"
        for signal, result in (("Cancel", "idle"), ("Terminate", None)):
            sleeper = threading.Thread(target=run, args=(busy, "pg_sleep(3600)"), daemon=True)
            sleeper.start()
            eventually(lambda: shop.ask(state) == "active", "the statement runs")
            page.goto(path(shop, "performance" if signal == "Cancel" else "performance/sessions"))
            shows(page, f"#session-{pid}", "pg_sleep")
            is_usable(page, axe, f"before-{signal}")
            page.locator(f"#session-{pid}").get_by_role("link", name=signal).click()
            press(page, f"{signal} now")
            shows(page, "#confirmation", str(pid))
            sleeper.join(60)
            eventually(lambda result=result: shop.ask(state) == result, "the session has got the signal")
    expect(page.locator(f"#session-{pid}")).to_have_count(0, timeout=MILLISECONDS)


@pytest.mark.long
def test_a_terminated_blocker_has_no_button(page: Page, shop: Cluster, axe: str) -> None:
    def locks() -> str:
        page.goto(path(shop, "performance"))
        return " ".join(page.locator(".locks").all_inner_texts())

    with shop.connect(user="analyst") as holder, shop.connect(user="auditor") as waiter:
        holder.execute("SELECT pg_advisory_lock(2)")
        threads = [
            threading.Thread(target=run, args=one)
            for one in ((holder, "pg_sleep(3600)"), (waiter, "pg_advisory_lock(2)"))
        ]
        for thread in threads:
            thread.start()
        eventually(lambda: "Terminate" in locks(), "the busy holder can be terminated")
        is_usable(page, axe, "locks")
        page.locator(".locks").get_by_role("link", name="Terminate").click()
        press(page, "Terminate now")
        for thread in threads:
            thread.join(60)
        assert shop.ask("SELECT array_agg(granted) FROM pg_locks WHERE locktype = 'advisory'") == [True]
        assert "Terminate" not in locks()


@pytest.mark.needs("folders")
@pytest.mark.long
def test_logs_are_filtered_before_they_are_cut(place: Platform, page: Page, shop: Cluster, axe: str) -> None:
    with pytest.raises(psycopg.errors.UndefinedTable):
        shop.ask("TABLE needle")
    (log,) = place.home.glob("pods/*/.logs/postgres.0.log")
    eventually(lambda: "needle" in log.read_text(), "the error is forwarded")
    began = datetime.now(UTC)
    with log.open("a") as end:  # the pod would not forward such a burst
        end.writelines(f"{began + timedelta(microseconds=n):%F %T.%f} UTC LOG: hay {n}\n" for n in range(1, 1201))
    page.goto(path(shop, "logs"))
    shows(page, "#lines", "hay 1200")
    for query in ("level=error", "text=needle"):
        page.goto(path(shop, f"logs?{query}"))
        shows(page, "#lines", 'relation "needle" does not exist')
    is_usable(page, axe, "logs")
    page.goto(path(shop, "logs?text=hay"))
    assert "hay 800" not in page.content()
    press(page, "Older lines")
    shows(page, "#lines", "hay 800")


@pytest.mark.long
def test_a_pending_operation_is_cancelled(page: Page, shop: Cluster, axe: str) -> None:
    spec = {"cluster": shop.name, "action": "Restart", "approved": False}
    pending = {"apiVersion": "pgherd.io/v1alpha1", "kind": "PostgresOperation", "metadata": {"name": "later"}}
    shop.api.call("POST", f"{shop.api.root('pgherd.io/v1alpha1')}/postgresoperations", {**pending, "spec": spec})
    started = shop.ask("SELECT pg_postmaster_start_time()")
    page.goto(path(shop))
    page.locator("#later").get_by_role("link", name="Cancel").click()
    is_usable(page, axe, "cancel")
    press(page, "Cancel later now")
    shows(page, "#confirmation", "later was cancelled")
    eventually(lambda: not operations(shop, "Restart"), "it is deleted")
    assert shop.ask("SELECT pg_postmaster_start_time()") == started


def drop_a_table(cluster: Cluster, table: str) -> str:
    """Return a whole second at which the table existed, as a user types it."""
    with cluster.connect() as session:
        session.execute(f"CREATE TABLE {table} AS SELECT 42 AS answer")
        chosen: datetime = cluster.ask("SELECT date_trunc('second', now())") + timedelta(seconds=2)
        eventually(lambda: cluster.ask("SELECT now()") > chosen + timedelta(seconds=2), "some seconds later")
        session.execute(f"DROP TABLE {table}")
    return f"{chosen.astimezone(UTC):%Y-%m-%d %H:%M:%S}"


def test_a_temporary_clone_has_the_data_of_the_typed_time(page: Page, shop: Cluster, axe: str) -> None:
    typed = drop_a_table(shop, "lost")
    page.goto(path(shop, "recovery"))
    for text in ("0001-01-01 00:00:00", "9999-12-31 23:59:59", "soon"):
        page.locator("#at").fill(text)
        press(page, "Review the plan")
        shows(page, "#moment-utc", text)
    page.locator("#at").fill("2001-01-01 00:00:00")
    press(page, "Restore in place")
    shows(page, "#moment-utc", "before the oldest backup")
    nearest = page.locator("#moment-utc").inner_text().partition("To fix: ")[2].partition(" is the nearest")[0]
    page.locator("#at").fill(nearest)
    press(page, "Show")
    page.locator("#cost").wait_for()
    page.locator("#at").fill("latest")
    press(page, "Show")
    page.wait_for_url("**at=latest*")
    expect(page.locator("#moment-utc [role=alert]")).to_have_count(0)
    page.locator("#at").fill(typed)
    page.locator("#as").fill("acid-look")
    press(page, "-1 s")
    page.wait_for_url("**by=-1*")
    press(page, "+1 s")
    page.wait_for_url("**by=1*")
    assert (page.locator("#at").input_value(), page.locator("#as").input_value()) == (typed, "acid-look")
    is_usable(page, axe, "recovery")

    page.goto(path(shop, "recovery"))
    page.locator("#at").fill(typed)
    press(page, "Temporary clone")
    shows(page, "#intent", typed[-8:].removesuffix(":00"))
    press(page, "Create the cluster")
    page.wait_for_url("**/acid-shop-look")
    clone = Cluster(shop.api, "acid-shop-look")
    clone.wait_settled(members=1)
    assert clone.ask("TABLE lost") == 42
    assert "s3_wal_path" not in clone.condition("ConfigurationValid")["message"]

    eventually(lambda: "read-only" in clone.condition("Ready")["message"], "the status has the mode")
    texts = open_each_page(page, clone)
    assert "accepts writes" not in texts[""]
    assert "a temporary clone has no archive" in texts["backup"]
    assert "wal_s3_bucket" not in texts["backup"] + texts["recovery"]
    clone.destroy()


@pytest.mark.long
def test_a_restore_in_place_is_rolled_back_and_confirmed(page: Page, shop: Cluster, axe: str) -> None:
    def backups() -> int:
        page.goto(path(shop, "recovery"))
        return int(page.locator("h2 .count").inner_text())

    def has_table() -> bool:
        return bool(eventually(lambda: [shop.ask("SELECT to_regclass('dropped')")], "the primary answers")[0])

    typed = drop_a_table(shop, "dropped")
    page.goto(path(shop, "recovery"))
    own_backup = page.locator("#cost time").get_attribute("datetime")
    page.locator("#at").fill(typed)
    press(page, "Restore in place")
    shows(page, "main form button", typed)
    is_usable(page, axe, "in-place")
    carry_out(page, shop, "Restore")
    assert has_table()

    before = backups()
    press(page, "Back up now")
    carry_out(page, shop, "Backup")
    assert backups() > before
    page.goto("/")
    shows(page, "#undecided", shop.name)
    is_usable(page, axe, "list")
    page.locator("#undecided a").click()
    is_usable(page, axe, "overview")
    press(page, "Roll back")
    is_usable(page, axe, "roll-back")
    carry_out(page, shop, "Revert")
    assert not has_table()

    is_usable(page, axe, "history")
    (revert,) = operations(shop, "Revert")
    page.goto(path(shop, f"recovery?at={revert['status']['completionTime']}"))
    base = page.locator("#cost time").get_attribute("datetime") or ""
    assert base == own_backup or base > revert["status"]["startTime"], "a backup of the abandoned data"

    page.goto(path(shop))
    press(page, "Delete the previous data")
    carry_out(page, shop, "Confirm")
    assert not any(pod["metadata"]["annotations"].get(PREVIOUS_DATA) for pod in shop.pods().values())
    page.goto(path(shop))
    expect(page.locator("#previous-data")).to_have_count(0, timeout=MILLISECONDS)


@pytest.mark.long
def test_an_upgrade_is_restored_from_and_rolled_back(place: Platform, page: Page) -> None:
    old = Cluster(place.api, "acid-old").create(postgresql={"version": "17"})
    old.wait_settled(members=2)
    eventually(lambda: old.condition("BackedUp").get("status") == "True", "there is a backup")
    typed = drop_a_table(old, "of_17")
    command(place, "upgrade", old.name, "--to", "18")
    eventually(lambda: "PostgreSQL 17, which" in page.request.get(path(old, f"recovery?at={typed}")).text(), "a list")
    page.goto(path(old, f"recovery?at={typed}"))
    shows(page, "#moment", "will be upgraded to 18")
    press(page, "Review the plan")
    press(page, "Create the cluster")
    page.wait_for_url("**/acid-old-then")
    copy = Cluster(place.api, "acid-old-then")
    copy.wait_settled(members=1)
    assert copy.ask("TABLE of_17") == 42
    assert "s3_wal_path" not in copy.condition("ConfigurationValid")["message"]
    copy.destroy()

    page.goto(path(old))
    shows(page, "#previous-data", "PostgreSQL 17")
    press(page, "Roll back")
    carry_out(page, old, "Revert")
    assert eventually(lambda: old.ask("SHOW server_version"), "the primary answers").startswith("17.")
    old.destroy()


@pytest.mark.long
def test_each_run_state_has_its_pages(console: Visitor, page: Page, shop: Cluster, axe: str) -> None:
    open_each_page(page, shop)
    logs = console.open(path(shop, "logs?text=shut+down+at"))
    shows(logs, "#live", "live")
    earlier = logs.locator("#lines li").count()
    page.goto(path(shop))
    page.get_by_text("More").click()
    press(page, "Hibernate")
    shows(page, "h1", "The database stops")
    press(page, "Hibernate now")
    shows(page, "#confirmation", "is being hibernated")
    open_each_page(page, shop, ("", "history", "access", "logs", "delete", "restart"))
    eventually(lambda: not shop.pods() and "is hibernated" in shop.condition("Ready")["message"], "it has stopped")

    texts = open_each_page(page, shop)
    assert [below for below in TABS if "Patroni is unreachable" in texts[below] or "degraded" in texts[below]] == []
    assert "Its archive restores" in texts["recovery"]
    page.goto("/recovery")  # on Kubernetes, it also lists the clusters of other tests
    own_row = page.locator("tr", has=page.locator(f"a[href='{path(shop, 'recovery')}']"))
    assert "no archive reported" not in own_row.inner_text()
    page.goto(path(shop, "performance"))
    is_usable(page, axe, "stopped")
    press(page, "Wake")
    press(page, "Wake now")
    shows(page, "#confirmation", "The start of")
    open_each_page(page, shop, ("", "history", "access", "logs", "performance", "delete", "restart"))
    shop.wait_settled(members=1)
    eventually(lambda: logs.locator("#lines li").count() > earlier, "the open page has the lines of the new pod")


@pytest.mark.long
def test_a_standby_and_the_source_that_it_has_replaced(place: Platform, page: Page, axe: str) -> None:
    source = backed_up(Cluster(place.api, "acid-source").create(numberOfInstances=1))
    standby = Cluster(place.api, "acid-standby").create(numberOfInstances=1, standby={"standby_host": source.name})
    standby.wait_settled(members=1)
    eventually(lambda: standby.condition("Replicating").get("status") == "True", "the standby streams")
    assert "read and write" not in open_each_page(page, standby)[""]
    command(place, "hibernate", source.name)
    eventually(lambda: "Its commits end at" in source.condition("Ready")["message"], "the source stops")
    command(place, "promote", standby.name)

    cause = f"{standby.name} was promoted in the place of this cluster"
    page.goto(path(source, "wake"))
    shows(page, "main", cause)
    source.change(hibernated=None)
    page.goto(path(source))
    shows(page, "main h2.failed", cause)
    is_usable(page, axe, "held")
    assert page.locator(f'a[href$="{path(source, "restart")}"]').count() == 0
    open_each_page(page, source)
    assert not source.pods()
    for cluster in (source, standby):
        cluster.destroy()


@pytest.mark.needs("processes", "folders")
@pytest.mark.long
def test_a_cluster_with_only_spilos_programs(place: Platform, page: Page, kubectl_path: Path, tmp_path: Path) -> None:
    spilo = backed_up(Cluster(place.api, "acid-spilo").create(numberOfInstances=1))
    kubectl = Kubectl(kubectl_path, place.kubeconfig, tmp_path, place.api.namespace)
    kubectl("exec", f"{spilo.name}-0", "--", "sh", "-c", REMOVE_OWN_PROGRAMS)
    texts = open_each_page(page, spilo)
    assert "WAL-G has 1 base backups" in texts["recovery"]
    assert 'id="database-foo"' in texts["access"]
    spilo.destroy()


@pytest.mark.long
def test_a_deleted_cluster_is_restored(page: Page, shop: Cluster, axe: str) -> None:
    with shop.connect() as session:
        session.execute("CREATE TABLE last_row AS SELECT 42")
    page.goto(path(shop, "delete"))
    shows(page, "#afterwards", "history")
    is_usable(page, axe, "delete")
    page.get_by_label("to confirm").fill(f"{shop.api.namespace}/{shop.name}")
    press(page, f"Delete {shop.name}")
    shows(page, "#confirmation", "is being deleted")
    eventually(lambda: shop.api.find(shop.path) is None, "it is deleted")

    page.goto("/recovery")
    press(page, "List deleted clusters")
    row = page.locator("tr", has_text=shop.name).filter(has_not_text="look")
    row.wait_for()
    is_usable(page, axe, "deleted")
    row.get_by_role("button", name="Restore").click()
    press(page, "Create the cluster")
    page.wait_for_url(f"**/{shop.name}")
    shop.wait_settled(members=1)
    assert shop.ask("TABLE last_row") == 42

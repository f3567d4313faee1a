"""The console in a real browser with a real cluster: its previews match what then happens."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, FloatRect, Page, expect

from pgherd.history.sentences import deviations
from tests.support.clients.browser import LARGEST, MILLISECONDS, SMALLEST, Visitor, complaints, visiting
from tests.support.clients.manifest_editor import manifest_in, paste_manifest
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually
from tests.system.e2e.migrations.shop import SHOP, SPEC, await_session, ended, migrating

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e")]

CLUSTER_PAGES = (
    "performance",
    "performance/advice",
    "history",
    "recovery",
    "configuration",
    "access",
    "logs",
    "edit",
    "delete",
    "switchover",
)


PICTURES = Path(__file__).resolve().parents[4] / "docs/pictures"


def picture(page: Page, name: str) -> None:
    """Save a screenshot for the documentation if ``PGHERD_PICTURES=1``."""
    if os.environ.get("PGHERD_PICTURES"):
        PICTURES.mkdir(exist_ok=True)
        footer = page.locator("footer").bounding_box()
        assert footer is not None
        above_footer = FloatRect(x=0, y=0, width=LARGEST["width"], height=footer["y"])
        page.screenshot(path=PICTURES / f"{name}.png", full_page=True, clip=above_footer)


@pytest.fixture(scope="module")
def console(shared: Platform, browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Visitor]:
    with visiting(browser, shared.kubeconfig_with_namespace(), tmp_path_factory.mktemp("console")) as one:
        yield one


@pytest.fixture
def visitor(console: Visitor) -> Iterator[Visitor]:
    yield console
    console.leave()


@pytest.mark.long  # test_forecast.py compares it, too
def test_the_preview_matches_what_happens(visitor: Visitor, two: Cluster) -> None:
    page = visitor.window()
    heard = complaints(page)
    page.goto(f"{visitor.origin}/")
    # On real Kubernetes, the list also has the clusters of other tests.
    page.locator(f'a[href$="/clusters/{two.api.namespace}/{two.name}"]').first.click()
    expect(page.locator("#live")).to_have_text("live", timeout=MILLISECONDS)
    expect(page.get_by_text("Both members are healthy")).to_be_visible(timeout=MILLISECONDS)
    expect(page.get_by_role("img", name="over time")).to_have_count(4, timeout=MILLISECONDS)
    picture(page, "cluster")

    page.get_by_role("link", name="Edit").last.click()
    paste_manifest(page, f"{manifest_in(page)}  env: [{{name: TZ, value: UTC}}]\n")
    page.get_by_role("button", name="Review the plan").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("Writes pause once, for ")
    picture(page, "plan")
    before = {pod["metadata"]["uid"] for pod in two.pods().values()}
    page.get_by_role("button", name="Apply 1 change").click()

    page.wait_for_url("**/history")
    eventually(lambda: not before & {pod["metadata"]["uid"] for pod in two.pods().values()}, "both pods are new")
    # The open page shows the result without a reload.
    expect(page.get_by_text("the impact on clients matched the forecast").first).to_be_visible(timeout=MILLISECONDS)
    assert deviations(two.history()[-1]) == ((), ())
    assert heard == [], "the policy refused something, or a script failed"


@pytest.mark.long
def test_figures_lead_from_the_list_to_the_plan_of_a_statement(visitor: Visitor, two: Cluster) -> None:
    page = visitor.open(f"/?q={two.api.namespace}/{two.name}")
    heard, row = complaints(page), page.locator(f"#row-{two.api.namespace}-{two.name}")
    expect(row.locator('[data-label="Size"]')).to_contain_text("MB", timeout=MILLISECONDS)
    row.get_by_role("link").click()
    expect(page.get_by_role("img", name="over time")).to_have_count(4, timeout=MILLISECONDS)
    page.get_by_role("img", name="Connections over time").hover()
    expect(page.locator(".reading")).to_contain_text("Connections")
    with two.connect() as connection:
        connection.execute("SET application_name = 'counter'")

        def shows(path: str, text: str) -> bool:
            connection.execute("SELECT count(*) FROM generate_series(1, 3) AS napping, pg_sleep(2)")
            page.goto(f"{visitor.origin}{path}")
            return text in page.locator("main").inner_text()

        performance = f"/clusters/{two.api.namespace}/{two.name}/performance"
        eventually(lambda: shows(f"{performance}?split=application", "napping"), "the statement is listed")
        expect(page.locator(".legend")).to_contain_text("counter")
        statement = page.locator(".statements a", has_text="napping").get_attribute("href") or ""
        eventually(lambda: shows(statement, "Function Scan"), "its plan is shown")
    expect(page.get_by_text("Timeout:PgSleep")).to_be_visible()
    assert heard == []


@pytest.mark.long
def test_a_migration_is_shown_while_it_runs_and_afterwards(
    shared: Platform, visitor: Visitor, new_cluster: Callable[[], Cluster], tmp_path: Path
) -> None:
    cluster = new_cluster().create(numberOfInstances=1, **SPEC)
    cluster.wait_settled(members=1)
    (tmp_path / "change.sql").write_text('ALTER TABLE orders ADD "<b>" int')
    page = visitor.open(f"/clusters/{cluster.api.namespace}/{cluster.name}/migrations")
    heard, main = complaints(page), page.locator("main")
    expect(main).to_contain_text("No migration recorded")
    with cluster.connect(**SHOP) as report:
        report.execute("CREATE TABLE orders ()")
        report.execute("BEGIN; SELECT FROM orders")
        with migrating(shared, cluster, "-f", str(tmp_path / "change.sql")) as process:
            await_session(cluster, process, "wait_event_type = 'Lock'")
            cluster.ask("SELECT count(*) FROM orders", **SHOP)
            expect(main).to_contain_text("shop: running", timeout=MILLISECONDS)
            expect(main).to_contain_text('ALTER TABLE orders ADD "<b>" int', timeout=MILLISECONDS)
            report.execute("COMMIT")
            ended(process, 0)
    expect(main).to_contain_text("migrated in 2 attempts", timeout=MILLISECONDS)
    assert heard == []


@pytest.mark.long
@pytest.mark.disruptive
def test_a_failover_is_seen_without_a_reload(shared: Platform, visitor: Visitor, two: Cluster) -> None:
    page = visitor.open(f"/clusters/{two.api.namespace}/{two.name}")
    primary = page.locator(".box.primary")
    lost, heir = two.primary(), two.replicas()[0]
    expect(primary).to_contain_text(lost, timeout=MILLISECONDS)
    page.evaluate("window.sameDocument = true")
    with shared.staying_dead(lost):
        shared.kill_pod(lost)
        expect(primary).to_contain_text(heir, timeout=MILLISECONDS)
    assert page.evaluate("window.sameDocument"), "the page was not reloaded"
    two.wait_healthy()
    page.get_by_role("link", name="History", exact=True).click()
    entry = page.locator("summary", has_text=f"automatic failover: {heir} took over").first
    expect(entry).to_contain_text("another member took over", timeout=MILLISECONDS)
    expect(entry).to_contain_text("pause not measured")


@pytest.mark.disruptive
@pytest.mark.needs("nodes")
def test_history_names_the_node_that_is_drained(shared: Platform, visitor: Visitor, two: Cluster) -> None:
    """The page is already open. A drain starts with a cordon."""
    left = two.primary()
    name = two.pods()[left]["spec"]["nodeName"]
    node = f"/api/v1/nodes/{name}"
    page = visitor.open(f"/clusters/{two.api.namespace}/{two.name}/history")
    expect(page.locator("#live")).to_have_text("live", timeout=MILLISECONDS)
    shared.api.merge(node, {"spec": {"unschedulable": True}})
    try:
        reason = page.locator("summary", has_text=f"{left} is the leader and its node {name} is cordoned")
        expect(reason.first).to_contain_text("switchover", timeout=MILLISECONDS)
        eventually(lambda: two.primary() not in ("", left), "another one leads")
    finally:
        shared.api.merge(node, {"spec": {"unschedulable": None}})
    two.wait_healthy()


@pytest.mark.long
def test_pages_fit_a_phone_and_work_without_scripts(visitor: Visitor, two: Cluster) -> None:
    cluster = f"/clusters/{two.api.namespace}/{two.name}"
    page = visitor.open("/", java_script_enabled=False, viewport=SMALLEST)
    below = ("", *(f"/{page}" for page in CLUSTER_PAGES))
    for path in (
        "/",
        f"/?q={two.name}",
        "/recovery",
        "/operator",
        "/operator/options",
        "/new",
        *(f"{cluster}{end}" for end in below),
    ):
        answer = page.goto(f"{visitor.origin}{path}")
        assert answer is not None, path
        assert answer.status == 200, path
        box = page.locator("main").bounding_box()
        assert box is not None, path
        assert box["width"] <= SMALLEST["width"], path
    page.get_by_role("link", name="Back").click()
    assert page.url.endswith(cluster)

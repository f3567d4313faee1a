"""Imports and an export in a real browser: the page shows them, and its buttons lead them to each end."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.pgherd_instance.jobs.transfer.rds import like_rds
from tests.pgherd_instance.jobs.transfer.servers import IN_URL, PASSWORD, Shop, new_shop, run, traces
from tests.support.clients.browser import LARGEST, MILLISECONDS, Visitor, complaints, shuts_out, visiting
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform, platform
from tests.support.platform.platforms import Platform, eventually
from tests.support.servers.postgresql_server import Server
from tests.system.e2e.role_secrets import secret

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.needs("processes", "folders"),
    pytest.mark.xdist_group("e2e-console-transfer"),
    pytest.mark.timeout(1800),
]

MARKUP = "<img src=x onerror=window.broken=1>"
MORE = f"""
CREATE TABLE "{MARKUP}" (id int PRIMARY KEY);
CREATE TABLE photos AS SELECT n AS id, repeat(md5(n::text), 30) AS image FROM generate_series(1, 60000) n;
ALTER TABLE photos ADD PRIMARY KEY (id);
"""
PHONE = {"width": 390, "height": 844}


@pytest.fixture(scope="module")
def place() -> Iterator[LocalkubePlatform]:
    with platform({"kubernetes": {"enable_finalizers": True}}) as made:
        made.operator.start()
        yield made


@pytest.fixture(scope="module")
def cluster(place: Platform) -> Cluster:
    made, version = Cluster(place.api, "acid-shop"), {"version": "18", "parameters": {"wal_level": "logical"}}
    secret(made, "app", PASSWORD)
    made.create(numberOfInstances=1, users={"app": []}, databases={}, postgresql=version)
    made.wait_settled(members=1)
    return made


@pytest.fixture(scope="module")
def source(place: Platform) -> Iterator[Server]:
    with like_rds(18, listen_addresses=place.own_address) as server:
        url = f"postgresql://master:{IN_URL}@{server.host}:{server.port}"
        place.api.call("POST", f"{place.core}/secrets", {"metadata": {"name": "old"}, "stringData": {"url": url}})
        yield server


@pytest.fixture(scope="module")
def visitor(place: Platform, browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Visitor]:
    with visiting(browser, place.kubeconfig_with_namespace(), tmp_path_factory.mktemp("console")) as one:
        yield one


def start(visitor: Visitor, cluster: Cluster, database: str, **options: object) -> Page:
    """Start an import, and return its page."""
    visitor.leave()
    cluster.change(**{"import": {"secretName": "old", "databases": [database], **options}})
    page = visitor.open(f"/clusters/{cluster.api.namespace}/{cluster.name}")
    page.get_by_role("link", name="Show the import").click()
    page.wait_for_url("**/import")
    return page


def shows(page: Page, selector: str, text: str | re.Pattern[str]) -> None:
    expect(page.locator(selector).first).to_contain_text(text, timeout=3 * MILLISECONDS)


def decide(page: Page, label: str) -> None:
    page.get_by_role("link", name=f"{label}…", exact=True).click()
    page.get_by_role("button", name=f"{label} now").click()


def accept_all(page: Page) -> None:
    """Wait for the comparison, and accept what it has found."""
    shows(page, "#differences", "compared at")
    if "needs a decision" in page.locator("#differences").inner_text():
        page.goto(f"{page.url}/accept")
        page.get_by_role("button", name="Accept now").click()
    shows(page, "main h2", "Ready to switch")


def is_usable(page: Page, axe: str, name: str) -> None:
    """Check both sizes and themes. ``PGHERD_SCREENSHOTS`` names a folder for pictures of them."""
    for size, theme in ((PHONE, "dark"), (PHONE, "light"), (LARGEST, "dark"), (LARGEST, "light")):
        page.set_viewport_size({"width": size["width"], "height": size["height"]})
        page.emulate_media(color_scheme="dark" if theme == "dark" else "light")
        if folder := os.environ.get("PGHERD_SCREENSHOTS"):
            page.screenshot(path=Path(folder, f"{name}-{size['width']}-{theme}.png"), full_page=True)
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth"), (name, size)
        if (size is PHONE) == (theme == "dark"):
            assert shuts_out(page, axe) == [], (name, size)
    assert not page.evaluate("window.broken")
    assert "s3cret" not in page.content()


def test_from_the_copy_to_the_confirmation(visitor: Visitor, cluster: Cluster, source: Server, axe: str) -> None:
    shop, here = new_shop(source, MORE), Server(18, cluster.service_address(), 5432, Path())
    run(source, shop, f'CREATE PUBLICATION "{MARKUP}" FOR TABLE accounts')
    with Shop(shop, source, here) as client:
        page = start(visitor, cluster, shop, maxRate="1Mi")
        heard = complaints(page)
        shows(page, "#tables tr:has-text('public.photos')", "copying")
        shows(page, "#tables", MARKUP)
        shows(page, "#tables tr:has-text('public.audit')", "Not replicated, because")
        shows(page, "#servers", re.compile(f"{source.host}:{source.port}.*the target is .* behind", re.S))
        shows(page, "[aria-current=step]", "Copy")
        is_usable(page, axe, "copy")
        page.get_by_role("link", name="Overview").click()
        shows(page, ".topology", "imported databases are read only")
        assert "read and write" not in page.locator("main").inner_html()
        is_usable(page, axe, "overview")
        page.get_by_role("link", name="Import", exact=True).click()

        cluster.change(**{"import": {"maxRate": "1Gi"}})
        shows(page, "#differences li:has-text('publication')", "needs a decision")
        shows(page, "#tables tr:has-text('public.photos')", "equal")
        is_usable(page, axe, "differences")
        page.locator("#differences li:has-text('publication')").get_by_role("link", name="Accept").click()
        shows(page, ".names-list", MARKUP)
        is_usable(page, axe, "accept")
        page.get_by_role("button", name="Accept now").click()
        page.wait_for_url("**/import")
        assert len(cluster.resource["spec"]["import"]["accepted"]) == 1
        accept_all(page)

        page.get_by_role("link", name="Switch…").click()
        shows(page, "#consequence", "Writes pause")
        is_usable(page, axe, "switch")
        page.get_by_role("button", name="Switch now").click()
        shows(page, "#run h2", "done")
        shows(page, "#servers", "go to the target")
        expect(page.get_by_role("link", name="Cancel…")).to_have_count(0)
        client.progress()
        is_usable(page, axe, "switched")
        decide(page, "Confirm")
        shows(page, "main h2", "Finished")
    client.assert_complete(here)
    assert "import" not in cluster.resource["spec"]
    assert heard == []


def test_the_way_back(visitor: Visitor, cluster: Cluster, source: Server) -> None:
    shop, here = new_shop(source), Server(18, cluster.service_address(), 5432, Path())
    with Shop(shop, source, here) as client:
        page = start(visitor, cluster, shop, wayBack=True, address=f"{here.host}:5432")
        accept_all(page)
        decide(page, "Switch")
        shows(page, "#servers", re.compile("the source is .* behind"))
        client.progress()
        decide(page, "Switch back")
        shows(page, "main h2", "Finished")
        client.progress()
    client.assert_complete(source)
    eventually(lambda: "import" not in cluster.resource["spec"], "the section is removed")


def test_a_reader_an_outdated_page_an_old_pod_and_a_cancellation(
    place: LocalkubePlatform, visitor: Visitor, cluster: Cluster, source: Server, tmp_path: Path
) -> None:
    shop = new_shop(source)
    page = start(visitor, cluster, shop)
    accept_all(page)
    path, before = f"/clusters/{cluster.api.namespace}/{cluster.name}/import", cluster.resource["spec"]

    with visiting(visitor.browser, place.kubeconfig_with_namespace(), tmp_path, "--read-only") as reader:
        other = reader.open(path)
        shows(other, "#tables", "public.orders")
        expect(other.get_by_role("link", name="Cancel…: this console is read-only")).to_be_disabled()
        assert other.request.post(f"{reader.origin}{path}/cancel", headers={"origin": reader.origin}).status == 403
        other.close()

    (script,) = place.home.glob("pods/*/postgres/scripts/job.sh")
    hidden = script.rename(script.with_suffix(".hidden"))
    page.reload()
    shows(page, "#problem", "acid-shop-0 does not know the request read-transfer. To fix:")
    hidden.rename(script)

    page.get_by_role("link", name="Switch…").click()
    shows(page, "#consequence", "There is no way back")
    cluster.change(**{"import": {"wayBack": True, "address": f"{cluster.service_address()}:5432"}})
    page.get_by_role("button", name="Switch now").click()
    shows(page, "[role=alert]", "has changed since you opened this page")
    assert cluster.resource["spec"]["import"].get("stage") == before["import"].get("stage")

    page.get_by_role("link", name="Back", exact=True).click()
    decide(page, "Cancel")
    shows(page, "main h2", "Not completed")
    assert traces(source, shop) == []


def test_an_export_with_many_tables(visitor: Visitor, cluster: Cluster, source: Server, axe: str) -> None:
    visitor.leave()
    with cluster.connect() as session:
        session.execute("CREATE DATABASE stock OWNER app")
    with cluster.connect(database="stock") as session:
        session.execute("SET ROLE app; CREATE PUBLICATION feed")
        session.execute("".join(f"CREATE TABLE bin_{n} (id int PRIMARY KEY);" for n in range(30)).encode())
    cluster.change(export={"secretName": "old", "databases": ["stock"], "address": f"{cluster.service_address()}:5432"})
    page = visitor.open(f"/clusters/{cluster.api.namespace}/{cluster.name}/export")
    accept_all(page)
    page.locator("#tables").get_by_role("link", name="Next").click()
    shows(page, "#tables .pages", "26 to 30 of 30")
    is_usable(page, axe, "export")

    page.get_by_label("Find tables").fill("BIN_17")
    cluster.change(export={"maxRate": "1Gi"})
    shows(page, "#servers", "1Gi per second")
    page.get_by_label("Find tables").press("Enter")  # the update has kept the text
    expect(page.locator("#tables tbody code")).to_have_text(["public.bin_17"], timeout=MILLISECONDS)

    page.locator("#differences li:has-text('publication')").get_by_role("link", name="Withdraw").click()
    page.get_by_role("button", name="Withdraw now").click()
    shows(page, "main h2", "1 difference needs a decision")
    decide(page, "Switch")
    shows(page, "#run [role=alert]", "publication feed")
    accept_all(page)
    decide(page, "Switch")
    shows(page, "#run h2", "done")
    page.get_by_role("link", name="Overview").click()
    shows(page, ".topology", "exported databases are read only")
    page.get_by_role("link", name="Show the export").click()
    decide(page, "Confirm")
    shows(page, "main h2", "Finished")
    assert run(source, "stock", "SELECT count(*) FROM pg_tables WHERE tablename ~ '^bin_'") == [(30,)]

"""Changes made through the console in a real browser, and their effects on a real cluster."""

from __future__ import annotations

import difflib
import logging
import re
import secrets
import struct
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from statistics import median
from zoneinfo import ZoneInfo

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from pgherd.forecast.durations import roughly
from pgherd.history.pages import history_of, load
from pgherd.history.sentences import deviations, reason
from tests.support.clients.attached import WRITE, Attached
from tests.support.clients.browser import LARGEST, MILLISECONDS, SMALLEST, Visitor, complaints, shuts_out, visiting
from tests.support.clients.manifest_editor import paste_manifest
from tests.support.platform.clusters import SYNCHRONOUS, Cluster
from tests.support.platform.platforms import Platform, eventually, platform

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.xdist_group("e2e-console"), pytest.mark.timeout(1800)]

logger = logging.getLogger(__name__)
PLANTED = f"planted-{secrets.token_hex(8)}"
MARKUP = "<img src=x onerror=window.broken=1>"
PAGES = (
    "",
    "/history",
    "/migrations",
    "/recovery",
    "/configuration",
    "/access",
    "/logs",
    "/edit",
    "/delete",
    "/switchover",
    "/backup",
)
MEMBERS = "Members"
SECOND = timedelta(seconds=1)
OUTLINED = 'document.activeElement.shadowRoot?.querySelector(".cm-editor") ?? document.activeElement'
STREAMED = """(paths) => Promise.all(paths.map(async (path) => {
    const answer = await fetch(path, {headers: {accept: "text/event-stream"}});
    const reader = answer.body.getReader(), first = await reader.read();
    await reader.cancel();
    return new TextDecoder().decode(first.value);
}))"""
"""The first messages that open pages receive."""


@pytest.fixture(scope="module")
def place() -> Iterator[Platform]:
    """Clusters are archived into a folder."""
    with platform(
        {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}, "kubernetes": {"enable_finalizers": True}}
    ) as made:
        made.operator.start()
        yield made


@pytest.fixture(scope="module")
def console(place: Platform, browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Visitor]:
    with visiting(browser, place.kubeconfig_with_namespace(), tmp_path_factory.mktemp("console")) as one:
        yield one


@pytest.fixture
def visitor(console: Visitor) -> Iterator[Visitor]:
    yield console
    console.leave()


@pytest.fixture(scope="module")
def made(place: Platform) -> Cluster:
    return Cluster(place.api, "acid-shop").create(patroni=SYNCHRONOUS, env=[{"name": "SHOP_TOKEN", "value": PLANTED}])


@pytest.fixture
def shop(made: Cluster) -> Cluster:
    """Two members, as its manifest says."""
    made.wait_healthy()
    return made


def path(cluster: Cluster, below: str = "") -> str:
    return f"/clusters/{cluster.api.namespace}/{cluster.name}{below}"


def promised(page: Page) -> list[str]:
    """Steps of the plan that clients notice."""
    expect(page.get_by_role("button", name=re.compile("Apply"))).to_be_visible(timeout=MILLISECONDS)
    noticed = page.locator(".steps li", has=page.locator(".impact")).locator("strong")
    return noticed.all_inner_texts()


def done_as(cluster: Cluster, plan: list[str], entries: int) -> None:
    """Check that the history has one new entry, with exactly these client-visible steps."""
    eventually(lambda: len(cluster.history()) > entries and cluster.history()[-1].ended, "it is done")
    entry = cluster.history()[-1]
    assert sorted(step.what for step in entry.steps if step.noticeable) == sorted(plan)
    assert deviations(entry) == ((), ())


def lower_memory(page: Page, memory: str) -> Locator:
    """Enter a lower memory limit in the form, and return what the page announces."""
    page.get_by_label("Memory limit", exact=True).fill(memory)
    page.get_by_label("Memory limit", exact=True).press("Tab")
    expect(page.locator("#consequence")).to_contain_text("Writes pause once", timeout=MILLISECONDS)
    return page.locator("#consequence")


def is_pause_measured_well(page: Page, shop: Cluster, memory: str) -> bool:
    """Apply a lower memory limit. True if a client and the history agree on the pause within a factor of two."""
    entries = len(shop.history())
    lower_memory(page, memory)
    page.get_by_role("button", name="Review the plan").click()
    plan = promised(page)
    assert len(plan) == 3, "each member is recreated, and the primary is moved between"
    with Attached(shop, WRITE) as client:
        eventually(lambda: client.used, "a client writes")
        page.get_by_role("button", name="Apply 1 change").click()
        page.wait_for_url("**/history")
        done_as(shop, plan, entries)
        used = client.used
        eventually(lambda: client.used > used, "it writes again")
    measured = shop.history()[-1].paused
    logger.info("%s s in the history; %.1f s and %d lost sessions at the client", measured, client.pause, client.cuts)
    return client.cuts <= 1 and measured is not None and measured / 2 <= client.pause <= measured * 2


def test_a_form_predicts_the_client_impact(visitor: Visitor, shop: Cluster) -> None:
    """The form announces the pause that earlier changes caused, so the test does not depend on the machine's speed.

    Other load can stall the client or the measurement, so one of a few attempts is enough.
    """
    edit = path(shop, "/edit")
    assert any(is_pause_measured_well(visitor.open(edit), shop, f"{999 - number}Mi") for number in range(5))
    usual = median(entry.paused for entry in shop.history() if entry.paused)
    expect(lower_memory(visitor.open(edit), "990Mi")).to_contain_text(f"for {roughly(usual)}.")


def test_a_comment_stays_and_one_line_changes(visitor: Visitor, shop: Cluster) -> None:
    page = visitor.open(path(shop, "/edit"))
    text = page.locator("#manifest")
    before = text.input_value().replace("  numberOfInstances:", f"  # three zones {MARKUP}\n  numberOfInstances:")
    paste_manifest(page, before)
    page.get_by_label(MEMBERS, exact=True).fill("3")
    page.get_by_label(MEMBERS, exact=True).press("Tab")
    expect(text).to_have_value(re.compile("numberOfInstances: 3"), timeout=MILLISECONDS)
    changed = [line for line in difflib.ndiff(before.splitlines(), text.input_value().splitlines()) if line[0] in "+-"]
    assert changed == ["-   numberOfInstances: 2", "+   numberOfInstances: 3"]
    page.get_by_role("button", name="Review the plan").click()
    expect(page.locator(".changes li")).to_have_count(1, timeout=MILLISECONDS)
    page.get_by_role("button", name="Back to editing").click()
    expect(text).to_have_value(re.compile(re.escape(MARKUP)), timeout=MILLISECONDS)
    assert page.evaluate("window.broken") is None


def test_a_late_check_undoes_no_change_of_a_field(visitor: Visitor, shop: Cluster) -> None:
    page = visitor.open(path(shop, "/edit"))
    text, members, held = page.locator("#manifest"), page.get_by_label(MEMBERS, exact=True), []
    # The test moves the page's clock, so the first answer arrives before the second check begins.
    page.clock.install(time=0)
    page.clock.pause_at(3600)
    page.route("**/check", lambda route: held.append(route), times=1)
    paste_manifest(page, f"# checked\n{text.input_value()}")
    eventually(lambda: page.clock.run_for(1000) or held, "the text is being checked")
    members.fill("3")
    members.press("Tab")
    with page.expect_request_finished(timeout=MILLISECONDS):
        held[0].continue_()
    page.clock.resume()
    expect(text).to_have_value(re.compile("numberOfInstances: 3"), timeout=MILLISECONDS)
    expect(members).to_have_value("3")


def test_a_mistyped_field_is_marked_and_fixed(visitor: Visitor, shop: Cluster) -> None:
    page = visitor.open(path(shop, "/edit"))
    text = page.locator("#manifest")
    mistyped = text.input_value().replace("numberOfInstances:", "numberOfInstance:")
    paste_manifest(page, mistyped)
    expect(page.locator(".cm-lintRange-warning")).to_contain_text(["numberOfInstance"], timeout=MILLISECONDS)
    page.get_by_role("button", name="Write numberOfInstances").click()
    expect(text).to_have_value(re.compile("numberOfInstances: 2"))
    expect(page.locator("#consequence")).to_contain_text("Nothing differs", timeout=MILLISECONDS)


def test_a_smaller_volume_is_refused_at_its_line_and_the_rest_is_planned(visitor: Visitor, shop: Cluster) -> None:
    page = visitor.open(path(shop, "/edit"))
    page.get_by_label("Volume", exact=True).fill("512Mi")
    page.get_by_label("Memory", exact=True).fill("222Mi")
    page.get_by_label("Memory", exact=True).press("Tab")
    expect(page.locator(".cm-lintRange-warning")).to_contain_text(["512Mi"], timeout=MILLISECONDS)
    expect(page.locator("#remarks")).to_contain_text("cannot shrink")
    page.get_by_role("button", name="Review the plan").click()
    assert len(promised(page)) == 3
    expect(page.get_by_text("cannot shrink").first).to_be_visible()


def test_a_concurrent_change_is_merged(visitor: Visitor, shop: Cluster) -> None:
    """Another user changes the cluster before "apply". The plan is made again, and neither change is lost."""
    page = visitor.open(path(shop, "/edit"))
    text = page.locator("#manifest")
    paste_manifest(page, text.input_value().replace("spec:\n", "spec:\n  podAnnotations: {mine: 'yes'}\n"))
    page.get_by_role("button", name="Review the plan").click()
    promised(page)
    shop.change(users={"theirs": []})
    page.get_by_role("button", name=re.compile("Apply")).click()
    expect(page.get_by_role("alert")).to_contain_text("changed meanwhile", timeout=MILLISECONDS)
    page.get_by_role("button", name=re.compile("Apply")).click()
    page.wait_for_url("**/history")
    spec = shop.resource["spec"]
    assert ("theirs" in spec["users"], spec["podAnnotations"]) == (True, {"mine": "yes"})


def tab_to(page: Page, name: str) -> None:
    """Tab to the element whose text or label starts with ``name``. The focus must always be visible."""
    for _ in range(120):
        page.keyboard.press("Tab")
        here = page.evaluate("document.activeElement.labels?.[0]?.innerText ?? document.activeElement.innerText")
        assert page.evaluate(f"getComputedStyle({OUTLINED}).outlineStyle") != "none"
        if str(here).strip().startswith(name):
            return
    raise AssertionError(f"{name} cannot be reached")


def write(page: Page, label: str, text: str) -> None:
    """Replace the content of a field using the keyboard."""
    tab_to(page, label)
    page.keyboard.press("Control+A")
    page.keyboard.type(text)


def test_by_keyboard_alone(visitor: Visitor, shop: Cluster) -> None:
    """Edit, plan and apply without a click. The focus is always visible."""
    page = visitor.open(path(shop))
    tab_to(page, "Edit")
    page.keyboard.press("Enter")
    page.wait_for_url("**/edit")
    write(page, MEMBERS, "1")
    tab_to(page, "Review the plan")
    page.keyboard.press("Enter")
    promised(page)
    tab_to(page, "Apply 1 change")
    page.keyboard.press("Enter")
    page.wait_for_url("**/history")
    eventually(lambda: len(shop.pods()) == 1 and shop.settled(), "one member is left")


def test_plan_and_apply_without_scripts(visitor: Visitor, made: Cluster) -> None:
    page = visitor.open(path(made, "/edit"), java_script_enabled=False, viewport=SMALLEST)
    text = page.locator("#manifest")
    text.fill(text.input_value().replace("numberOfInstances: 1", "numberOfInstances: 2"))
    page.get_by_role("button", name="Review the plan").click()
    page.get_by_role("button", name="Apply 1 change").click()
    page.wait_for_url("**/history")
    made.wait_healthy()


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_every_page_is_accessible(visitor: Visitor, shop: Cluster, axe: str, scheme: str) -> None:
    """At each width and in both themes, nothing is inaccessible, cut off, blocked by the policy or loaded
    externally.
    """
    page = visitor.window(color_scheme=scheme)
    heard, asked = complaints(page), set[str]()
    page.on("request", lambda request: asked.add("/".join(request.url.split("/")[:3])))
    faults = []
    for below in ("/", "/recovery", "/operator", "/operator/options", "/new", *(path(shop, one) for one in PAGES)):
        for width in (SMALLEST["width"], 1024, LARGEST["width"]):
            page.set_viewport_size({"width": width, "height": 900})
            page.goto(f"{visitor.origin}{below}")
            if page.evaluate("document.documentElement.scrollWidth") > width:
                faults.append(f"{below} is wider than {width}")
        faults += [f"{below}: {fault}" for fault in shuts_out(page, axe)]
    assert faults == []
    assert heard == []
    assert asked == {visitor.origin}


@pytest.mark.needs("folders")
def test_nothing_secret_is_shown_unasked(place: Platform, visitor: Visitor, shop: Cluster) -> None:
    """No page shows passwords, only the manifest shows values of variables, and logs are escaped."""
    secrets_of_it = {shop.password(role) for role in ("postgres", "standby", "zalando", "foo_user")}
    page = visitor.window()
    bodies: list[str] = []
    for below in ("/", "/operator", "/operator/options?all=1", *(path(shop, one) for one in PAGES)):
        page.goto(f"{visitor.origin}{below}")
        bodies.append(page.content())
        assert not any(secret in bodies[-1] for secret in secrets_of_it), below
        assert (PLANTED in bodies[-1]) <= below.endswith(("/edit", "/configuration")), below
    streams = page.evaluate(STREAMED, ["/", *(path(shop, one) for one in ("", "/history", "/logs"))])
    assert all(text.startswith("data: ") for text in streams)
    told = "".join((*streams, repr(load(shop.api.get(f"{shop.core}/configmaps/{history_of(shop.name)}")["data"]))))
    assert not any(secret in told for secret in (PLANTED, *secrets_of_it))
    for log in place.home.glob("pods/*/.logs/postgres.0.log"):
        with log.open("a") as end:
            end.write(f"{datetime.now(UTC):%Y-%m-%d %H:%M:%S} UTC ERROR: a shop says {MARKUP}\n")
    page.goto(f"{visitor.origin}{path(shop, '/logs')}?text=a+shop+says")
    expect(page.locator("#lines")).to_contain_text(MARKUP, timeout=MILLISECONDS)
    assert page.evaluate("window.broken") is None
    page.goto(f"{visitor.origin}{path(shop, '/access')}")
    page.locator("#role-zalando").get_by_role("button", name="Show").click()
    expect(page.locator("[data-secret]")).to_have_text(shop.password("zalando"), timeout=MILLISECONDS)
    said = visitor.log.read_text()
    assert not any(secret in said for secret in secrets_of_it)


def sell(shop: Cluster) -> datetime:
    """Insert a row with its timestamp."""
    with shop.connect() as session:
        session.execute("CREATE TABLE IF NOT EXISTS sold (moment timestamptz)")
        session.execute("INSERT INTO sold VALUES (clock_timestamp())")
    timestamp: datetime = shop.ask("SELECT max(moment) FROM sold")
    return timestamp


def time_between_two_rows(shop: Cluster) -> datetime:
    """A whole second after one row and before the next."""
    chosen = sell(shop).replace(microsecond=0) + timedelta(seconds=2)
    eventually(lambda: shop.ask("SELECT clock_timestamp()") > chosen + timedelta(seconds=1), "some seconds later")
    sell(shop)
    return chosen


def recovery_page(visitor: Visitor, shop: Cluster, zone: str, chosen: datetime) -> Page:
    """Open the recovery page once the archive has a restorable range."""
    page = visitor.window(timezone_id=zone)

    def there() -> bool:
        page.goto(f"{visitor.origin}{path(shop, '/recovery')}")
        return page.locator("#at").count() == 1 and datetime.now(UTC) > chosen

    eventually(there, "there is a backup")
    expect(page.get_by_text(f"Date and time in {zone}")).to_be_visible()
    return page


def restored_rows(page: Page, shop: Cluster, name: str) -> list[datetime]:
    """Restore to the time on the page using only the keyboard, and return the new cluster's rows."""
    write(page, "In a new cluster", name)
    for button in ("Review the plan", "Create the cluster"):
        expect(page.get_by_role("button", name=button)).to_be_visible(timeout=MILLISECONDS)
        tab_to(page, button)
        page.keyboard.press("Enter")
    page.wait_for_url(f"**/{name}")
    copy = Cluster(shop.api, name)
    eventually(copy.settled, "the copy is there")
    rows: list[datetime] = copy.ask("SELECT array_agg(moment ORDER BY moment) FROM sold")
    return rows


def test_restore_to_a_second_in_another_time_zone(visitor: Visitor, shop: Cluster) -> None:
    """The time is chosen by keyboard. The last row before it is restored, and the first one after it is not."""
    zone = "Australia/Adelaide"
    chosen = time_between_two_rows(shop)
    page = recovery_page(visitor, shop, zone, chosen)
    write(page, f"Date and time in {zone}", f"{(chosen + SECOND).astimezone(ZoneInfo(zone)):%Y-%m-%d %H:%M:%S}")
    page.keyboard.press("ArrowDown")  # a second back
    expect(page.locator("#moment-utc")).to_contain_text(f"{chosen.astimezone(UTC):%H:%M:%S} UTC")
    rows = restored_rows(page, shop, "acid-shop-then")
    assert (rows[-1] < chosen, len(rows)) == (True, shop.ask("SELECT count(*) FROM sold") - 1)


def test_restore_to_a_time_before_a_major_upgrade(visitor: Visitor, place: Platform) -> None:
    old = Cluster(place.api, "acid-old").create(numberOfInstances=1, postgresql={"version": "17"})
    eventually(lambda: old.condition("BackedUp").get("status") == "True", "there is a backup")
    chosen = time_between_two_rows(old)
    where = ["--kubeconfig", str(place.kubeconfig), "-n", place.api.namespace]
    subprocess.run([sys.executable, "-m", "pgherd.cli", *where, "upgrade", old.name, "--to", "18", "--yes"], check=True)
    page = recovery_page(visitor, old, "UTC", chosen)
    write(page, "Date and time in UTC", f"{chosen.astimezone(UTC):%Y-%m-%d %H:%M:%S}")
    page.keyboard.press("Enter")
    page.wait_for_url("**/recovery?at=*")
    expect(page.get_by_role("heading", name="PostgreSQL 17, which the cluster no longer runs")).to_be_visible()
    assert len(restored_rows(page, old, "acid-old-then")) == 1


def clocks_set_back(folder: Path, zone: str, at: datetime) -> None:
    """Write a time zone (RFC 9636) that changes from UTC+2 to UTC+1 at that time."""
    counts, names = (0, 0, 0, 1, 2, 8), b"OLD\0NEW\0"
    offsets = struct.pack(">lBBlBB", 7200, 0, 0, 3600, 0, 4)
    file = folder / zone
    file.parent.mkdir(parents=True)
    file.write_bytes(struct.pack(">4s16x6llB", b"TZif", *counts, int(at.timestamp()), 1) + offsets + names)


def test_restore_to_a_second_in_the_repeated_hour(
    place: Platform, browser: Browser, shop: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Clocks were just set back, so the current local time also occurred an hour ago."""
    zone = "Europe/Berlin"
    clocks_set_back(tmp_path / "zones", zone, datetime.now(UTC))
    monkeypatch.setenv("PYTHONTZPATH", str(tmp_path / "zones"))
    chosen = time_between_two_rows(shop)
    with visiting(browser, place.kubeconfig, tmp_path) as visitor:
        page = recovery_page(visitor, shop, zone, chosen)
        write(page, f"Date and time in {zone}", f"{chosen.astimezone(UTC) + timedelta(hours=1):%Y-%m-%d %H:%M:%S}")
        page.keyboard.press("Enter")
        expect(page.locator("#moment-utc")).to_contain_text("To fix:")
        utc = f"{chosen.astimezone(UTC):%H:%M:%S} UTC"
        page.get_by_role("link", name=utc).click()
        expect(page.locator("#moment-utc")).to_contain_text(utc)
        rows = restored_rows(page, shop, "acid-shop-twice")
        visitor.leave()
    assert (rows[-1] < chosen, len(rows)) == (True, shop.ask("SELECT count(*) FROM sold") - 1)


def test_all_changes_matched_their_forecasts(shop: Cluster) -> None:
    """This holds after all changes of the tests above."""
    asked = [entry for entry in shop.history() if entry.forecast is not None]
    assert len(asked) > 3
    assert [(reason(entry), *deviations(entry)) for entry in asked if deviations(entry) != ((), ())] == []

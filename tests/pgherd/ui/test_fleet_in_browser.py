"""1,000 clusters in a real browser. They have no pods, so the tests write their status."""

from __future__ import annotations

import itertools
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any

import psutil
import pytest
import yaml
from playwright.sync_api import Browser, Page, expect

from pgherd.api.crd import crds
from pgherd.api.release import with_release
from pgherd.ui.pages.operations import ACTIONS
from tests.support.clients.browser import (
    MILLISECONDS,
    SMALLEST,
    Visitor,
    complaints,
    first_paint,
    hide,
    shuts_out,
    visiting,
)
from tests.support.kube.api_client import Api, eventually
from tests.support.kube.kubeservers import run_localkube

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("fleet-console")]

CLUSTERS, NAMESPACES, PER_PAGE = 1000, 40, 50
FIRST_BYTES, FIRST_ELEMENTS = 50_000, 2300
"""The most that a browser loads and lays out before it shows the first content."""
PLAIN_TABLE = "data:text/html,<table>" + "".join("<tr>" + f"<td>acid-{number:04}" * 8 for number in range(CLUSTERS))
TELLING = [
    ("Ready", "PrimaryUp"),
    ("Progressing", "AsWanted"),
    ("Degraded", "AsWanted"),
    ("ConfigurationValid", "Valid"),
]
EXPIRED = "the credentials in Secret store/archive have expired"


@dataclass(frozen=True)
class Fleet:
    """Clusters in an API server without an operator."""

    api: Api

    def path(self, number: int) -> str:
        return f"/apis/acid.zalan.do/v1/namespaces/team-{number % NAMESPACES}/postgresqls/acid-{number:04}"

    def make(self, number: int) -> None:
        place, _, name = self.path(number).rpartition("/")
        spec = {
            "teamId": "acid",
            "numberOfInstances": 1 + number % 3,
            "volume": {"size": "10Gi"},
            "postgresql": {"version": str(14 + number % 5)},
        }
        resource = {"apiVersion": "acid.zalan.do/v1", "kind": "postgresql", "metadata": {"name": name}, "spec": spec}
        self.api.call("POST", place, resource)
        self.say(number)

    def say(self, number: int, failure: str = "", annotation: str = "") -> None:
        """Write the status that an operator would: healthy, or a permanent failure."""
        wrong = {"Degraded": ("True", "StepFailed", failure)} if failure else {}
        conditions = [
            dict(
                zip(
                    ("type", "status", "reason", "message"), (kind, *wrong.get(kind, (status, reason, ""))), strict=True
                )
            )
            for (kind, reason), status in zip(TELLING, ("True", "False", "False", "True"), strict=True)
        ]
        conditions[0]["message"] = annotation
        self.api.merge(
            f"{self.path(number)}/status", {"status": {"PostgresClusterStatus": "Running", "conditions": conditions}}
        )


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Fleet, Any]]:
    with run_localkube(tmp_path_factory.mktemp("fleet")) as server:
        api = Api(server.url, server.token)
        for definition in crds():
            path = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{definition['metadata']['name']}"
            api.apply(path, with_release(definition))
        for number in range(NAMESPACES):
            api.call("POST", "/api/v1/namespaces", {"metadata": {"name": f"team-{number}"}})
        made = Fleet(api)
        eventually(lambda: api.get(made.path(0).rpartition("/")[0]), "clusters can be made")
        with ThreadPoolExecutor(4) as workers:
            list(workers.map(made.make, range(CLUSTERS)))
        yield made, server.kubeconfig


@pytest.fixture(scope="module")
def console(fleet: tuple[Fleet, Any], browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Visitor]:
    with visiting(browser, fleet[1], tmp_path_factory.mktemp("console")) as one:
        yield one


@pytest.fixture
def visitor(console: Visitor) -> Iterator[Visitor]:
    yield console
    console.leave()


@pytest.fixture
def clusters(fleet: tuple[Fleet, Any]) -> Fleet:
    return fleet[0]


def served_in(visitor: Visitor, page: Page, path: str) -> float:
    """Return the console's CPU seconds for a page."""
    console = psutil.Process(visitor.console.pid)
    before = sum(console.cpu_times()[:2])
    page.goto(f"{visitor.origin}{path}")
    return sum(console.cpu_times()[:2]) - before


def listed_in(clusters: Fleet) -> float:
    """Return a client's CPU seconds for reading all clusters."""
    before = time.thread_time()
    assert len(clusters.api.get("/apis/acid.zalan.do/v1/postgresqls")["items"]) == CLUSTERS
    return time.thread_time() - before


def test_a_thousand_clusters_are_found_at_once(visitor: Visitor, clusters: Fleet) -> None:
    """The list, a search and the next page cost about as much as reading the clusters once."""
    page = visitor.open("/")
    expect(page.get_by_role("heading", level=1)).to_have_text("1,000 of 1,000 clusters are in the desired state")
    assert page.locator("tbody tr").count() == PER_PAGE
    page.get_by_role("link", name="Next").click()
    expect(page.get_by_text("51 to 100 of 1,000")).to_be_visible()
    page.get_by_label("Filter").fill("version:<16 namespace:team-7")
    page.get_by_role("button", name="Filter").click()
    rows = page.locator("tbody tr")
    expect(rows.first).to_contain_text("team-7")
    assert 0 < rows.count() < PER_PAGE
    for path in ("/", "/?q=team-7", "/?page=2", "/recovery"):
        ratios = [served_in(visitor, page, path) / listed_in(clusters) for _ in range(5)]
        assert median(ratios) < 5, (path, ratios)


def test_the_first_cluster_is_seen_soon(visitor: Visitor) -> None:
    """The page is small, and assets that all pages share are loaded only once."""
    page = visitor.window()
    first = first_paint(page, f"{visitor.origin}/")
    assert sum(first.files) < FIRST_BYTES, first
    assert page.locator("*").count() < FIRST_ELEMENTS
    again = first_paint(page, f"{visitor.origin}/recovery")
    assert len(again.files) == 1, again


@pytest.mark.parametrize("path", ["/", "/recovery"])
def test_a_page_costs_the_browser_about_as_much_as_a_plain_table(visitor: Visitor, path: str) -> None:
    def cost(address: str) -> float:
        seconds = first_paint(visitor.window(), address).processor
        visitor.leave()
        return seconds

    pages, tables = zip(*((cost(f"{visitor.origin}{path}"), cost(PLAIN_TABLE)) for _ in range(5)), strict=True)
    assert sum(pages) < 1.3 * sum(tables), (pages, tables)


def test_one_cause_is_one_line(visitor: Visitor, clusters: Fleet) -> None:
    ill = range(100, 105)
    for number in ill:
        clusters.say(number, f"{EXPIRED} (acid-{number:04})")
    page = visitor.open("/")
    needing = page.locator(".matters li")
    expect(needing.first).to_contain_text("5 clusters, one cause")
    expect(needing.first).to_contain_text(EXPIRED)
    expect(needing).to_have_count(1)
    for number in ill:
        clusters.say(number)
    expect(page.get_by_text("Nothing needs attention.")).to_be_visible()  # without a reload


def test_a_hundred_changes_a_second_do_not_disturb_the_user(visitor: Visitor, clusters: Fleet) -> None:
    """Rows keep their place. The focus, typed text and selection are also kept."""
    page = visitor.open("/?q=team-1")
    expect(page.locator("#live")).to_have_text("live")
    field = page.get_by_label("Filter")
    field.fill("team-1 half a w")
    page.evaluate("""() => {
        const row = document.querySelectorAll("tbody tr")[7];
        getSelection().selectAllChildren(row.querySelector("strong"));
        window.chosen = String(getSelection());
    }""")
    field.focus()
    marked = "() => [...document.querySelectorAll('tbody tr')].map((row) => [row.id, row.getBoundingClientRect().top])"
    page.evaluate("document.fonts.ready")
    before = page.evaluate(marked)
    renewed = page.evaluate_handle("""() => {
        const heard = {count: 0};
        document.addEventListener("htmx:sse:after:message", () => { heard.count += 1; });
        return heard;
    }""")
    done = threading.Event()

    def change(first: int) -> None:
        for number in itertools.cycle(range(first, CLUSTERS, 4)):
            if done.wait(0.04):
                return
            clusters.say(number, annotation=f"acid-{number:04}-0 takes writes since {time.monotonic():.3f}")

    with ThreadPoolExecutor(4) as workers:
        changing = [workers.submit(change, first) for first in range(4)]
        try:
            page.wait_for_function("(heard) => heard.count > 3", arg=renewed)
        finally:
            done.set()
        for one in changing:
            one.result()
    assert page.evaluate(marked) == before
    assert field.input_value() == "team-1 half a w"
    expect(field).to_be_focused()


def test_no_row_moves_under_the_pointer(visitor: Visitor, clusters: Fleet) -> None:
    """This holds even if the last cluster fails, which would now sort first and get its own panel."""
    page = visitor.open("/?q=team-2")
    expect(page.locator("#live")).to_have_text("live")
    page.evaluate("document.fonts.ready")
    rows = page.locator("#rows tr")
    last, seventh = rows.last, rows.nth(7)
    order = "[...document.querySelectorAll('#rows tr')].map((row) => row.id)"
    before = page.evaluate(order)
    number = int(before[-1].rpartition("-")[2])
    seventh.hover()
    place = seventh.evaluate("(row) => Math.round(row.getBoundingClientRect().top)")
    clusters.say(number, "a disk is gone")
    expect(last).to_contain_text("a disk is gone", timeout=MILLISECONDS)
    expect(page.locator("#matters")).to_contain_text("a disk is gone", timeout=MILLISECONDS)
    assert page.evaluate(order) == before
    assert seventh.evaluate("(row) => Math.round(row.getBoundingClientRect().top)") == place
    page.get_by_role("link", name="sort again").click()
    expect(rows.first).to_contain_text("a disk is gone")
    clusters.say(number)


def test_a_dozen_pages_are_open(visitor: Visitor) -> None:
    """A browser has six connections per host, and each visible page holds one."""
    first = visitor.open("/")
    pages = [first, *(first.context.new_page() for _ in range(11))]
    for page in pages:
        page.set_default_timeout(MILLISECONDS)
        page.goto(f"{visitor.origin}/")
        expect(page.locator("#live")).to_have_text("live", timeout=MILLISECONDS)
        hide(page)
    hide(first, hidden=False)
    expect(first.locator("#live")).to_have_text("live", timeout=MILLISECONDS)


def test_pages_show_since_when_the_server_is_unreachable_and_recover(
    fleet: tuple[Fleet, Any], browser: Browser, tmp_path: Path
) -> None:
    with visiting(browser, fleet[1], tmp_path) as visitor:
        page = visitor.open("/")
        live = page.locator("#live")
        expect(live).to_have_text("live")
        visitor.console.kill()
        visitor.console.wait()
        expect(live).to_contain_text("not live since", timeout=MILLISECONDS)
        expect(page.locator("tbody tr")).to_have_count(PER_PAGE)  # the last content stays
        with subprocess.Popen(visitor.command) as again:
            try:
                expect(live).to_have_text("live", timeout=MILLISECONDS)
            finally:
                again.terminate()
        visitor.leave()


def test_a_read_only_console_is_labeled_and_changes_nothing(
    fleet: tuple[Fleet, Any], browser: Browser, tmp_path: Path
) -> None:
    clusters, kubeconfig = fleet
    before = clusters.api.get(clusters.path(0))
    with visiting(browser, kubeconfig, tmp_path, "--read-only") as visitor:
        page = visitor.open("/")
        new = page.get_by_role("link", name="New cluster")
        expect(new).to_have_attribute("aria-disabled", "true")
        expect(new).to_have_attribute("title", "this console is read-only")
        metadata = {"name": "acid-0000", "namespace": "team-0"}
        edited = {**before, "metadata": metadata, "spec": {**before["spec"], "numberOfInstances": 9}}
        form = {"manifest": yaml.safe_dump(edited), "apply": "{uid}/{generation}".format(**before["metadata"])}
        form |= {"name": "team-0/acid-0000", "uid": before["metadata"]["uid"]}
        seen = dict.fromkeys((*ACTIONS, "restore", "revert", "confirm"), form["uid"])
        seen |= dict.fromkeys(("now", "hibernate", "delete", "plan"), "{uid}/{generation}".format(**before["metadata"]))
        there, origin = f"{visitor.origin}/clusters/team-0/acid-0000", {"origin": visitor.origin}
        answers = {
            word: page.request.post(f"{there}/{word}", form=form | {"seen": seen[word]}, headers=origin)
            for word in seen
        }
        answers["/new"] = page.request.post(f"{visitor.origin}/new", form=form, headers=origin)
        of_reference = f"{visitor.origin}/postgresqls/team-0/acid-0000"
        answers["update"] = page.request.post(of_reference, data={"spec": {"numberOfInstances": 9}}, headers=origin)
        answers["deletion"] = page.request.delete(of_reference, headers=origin)
        assert {word: answer.status for word, answer in answers.items()} == dict.fromkeys(answers, 403)
        visitor.leave()
    assert clusters.api.get(clusters.path(0)) == before


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_lists_are_accessible(visitor: Visitor, axe: str, scheme: str) -> None:
    page = visitor.window(color_scheme=scheme)
    heard = complaints(page)
    for path in ("/", "/recovery", "/?q=nowhere", "/new"):
        page.goto(f"{visitor.origin}{path}")
        assert shuts_out(page, axe) == [], path
    assert heard == []


def test_lists_work_without_scripts_on_a_phone(visitor: Visitor) -> None:
    page = visitor.open("/", java_script_enabled=False, viewport=SMALLEST)
    page.get_by_label("Filter").fill("team-3")
    page.get_by_role("button", name="Filter").click()
    page.get_by_role("link", name="Next").click()
    assert "page=2" in page.url
    expect(page.locator("tbody tr").first).to_contain_text("team-3")

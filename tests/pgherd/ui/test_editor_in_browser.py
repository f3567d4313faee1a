"""The manifest editor in a real browser. Its cluster has no pods, so each test compares the stored manifest."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

from pgherd.api.crd import crds
from pgherd.api.release import with_release
from tests.support.clients.browser import MILLISECONDS, Visitor, complaints, shuts_out, visiting
from tests.support.clients.manifest_editor import checked, editor_of, manifest_in, paste_manifest
from tests.support.kube.api_client import Api, eventually
from tests.support.kube.kubeservers import run_localkube

pytestmark = pytest.mark.xdist_group("editor")

CLUSTERS = "/apis/acid.zalan.do/v1/namespaces/default/postgresqls"
SPEC = {
    "teamId": "acid",
    "numberOfInstances": 2,
    "volume": {"size": "1Gi"},
    "postgresql": {"version": "18", "parameters": {"work_mem": "4MB"}},
}
SHOP = {"apiVersion": "acid.zalan.do/v1", "kind": "postgresql", "metadata": {"name": "acid-shop"}, "spec": SPEC}


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Api, Path]]:
    with run_localkube(tmp_path_factory.mktemp("editor")) as server:
        api = Api(server.url, server.token)
        for definition in crds():
            path = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{definition['metadata']['name']}"
            api.apply(path, with_release(definition))
        eventually(lambda: api.get(CLUSTERS), "clusters can be created")
        api.call("POST", CLUSTERS, SHOP)
        yield api, server.kubeconfig


@pytest.fixture(scope="module")
def console(served: tuple[Api, Path], browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Visitor]:
    with visiting(browser, served[1], tmp_path_factory.mktemp("console")) as one:
        yield one


@pytest.fixture
def page(console: Visitor) -> Iterator[Page]:
    opened = console.window()
    heard = complaints(opened)
    opened.goto(f"{console.origin}/clusters/default/acid-shop/edit")
    editor_of(opened).wait_for()
    yield opened
    console.leave()
    assert heard == [], "the policy refused something, or a script failed"


def enter(page: Page, label: str, value: str) -> str:
    page.get_by_label(label, exact=True).fill(value)
    page.get_by_label(label, exact=True).press("Tab")
    return checked(page)


def press(page: Page, name: str) -> None:
    with page.expect_event("load"):
        page.get_by_role("button", name=name).click()


def test_the_back_button_returns_to_one_manifest(page: Page, axe: str) -> None:
    original = manifest_in(page)
    page.get_by_label("Members", exact=True).fill("3")
    press(page, "Review the plan")
    page.go_back()
    checked(page)
    expect(page.get_by_label("Members", exact=True)).to_have_value("3")
    expect(editor_of(page)).to_contain_text("numberOfInstances: 3")
    assert manifest_in(page) == original.replace("numberOfInstances: 2", "numberOfInstances: 3")
    assert shuts_out(page, axe) == []
    press(page, "Discard it")
    expect(editor_of(page)).to_contain_text("numberOfInstances: 2")
    assert (manifest_in(page), page.get_by_label("Members", exact=True).input_value()) == (original, "2")


def test_the_back_button_after_a_creation_shows_its_manifest(page: Page, console: Visitor) -> None:
    page.goto(f"{console.origin}/new")
    editor_of(page).wait_for()
    paste_manifest(page, manifest_in(page).replace("acid-new", "acid-made"))
    press(page, "Review the plan")
    press(page, "Create the cluster")
    page.go_back()
    expect(editor_of(page)).to_contain_text("name: acid-made", timeout=MILLISECONDS)
    press(page, "Discard it")


def test_a_correction_changes_only_the_misspelt_key(page: Page) -> None:
    flow = "parameters: {shared_buffers: 160MB, work_men: 8MB}  # 🐘"
    mistyped = "# 🐘\n" + manifest_in(page).replace("parameters:\n      work_mem: 4MB", flow)
    paste_manifest(page, mistyped)
    expect(page.locator(".cm-lintRange")).to_contain_text(["work_men"], timeout=MILLISECONDS)
    page.get_by_role("button", name="Write work_mem").click()
    checked(page)
    assert manifest_in(page) == mistyped.replace("work_men", "work_mem")
    expect(page.get_by_label("work_mem", exact=True)).to_have_value("8MB")


def test_a_field_waits_for_valid_yaml(page: Page) -> None:
    valid = manifest_in(page)
    paste_manifest(page, f"{valid}[")
    assert "is not YAML" in enter(page, "Members", "5")
    expect(page.get_by_label("Members", exact=True)).to_have_value("5")
    editor_of(page).press("Control+End")
    page.keyboard.press("Backspace")
    checked(page)
    assert manifest_in(page) == valid.replace("numberOfInstances: 2", "numberOfInstances: 5")


def test_undo_takes_back_a_line_and_a_cleared_field(page: Page) -> None:
    original = manifest_in(page)
    enter(page, "work_mem", "")
    cleared = original.replace("    parameters:\n      work_mem: 4MB\n", "")
    assert manifest_in(page) == cleared != original
    editor_of(page).press("Control+End")
    page.keyboard.type("# go/gc\n")  # The page has shortcuts for these keys.
    assert manifest_in(page) == f"{cleared}# go/gc\n"
    while manifest_in(page) != cleared:
        assert manifest_in(page).startswith(cleared)
        page.keyboard.press("Control+Z")
    page.keyboard.press("Control+Z")
    checked(page)
    assert (manifest_in(page), page.get_by_label("work_mem", exact=True).input_value()) == (original, "4MB")


def test_leaving_an_edit_asks_and_a_reload_keeps_it(page: Page) -> None:
    enter(page, "Members", "3")
    press(page, "Review the plan")
    press(page, "Back to editing")
    editor_of(page).click()
    asked: list[str] = []
    page.on("dialog", lambda dialog: asked.append(dialog.type) or dialog.accept())
    page.reload()
    expect(editor_of(page)).to_contain_text("numberOfInstances: 3")
    assert asked == ["beforeunload"]
    page.get_by_role("link", name="Manifest").click()
    expect(editor_of(page)).to_contain_text("numberOfInstances: 2")


def test_a_double_click_saves_a_label_and_confirms_it(page: Page, served: tuple[Api, Path]) -> None:
    paste_manifest(page, manifest_in(page).replace("metadata:\n", "metadata:\n  labels: {tier: gold}\n"))
    press(page, "Review the plan")
    page.get_by_role("button", name="Apply 1 change").dblclick(delay=10)
    expect(page.locator("#confirmation")).to_contain_text("metadata.labels.tier was saved", timeout=MILLISECONDS)
    assert served[0].get(f"{CLUSTERS}/acid-shop")["metadata"]["labels"] == {"tier": "gold"}

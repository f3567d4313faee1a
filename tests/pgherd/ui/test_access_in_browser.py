"""The connection strings of the Access page in a real browser. They need a manifest, but no running cluster."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, expect

from pgherd.api.crd import crds
from tests.support.clients.browser import MILLISECONDS, SMALLEST, Visitor, complaints, shuts_out, visiting
from tests.support.kube.api_client import Api, eventually
from tests.support.kube.kubeservers import run_localkube
from tests.support.platform.clusters import manifest

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("access-console")]

PAGE = "/clusters/default/acid-shop/access"


@pytest.fixture(scope="module")
def visitor(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Visitor]:
    with run_localkube(tmp_path_factory.mktemp("localkube")) as server:
        api = Api(server.url, server.token)
        for definition in crds():
            api.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
        spec = {"preparedDatabases": {"shop": {"defaultUsers": True}}}
        api.call("POST", "/apis/acid.zalan.do/v1/namespaces/default/postgresqls", manifest("acid-shop", **spec))
        with visiting(browser, server.kubeconfig, tmp_path_factory.mktemp("console")) as one:
            yield one


@pytest.mark.parametrize("has_api", [True, False], ids=["secure page", "page without HTTPS"])
def test_the_string_of_a_chosen_login_is_copied(visitor: Visitor, has_api: bool) -> None:
    page = visitor.window(permissions=["clipboard-read", "clipboard-write"])
    heard = complaints(page)
    page.goto(f"{visitor.origin}{PAGE}?role=foo_user&database=foo")
    expect(page.locator("h2").first).to_have_text("Connect as foo_user", timeout=MILLISECONDS)
    page.wait_for_load_state()
    page.evaluate("() => { window.board = navigator.clipboard; }")
    if not has_api:
        page.evaluate("() => { Object.defineProperty(navigator, 'clipboard', {value: undefined}); }")
    form = "uri" if has_api else "from this machine"
    page.get_by_role("button", name=f"Copy {form}", exact=True).press("Enter")
    uri = f"postgresql://foo_user@{'acid-shop.default.svc:5432' if has_api else '127.0.0.1:5433'}/foo?sslmode=require"
    eventually(lambda: page.evaluate("window.board.readText()") == uri, "it is in the clipboard")
    assert heard == []


def test_it_is_accessible_and_fits_a_phone(visitor: Visitor, axe: str) -> None:
    page = visitor.open(f"{PAGE}?server=replica", viewport=SMALLEST)
    expect(page.locator(".command code").first).to_have_text(
        "pgherd connect acid-shop -n default -U shop_owner_user -d shop --replica"
    )
    assert page.evaluate("document.documentElement.scrollWidth") <= SMALLEST["width"]
    assert shuts_out(page, axe) == []

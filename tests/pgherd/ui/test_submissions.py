"""A form that is sent twice has one effect, also if another process of the console gets the repeat."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable

import httpx2
import pytest
import yaml

from pgherd.client.operations import requests
from pgherd.errors import PgherdError
from pgherd.kube.client import Selection
from pgherd.kube.resources import POSTGRES_OPERATIONS, POSTGRESQLS
from pgherd.ui import application as routes
from pgherd.ui.access import Access
from pgherd.ui.page_request import Page, PageRequest, go_to
from tests.pgherd.cli.conftest import cluster, server
from tests.pgherd.cli.servers import ROOT, Server
from tests.pgherd.ui.doors import HERE, OpenDoor

__all__ = ["cluster", "server"]

MANIFEST = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
MANIFEST["metadata"]["namespace"] = "default"
PAGE = "/clusters/default/acid-minimal-cluster"
Start = Callable[[routes.Handler], httpx2.AsyncClient]


@pytest.fixture
def start(server: Server, monkeypatch: pytest.MonkeyPatch) -> Start:
    """Start a console that has one more page, with the given handler."""

    def started(handler: routes.Handler) -> httpx2.AsyncClient:
        monkeypatch.setattr(routes, "PAGES", ((f"{routes.HERE}/try", handler, "POST"), *routes.PAGES))
        app = Access(routes.application(server.kube), {"console.example": HERE}, OpenDoor())
        transport = httpx2.ASGITransport(app, raise_app_exceptions=False)
        return httpx2.AsyncClient(transport=transport, base_url=HERE, headers={"origin": HERE})

    return started


async def test_a_repeat_gets_the_first_answer(start: Start) -> None:
    runs = []

    async def count(request: PageRequest) -> Page:
        runs.append(request)
        await asyncio.sleep(0)
        return go_to(f"/{len(runs)}")

    browser = start(count)
    answers = await asyncio.gather(*(browser.post(f"{PAGE}/try", data={"once": "a"}) for _ in range(3)))
    forms = ({"once": "a"}, {"once": "b"}, {"once": "a", "member": "1"}, {}, {})
    answers += [await browser.post(f"{PAGE}/try", data=form) for form in forms]
    assert [answer.headers["location"] for answer in answers] == ["/1"] * 4 + ["/2", "/3", "/4", "/5"]


async def test_a_failed_form_can_be_sent_again(start: Start) -> None:
    problems = [PgherdError("the API server is unreachable")]

    async def flaky(_: PageRequest) -> Page:
        if problems:
            raise problems.pop()
        return go_to("/")

    browser = start(flaky)
    assert [(await browser.post(f"{PAGE}/try", data={"once": "a"})).status_code for _ in range(2)] == [502, 303]


async def test_two_consoles_create_one_operation(server: Server, start: Start) -> None:
    async def back_up(request: PageRequest) -> Page:
        manifest = await requests.operation_manifest(request.session, request.key.name, "Backup", {})
        return go_to(f"/{await request.operate(manifest)}")

    await server.kube.create(POSTGRESQLS, MANIFEST)
    answers = [await start(back_up).post(f"{PAGE}/try", data={"once": key}) for key in "aab"]
    first, repeat, other = (answer.headers["location"][1:] for answer in answers)
    operations = await server.kube.list(POSTGRES_OPERATIONS, Selection("default"))
    assert first == repeat != other
    assert {operation.metadata.name for operation in operations} == {first, other}


async def test_the_confirmation_is_shown_once_where_the_user_lands(start: Start) -> None:
    async def confirm(_: PageRequest) -> Page:
        return go_to("/docs/?q=backup", "Backup <1> was requested; 100%.")

    browser = start(confirm)
    await browser.post(f"{PAGE}/try")
    pages = [(await browser.get(path)).text for path in ("/docs/console", "/docs/?q=backup", "/docs/?q=backup")]
    shown = [re.findall(r'id="confirmation"[^>]*>([^<]*)', page) for page in pages]
    assert shown == [[], ["Backup &lt;1&gt; was requested; 100%."], []]


async def test_a_defect_and_an_unknown_address_get_a_page(start: Start) -> None:
    async def broken(_: PageRequest) -> Page:
        raise KeyError("a password")

    browser = start(broken)
    defect, unknown = await browser.post(f"{PAGE}/try"), await browser.get("/nowhere")
    assert (defect.status_code, unknown.status_code) == (500, 404)
    assert "failed with KeyError" in defect.text
    assert "a password" not in defect.text
    assert "All clusters" in defect.text
    assert "All clusters" in unknown.text

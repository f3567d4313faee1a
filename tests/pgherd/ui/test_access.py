"""Attempts to enter a user's console from another page in the same browser."""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route
from starlette.testclient import TestClient

from pgherd.ui.access import Access, OwnBrowser
from pgherd.ui.links import Links, lasting_session, write_link

HERE = "http://127.0.0.1:8081"
SESSION = "of the browser that was let in"


async def page(request: Request) -> Response:
    return PlainTextResponse("a page")


@pytest.fixture
def links() -> list[str]:
    return []


@pytest.fixture
def browser(links: list[str]) -> TestClient:
    application = Starlette(routes=[Route("/", page, methods=["GET", "POST"])])
    return TestClient(
        Access(application, {"127.0.0.1:8081": HERE}, OwnBrowser(Links(links.append), SESSION)), base_url=HERE
    )


def test_the_link_lets_one_browser_in(browser: TestClient, links: list[str]) -> None:
    assert browser.get("/").status_code == 401
    assert browser.get(links[0]).text == "a page"
    assert browser.get("/").text == "a page"
    browser.cookies.clear()
    assert browser.get(links[0]).status_code == 401, "a second time"
    assert browser.get("/enter?key=\u00e9").status_code == 401
    assert browser.get(links[1]).text == "a page", "another browser by another link"


def test_a_link_in_a_file_is_for_its_owner_only(tmp_path: Path) -> None:
    file = tmp_path / "link"
    for link in ("one", "two"):
        write_link(file, link)
        assert file.stat().st_mode & 0o777 == 0o600
        assert json.loads(file.read_text()) == {"pid": os.getpid(), "link": link}


def test_a_session_outlives_the_console(tmp_path: Path) -> None:
    file = tmp_path / "session"
    session = lasting_session(file)
    assert (len(session) > 32, file.stat().st_mode & 0o777) == (True, 0o600)
    assert lasting_session(file) == session
    file.write_text("")  # a full disk
    assert lasting_session(file) not in ("", session)


@pytest.mark.parametrize("origin", [None, "null", "https://evil.example", "http://127.0.0.1:9999"])
def test_another_site_cannot_change_anything(browser: TestClient, links: list[str], origin: str | None) -> None:
    browser.get(links[0])
    assert browser.post("/", headers={"origin": origin} if origin else {}).status_code == 403
    assert browser.post("/", headers={"origin": HERE}).text == "a page"


def test_a_foreign_host_name_is_refused(browser: TestClient, links: list[str]) -> None:
    assert browser.get(links[0], headers={"host": "evil.example:8081"}).status_code == 421


@pytest.mark.parametrize("host", ["127.0.0.1:8081/static/x?", "evil.example/health?", "127.0.0.1:8081/enter?key="])
def test_a_host_that_resembles_an_open_path_opens_nothing(browser: TestClient, host: str) -> None:
    assert browser.get("/", headers={"host": host}).status_code in (400, 421)


def test_pages_load_and_run_only_our_own_assets(browser: TestClient, links: list[str]) -> None:
    policy = browser.get(links[0]).headers["content-security-policy"]
    assert "default-src 'none'" in policy
    assert "unsafe" not in policy

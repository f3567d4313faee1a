"""Signing in to the shared console, and attempts to exceed one's permissions there.

The tests run with an API server that trusts the issuer, and with one that does not know it.
"""

from __future__ import annotations

import contextlib
import html
import json
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx2
import pytest
import yaml
from playwright.sync_api import expect

from tests.support.clients.browser import MILLISECONDS, chromium
from tests.support.host.polling import eventually
from tests.support.servers.issuer import IssuerServer
from tests.system.chart.console_fixtures import (
    MARKUP,
    ann,
    at,
    console,
    container,
    eve,
    people,
    place,
    places,
    trusts,
)
from tests.system.chart.servers import Audited
from tests.system.chart.shared_console import (
    ACCOUNT,
    CLUSTERS,
    NAMESPACE,
    RBAC,
    SECRET,
    TEAM,
    Place,
    SharedConsole,
    cluster,
    running,
    tls_before,
)

__all__ = ["ann", "at", "console", "container", "eve", "people", "place", "places", "trusts"]

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("chart-console")]
BELOW = ("", "/history", "/recovery", "/logs", "/edit", "/access", "/configuration", "/delete", "/switchover")


def resource_versions(at: Audited) -> dict[str, str]:
    """Return each cluster's resource version by name."""
    found = (at.server.call("GET", CLUSTERS.format(team)).body["items"] for team in ("payments", "shop"))
    return {one["metadata"]["name"]: one["metadata"]["resourceVersion"] for items in found for one in items}


def test_users_see_and_count_only_their_own_clusters(ann: httpx2.Client, eve: httpx2.Client) -> None:
    for browser, mine, other in ((ann, "payments-db", "shop-db"), (eve, "shop-db", "payments-db")):
        for path in ("/", "/recovery", "/operator", f"/?q={other[:4]}"):
            page = browser.get(path)
            assert page.status_code == 200, path
            assert other not in page.text, path
            assert "2 cluster" not in page.text, path
        page = browser.get("/").text
        assert mine in page
        assert "0 of 1 cluster" in page


def test_no_user_opens_or_changes_the_clusters_of_others(
    at: Audited, console: SharedConsole, eve: httpx2.Client
) -> None:
    before, theirs = resource_versions(at), "/clusters/payments/payments-db"
    origin = {"origin": console.address}
    for end in BELOW:
        assert eve.get(f"{theirs}{end}").status_code == 403, end
    request = yaml.safe_dump(cluster("payments", "planted"))
    forms = {
        f"{theirs}/plan": {"manifest": yaml.safe_dump(cluster("payments")), "apply": "1"},
        f"{theirs}/delete": {"name": "payments/payments-db"},
        f"{theirs}/access": {"role": "postgres"},
        f"{theirs}/switchover": {"apply": "1"},
        "/new": {"manifest": request, "apply": "1"},
    }
    for path, form in forms.items():
        assert eve.post(path, data=form, headers=origin).status_code in (403, 422), path
    assert resource_versions(at) == before


def test_request_headers_cannot_change_the_user(eve: httpx2.Client, at: Audited) -> None:
    claims = {
        "impersonate-user": "admin",
        "impersonate-group": "system:masters",
        "x-remote-user": "admin",
        "x-remote-group": "system:masters",
        "x-uid": "admin",
        "authorization": f"Bearer {at.server.token}",
    }
    assert eve.get("/clusters/payments/payments-db", headers=claims).status_code == 403


def test_another_site_can_do_nothing(at: Audited, console: SharedConsole, ann: httpx2.Client) -> None:
    before = resource_versions(at)
    for origin in ("https://evil.example", "null", console.address.replace("http:", "https:"), ""):
        headers = {"origin": origin} if origin else {}
        answer = ann.post(
            "/clusters/payments/payments-db/delete", data={"name": "payments/payments-db"}, headers=headers
        )
        assert answer.status_code == 403, origin
    assert ann.get("/", headers={"host": "evil.example"}).status_code == 421
    assert resource_versions(at) == before


def test_a_session_cannot_be_forged_or_used_after_it_ends(console: SharedConsole) -> None:
    browser = console.signed_in("ann")
    (name,) = (name for name in browser.cookies if name == "pgherd-session")
    stolen = console.visitor()
    stolen.cookies.set(name, browser.cookies[name])
    assert stolen.get("/").status_code == 200, "whoever has the cookie is in: it must not be readable by scripts"
    assert browser.post("/sign-out", headers={"origin": console.address}).status_code == 200
    values, stolen = (stolen.cookies[name], "", "x" * 43, "\u00e9"), console.visitor()
    for value in values:
        cookie = {b"cookie": f"{name}={value}".encode()}
        assert stolen.get("/", headers=cookie).status_code == 302, value
        assert stolen.post("/new", headers={**cookie, b"origin": console.address.encode()}).status_code == 401


def test_a_sign_in_that_this_browser_did_not_start_is_refused(console: SharedConsole) -> None:
    """Another user's code must not silently sign the browser in as that user."""
    attacker = console.visitor()
    begun = attacker.get("/").headers["location"]
    state = httpx2.URL(begun).params["state"]
    answer = console.visitor().get(f"/signed-in?code=stolen&state={state}")
    assert (answer.status_code, "pgherd-session" in answer.cookies) == (400, False)


def test_sign_in_always_redirects_back_to_this_console(console: SharedConsole) -> None:
    browser = console.signed_in("ann")
    browser.cookies.delete("pgherd-session")
    answer = browser.get(f"{console.address}//evil.example/")
    while answer.status_code in (302, 303) and "pgherd-session" not in answer.cookies:
        answer = browser.get(answer.headers["location"])
    assert answer.headers["location"] == f"{console.address}//evil.example/"


def test_markup_in_names_and_messages_is_text(at: Audited, console: SharedConsole) -> None:
    condition = {"type": "Ready", "status": "False", "reason": "MembersMissing", "message": f"no {MARKUP}"}
    status = {"status": {"PostgresClusterStatus": "Running", "conditions": [condition]}}
    patch = {"Content_Type": "application/merge-patch+json"}
    path = f"{CLUSTERS.format('payments')}/payments-db"
    assert at.server.call("PATCH", f"{path}/status", status, **patch).code == 200
    browser = console.signed_in("mark")
    eventually(lambda: "no &lt;script&gt;" in browser.get("/").text, "the message is shown")
    for below in ("/", "/clusters/payments/payments-db", f"/?q={MARKUP}"):
        page = browser.get(below)
        assert page.status_code == 200, below
        assert MARKUP not in page.text, below
        assert f"Signed in as {html.escape(MARKUP)}" in page.text, below


def test_a_user_without_permissions_gets_an_explanation(console: SharedConsole) -> None:
    page = console.signed_in("guest").get("/", follow_redirects=True)
    assert "payments-db" not in page.text
    assert "the right to list postgresqls" in page.text or "knows none of your groups (visitors)" in page.text


def test_the_console_itself_only_reads(trusts: bool, at: Audited, ann: httpx2.Client) -> None:
    """The API server also records the user on whose behalf it acted."""
    forecast = ann.get("/clusters/payments/payments-db/configuration?all=1").text
    assert "ghcr.io/pgherd/postgres" in forecast, "made with the operator's configuration, which she may not read"
    assert ann.get("/operator/options").status_code == 403
    alone, persons = set(), set()
    for line in at.log.read_text().splitlines():
        event = json.loads(line)
        if event["user"]["username"] != f"system:serviceaccount:{NAMESPACE}:{ACCOUNT}":
            continue
        if person := event.get("impersonatedUser"):
            persons.add((person["username"], *person["groups"], *person["extra"]["login"]))
        elif event.get("objectRef") and event["responseStatus"]["code"] < 300:
            alone.add((event["verb"], event["objectRef"]["resource"]))
    looking = {(verb, kind) for verb in ("list", "watch") for kind in ("postgresqls", "pods")}
    assert alone == looking | {("get", "operatorconfigurations")}
    known = {"payments": "ann@example.org", "shop": "eve@example.org"}
    expected = {("pgherd-person", group, "system:authenticated", login) for group, login in known.items()}
    assert expected <= persons if not trusts else not persons
    assert "system:masters" not in str(persons)


def test_permitted_actions_succeed(at: Audited, console: SharedConsole, ann: httpx2.Client) -> None:
    assert "namespace: payments" in ann.get("/new").text, "proposed where she may"
    form = {"manifest": yaml.safe_dump(cluster("payments", "another")), "apply": "1"}
    assert ann.post("/new", data=form, headers={"origin": console.address}).status_code == 303
    assert "another" in resource_versions(at)
    assert ann.get("/").text.count("/clusters/payments/another") >= 1


@contextlib.contextmanager
def changing(at: Audited) -> Iterator[None]:
    """Change a cluster continuously, so that open pages are rendered again."""
    done = threading.Event()

    def change() -> None:
        number = 0
        while not done.wait(0.3):
            patch = json.dumps({"metadata": {"annotations": {"number": str(number := number + 1)}}})
            path = f"{CLUSTERS.format('payments')}/payments-db"
            at.server.call("PATCH", path, patch, Content_Type="application/merge-patch+json")

    thread = threading.Thread(target=change)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def test_open_pages_receive_only_permitted_updates_until_sign_out(
    at: Audited, console: SharedConsole, eve: httpx2.Client
) -> None:
    stream = {"accept": "text/event-stream"}
    with changing(at):
        for path in ("/", "/clusters/payments/payments-db"):
            with eve.stream("GET", path, headers=stream) as page:
                said = next(page.iter_text())
                assert said.startswith("data:")
                assert ("payments-db" in said, "shop-db" in said) == (path != "/", path == "/")
                assert "Members" not in said or path == "/"
        browser = console.signed_in("ann")
        with browser.stream("GET", "/", headers=stream) as page:
            texts = page.iter_text()
            assert "payments-db" in next(texts)
            assert browser.post("/sign-out", headers={"origin": console.address}).status_code == 200
            assert at.server.call("POST", CLUSTERS.format("payments"), cluster("payments", "afterwards")).code == 201
            assert "afterwards" not in "".join(texts), "and it ends"
        again = browser.get("/", headers={"accept": "text/html, text/event-stream"})
        assert (again.status_code, "sign-in has ended" in again.text) == (200, True), "not sent to the issuer"


def program(at: Audited, team: str) -> str:
    """The token of a ServiceAccount that may do everything in the namespace of its team."""
    accounts = f"/api/v1/namespaces/{team}/serviceaccounts"
    at.server.call("POST", accounts, {"metadata": {"name": "script"}})
    subject = {"kind": "ServiceAccount", "name": "script", "namespace": team}
    reference = {"kind": "ClusterRole", "apiGroup": "rbac.authorization.k8s.io", "name": "team"}
    binding = {"metadata": {"name": "script"}, "subjects": [subject], "roleRef": reference}
    at.server.call("POST", f"{RBAC}/namespaces/{team}/rolebindings", binding)
    answer = at.server.call("POST", f"{accounts}/script/token", {"spec": {}, "kind": "TokenRequest"})
    return str(answer.body["status"]["token"])


def test_clients_of_the_zalando_ui_work_with_a_token(at: Audited, console: SharedConsole) -> None:
    client = console.visitor()
    assert client.get("/postgresqls", headers={"accept": "*/*"}).status_code == 401
    assert client.get("/postgresqls", headers={"authorization": "Bearer made-up"}).status_code in (401, 403)
    client.headers.update({"authorization": f"Bearer {program(at, 'payments')}", "accept": "*/*"})
    listed = client.get("/postgresqls").json()
    assert {one["namespaced_name"] for one in listed} >= {"payments/payments-db"}
    assert {one["namespace"] for one in listed} == {"payments"}
    assert (client.get("/namespaces").json(), client.get("/teams").json()) == (["payments"], ["payments"])
    assert client.get("/config").json()["read_only_mode"] is False
    assert client.get("/postgresqls/payments/nothing").json() == {}

    made = client.post("/create-cluster", json=cluster("payments", "by-script"))
    assert (made.status_code, made.json()) == (200, {})
    place = "/postgresqls/payments/by-script"
    changed = client.post(place, json={"spec": {"numberOfInstances": 2}}).json()
    assert (changed["spec"]["numberOfInstances"], changed["spec"]["volume"]) == (2, {"size": "1Gi"})
    refused = client.post(place, json={"spec": {"numberOfInstances": "2"}})
    assert (refused.status_code, "numberOfInstances" in refused.json()["error"]) == (400, True)
    assert client.delete(place).status_code == 200
    assert client.get(place).status_code == 404

    theirs = "/postgresqls/shop/shop-db"
    assert client.get(theirs).status_code == 403
    assert client.post(theirs, json={"spec": {"numberOfInstances": 2}}).status_code == 403
    assert client.delete(theirs).status_code == 403
    assert client.post("/create-cluster", json=cluster("shop", "planted")).status_code == 403
    for path in ("/operator/status", "/operator/workers/0/queue", "/operator/clusters/shop/shop-db/logs"):
        assert client.get(path).status_code == 403, path
    assert "by-script" not in resource_versions(at)


def test_a_read_only_console_changes_nothing_and_renews_sign_ins(
    container: dict[str, Any], at: Audited, places: tuple[Place, Place], people: IssuerServer, tmp_path: Path
) -> None:
    """The client's tokens last 20 s, so each request needs a new one."""
    place = places[1]
    changed = {"READ_ONLY_MODE": "true", "OIDC_CLIENT_ID": "hasty", "APP_URL": place.address}
    environment = [
        {**one, "value": changed[one["name"]]} if one["name"] in changed else one for one in container["env"]
    ]
    altered = {**container, "env": environment}
    with tls_before(place, people), running(altered, place, people, at, tmp_path) as console:
        browser, before = console.signed_in("ann"), resource_versions(at)
        (cookie,) = (one for one in browser.cookies.jar if one.name == "__Host-pgherd-session")
        assert (cookie.secure, cookie.path, cookie.domain_specified) == (True, "/", False)
        assert "this console is read-only" in browser.get("/clusters/payments/payments-db").text
        origin = {"origin": console.address}
        form = {"manifest": yaml.safe_dump(cluster("payments", "planted")), "apply": "1"}
        assert browser.post("/new", data=form, headers=origin).status_code == 403
        there = "/clusters/payments/payments-db/delete"
        uid = at.server.call("GET", f"{CLUSTERS.format('payments')}/payments-db").body["metadata"]["uid"]
        deletion = {"name": "payments/payments-db", "uid": uid}
        assert browser.post(there, data=deletion, headers=origin).status_code == 403
        script = console.visitor()
        script.headers.update({"authorization": f"Bearer {program(at, 'payments')}"})
        place = "/postgresqls/payments/payments-db"
        assert script.post(place, json={"spec": {"numberOfInstances": 3}}).status_code == 403
        assert script.delete(place).status_code == 403
        assert script.post("/create-cluster", json=cluster("payments", "planted")).status_code == 403
        assert resource_versions(at) == before
    assert "grant refresh_token" in people.log.read_text()


def test_nothing_secret_is_in_the_log(console: SharedConsole, ann: httpx2.Client) -> None:
    assert ann.post("/new", data={"manifest": "a: 1"}, headers={"origin": console.address}).status_code == 422
    said = console.log.read_text()
    assert "'ann@example.org': POST '/new': 422" in said
    assert ann.cookies["pgherd-session"] not in said
    assert SECRET not in said
    assert "eyJ" not in said, "a token"


def test_a_viewer_of_two_namespaces_of_forty(at: Audited, console: SharedConsole) -> None:
    """In a real browser, a forbidden action is shown disabled, with the missing permission."""
    for number in range(38):
        team = f"team-{number}"
        at.server.call("POST", "/api/v1/namespaces", {"metadata": {"name": team}})
        assert at.server.call("POST", CLUSTERS.format(team), cluster(team)).code == 201
    looking = {"apiGroups": TEAM["apiGroups"], "resources": ["*"], "verbs": ["get", "list", "watch"]}
    at.server.call("POST", f"{RBAC}/namespaces/shop/roles", {"metadata": {"name": "viewer"}, "rules": [looking]})
    subject = {"kind": "Group", "apiGroup": "rbac.authorization.k8s.io", "name": "payments"}
    reference = {"kind": "Role", "apiGroup": "rbac.authorization.k8s.io", "name": "viewer"}
    binding = {"metadata": {"name": "viewer"}, "subjects": [subject], "roleRef": reference}
    at.server.call("POST", f"{RBAC}/namespaces/shop/rolebindings", binding)

    uid = at.server.call("GET", f"{CLUSTERS.format('shop')}/shop-db").body["metadata"]["uid"]
    with chromium() as browser:
        page = browser.new_context(ignore_https_errors=True).new_page()
        page.goto(console.address)
        # A new user, because the console caches permissions for a minute.
        page.locator("[name=login]").fill("vera")
        page.locator("[name=password]").fill("x")
        page.locator("[type=submit]").click()
        title = page.get_by_role("heading", level=1)
        expect(title).to_contain_text(f"of {len(resource_versions(at))} clusters", timeout=MILLISECONDS)
        assert "team-" not in page.content()

        page.goto(f"{console.address}/clusters/shop/shop-db")
        edit = page.get_by_role("link", name="Edit")
        assert edit.get_attribute("aria-disabled") == "true"
        assert "the right to patch postgresqls.acid.zalan.do in namespace shop" in str(edit.get_attribute("title"))
        forged = page.request.post(
            f"{console.address}/clusters/shop/shop-db/delete",
            form={"name": "shop/shop-db", "uid": uid},
            headers={"origin": console.address},
        )
        assert forged.status == 403
    refused = [line for line in at.log.read_text().splitlines() if "shop-db" in line and '"code":403' in line]
    assert any("vera@example.org" in line for line in refused), "the audit log knows who it was"

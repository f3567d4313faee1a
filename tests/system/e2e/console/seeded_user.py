"""A user of the console who types, clicks twice, goes back and reloads. The cluster judges each action, not the page.

* The stored manifest changes in exactly the fields that the plan listed, to the values that were typed.
* A confirmed operation exists once, with the arguments that were shown.
* If the headline promises no pause, a writer keeps its session.
* Each connection string logs in with the shown password, as the role and to the database that it names.
"""

from __future__ import annotations

import json
import random
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

import psycopg
import yaml
from playwright.sync_api import Locator, Page, expect

from tests.support.clients.attached import WRITE, Attached
from tests.support.clients.browser import MILLISECONDS
from tests.support.clients.manifest_editor import checked, manifest_in, paste_manifest
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually

NO_PAUSE = "Writes will not pause."
FIELDS = {"spec.postgresql.parameters.work_mem": "work_mem", "spec.postgresql.version": "Version"}
"""The labels of the paths that also have a field in the form."""
OPERATIONS = "postgresoperations"


def leaves(tree: Any, path: str = "") -> dict[str, Any]:
    if not isinstance(tree, dict):
        return {path: tree}
    return {key: leaf for name, one in tree.items() for key, leaf in leaves(one, f"{path}.{name}".lstrip(".")).items()}


def listed_leaves(changes: Locator) -> dict[str, Any]:
    """Return the new values that a plan lists, by path. A removed field has None."""
    values: dict[str, Any] = {}
    for change in changes.all():
        path = change.locator("code").inner_text()
        path = path if path.startswith("metadata.") else f"spec.{path}"
        old, new = (
            [leaves(json.loads(one), path) for one in change.locator(tag).all_inner_texts()] for tag in ("del", "ins")
        )
        values |= dict.fromkeys(old[0] if old else ()) | (new[0] if new else {})
    return values


@dataclass
class User:
    page: Page
    origin: str
    cluster: Cluster
    dice: random.Random

    def open(self, below: str) -> None:
        self.page.goto(f"{self.origin}/clusters/{self.cluster.api.namespace}/{self.cluster.name}{below}")

    def stored(self) -> dict[str, Any]:
        """Return the manifest's values by path, without the operator's annotations."""
        resource = self.cluster.resource
        metadata = {kind: resource["metadata"].get(kind) or {} for kind in ("labels", "annotations")}
        values = leaves({"metadata": metadata, "spec": resource["spec"]})
        return {path: value for path, value in values.items() if "pgherd.io/" not in path}

    def operations(self) -> dict[str, Any]:
        items = self.cluster.api.get(f"{self.cluster.api.root('pgherd.io/v1alpha1')}/{OPERATIONS}")["items"]
        return {one["metadata"]["name"]: one for one in items}

    def press(self, name: str) -> None:
        with self.page.expect_event("load"):
            self.page.get_by_role("button", name=name).click()

    def confirm(self, button: Locator) -> None:
        """Click twice. Sometimes go back, or reload the page that confirms it."""
        button.dblclick(delay=self.dice.choice((0, 15, 40)))
        expect(self.page.locator("#confirmation")).to_be_visible(timeout=MILLISECONDS)
        self.page.wait_for_load_state()
        if self.dice.random() < 0.5:
            self.page.reload()

    @contextmanager
    def promised(self) -> Iterator[str]:
        """Yield the headline. The block takes the action, and waits for its end."""
        headline = self.page.get_by_role("heading", level=1).inner_text()
        with Attached(self.cluster, WRITE) as writer:
            eventually(lambda: writer.used, "the writer writes")
            yield headline
            self.cluster.wait_healthy()
            used = writer.used
            eventually(lambda: writer.used > used, "the writer still writes")
        if NO_PAUSE in headline or headline == "No steps are needed.":
            assert writer.reasons == [], headline
        elif "Writes pause" in headline:
            assert writer.cuts, f"the writer did not notice: {headline}"

    def type_in(self, path: str, value: Any) -> None:
        """Set a field in the form or in the text. None removes it."""
        if path in FIELDS and self.dice.random() < 0.6:
            field = self.page.get_by_label(FIELDS[path], exact=True)
            field.select_option(value) if path.endswith("version") else field.fill(value or "")
            return
        checked(self.page)
        manifest = place = yaml.safe_load(manifest_in(self.page))
        *above, last = path.split(".")
        for key in above:
            place = place.setdefault(key, {})
        place.pop(last) if value is None else place.update({last: value})
        paste_manifest(self.page, yaml.safe_dump(manifest, default_flow_style=self.dice.choice((False, None))))

    def review(self) -> None:
        """Reach the plan, after a detour."""
        detour = self.dice.choice(("back", "reload", "edit again", "reload the plan"))
        if detour == "reload":
            self.page.reload()
        self.press("Review the plan")
        if detour != "reload":
            # Each of these returns to the editor, with the draft.
            returns = {"back": self.page.go_back, "reload the plan": self.page.reload}
            returns.get(detour, lambda: self.press("Back to editing"))()
            checked(self.page)
            self.press("Review the plan")

    def apply(self, typed: dict[str, Any]) -> None:
        before = self.stored()
        self.open("/edit")
        for path, value in typed.items():
            self.type_in(path, value)
        self.review()
        assert listed_leaves(self.page.locator(".changes li")) == typed
        assert self.stored() == before, "nothing happens before Apply"
        generation = self.cluster.resource["metadata"]["generation"]
        with self.promised():
            self.confirm(self.page.get_by_role("button", name="Apply"))
        assert self.stored() == {path: value for path, value in (before | typed).items() if value is not None}
        assert self.cluster.resource["metadata"]["generation"] <= generation + 1

    def operate(self, below: str, action: str, **arguments: str) -> str:
        """Request an operation, wait for it, and return its headline."""
        before = self.operations()
        self.open(below)
        if self.dice.random() < 0.5:
            self.open("/history")
            self.page.go_back()
        with self.promised() as headline:
            self.confirm(self.page.get_by_role("button", name=re.compile(" now$")))
            (name,) = self.operations().keys() - before.keys()
            eventually(lambda: self.operations()[name].get("status", {}).get("completionTime"), f"{name} has ended")
        (operation,) = (one for name, one in self.operations().items() if name not in before)
        assert (operation["spec"]["action"], operation["spec"].get("arguments") or {}) == (action, arguments)
        assert operation["status"]["phase"] == "Succeeded", operation["status"]
        return headline

    def tune(self) -> None:
        path = "spec.postgresql.parameters.work_mem"
        present = self.stored().get(path)
        value = self.dice.choice([one for one in (None, "5MB", "6MB") if one != present])
        self.apply({path: value, "metadata.labels.tuned": f"to-{value}"})
        eventually(lambda: self.cluster.ask("SHOW work_mem") == (value or "4MB"), f"work_mem is {value}")

    def annotate(self) -> None:
        path = "metadata.annotations.note"
        self.apply(
            {path: None if path in self.stored() else self.dice.choice(("<b>yes</b>", "a: 'b' # c", "007", "é"))}
        )

    def add_role(self) -> None:
        role = f"app{len(self.cluster.resource['spec']['users'])}"
        self.apply({f"spec.users.{role}": ["createdb"]})
        self.log_in(role)

    def give_up(self) -> None:
        """Review a change that stops the database, and discard it."""
        before = self.stored()
        self.open("/edit")
        self.type_in(*self.dice.choice((("spec.numberOfInstances", 0), ("spec.hibernated", True))))
        self.press("Review the plan")
        expect(self.page.get_by_role("heading", level=1)).to_contain_text("The database stops.")
        self.page.go_back()
        self.press("Discard it")
        self.press("Review the plan")
        expect(self.page.get_by_text("Nothing differs")).to_be_visible()
        assert self.stored() == before

    def downgrade(self) -> None:
        self.open("/edit")
        self.type_in("spec.postgresql.version", "16")
        self.press("Review the plan")
        assert "never downgraded" in checked(self.page)
        expect(self.page.get_by_role("button", name="Apply")).to_have_count(0)

    def reload(self) -> None:
        self.operate("/reload", "Reload")

    def back_up(self) -> None:
        self.operate("/backup", "Backup")

    def switch_over(self) -> None:
        (replica,), timeline = self.cluster.replicas(), self.cluster.timeline()
        assert "Writes pause once" in self.operate(f"/switchover?to={replica}", "Switchover", to=replica)
        assert (self.cluster.primary(), self.cluster.timeline()) == (replica, timeline + 1)

    def rotate(self) -> None:
        role = self.dice.choice(("foo_user", "zalando"))
        user, password = self.log_in(role)
        headline = self.operate(f"/rotate?role={role}", "Rotate", role=role)
        try:
            psycopg.connect(host=self.cluster.service_address(), user=user, password=password, dbname="foo").close()
        except psycopg.OperationalError:
            assert "The previous password stops working." in headline
        else:
            assert "previous password" not in headline
        self.log_in(role)

    def log_in(self, role: str = "") -> tuple[str, str]:
        """Try each string that Access shows for a role. Return the login and its password."""
        self.open(f"/access?role={role or self.dice.choice(('foo_user', 'zalando'))}")
        user = self.page.locator("#connect h2").inner_text().removeprefix("Connect as ")
        with self.page.expect_event("load"):
            self.page.locator(f"#role-{user}").get_by_role("button", name="Show").click()
        password = self.page.locator("[data-secret]").inner_text()
        strings = self.page.locator("#connect dd code").all_text_contents()
        assert len(strings) > 3
        for string in strings:
            self._try(string, user, password)
        return user, password

    def _try(self, string: str, user: str, password: str) -> None:
        """Log in with the parts of a string. Only a pod resolves the name of a Service."""
        url = urlsplit(string.removeprefix("jdbc:"))
        named = unquote(url.username or parse_qs(url.query)["user"][0])
        host, port, database = str(url.hostname), url.port, unquote(url.path[1:])
        if service := re.fullmatch(rf"{self.cluster.name}(.*)\.{self.cluster.api.namespace}\.svc.*", host):
            host = self.cluster.service_address(service[1])
        with psycopg.connect(host=host, port=port, dbname=database, user=named, password=password) as session:
            assert session.execute("SELECT session_user::text, current_database()::text").fetchone() == (user, database)


EDITS = (User.tune, User.annotate, User.add_role)
QUIET = (User.give_up, User.downgrade, User.reload, User.log_in)
SLOW = (User.switch_over, User.rotate, User.back_up)

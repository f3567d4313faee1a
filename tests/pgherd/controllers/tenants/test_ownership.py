"""Random edits of objects, Secrets, consent and manifest never reach another owner's role, database or Secret.

The judge knows nothing of the operator's records. It notes whose turn created each role and database, compares the
server's rows before and after each turn, and tries the logins.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from pgherd.errors import NotLeading
from tests.pgherd.controllers.tenants.shared_cluster import NAMESPACES, OBJECTS, SharedCluster, shared_cluster
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.system

REQUESTS = ("wiki/a", "wiki/b", "git/a")
OWNER = "the cluster's owner"
ROWS = """
SELECT 'role', rolname, oid, rolname,
       concat(r, shobj_description(oid, 'pg_authid'),
              ARRAY(SELECT m FROM pg_auth_members m WHERE r.oid IN (roleid, member)))
  FROM pg_authid r
UNION ALL
SELECT 'database', datname, oid, pg_get_userbyid(datdba), concat(datacl, datallowconn, datconnlimit) FROM pg_database
"""
Edit = tuple[Any, ...]
Subject = tuple[str, str]

requests = st.sampled_from(REQUESTS)
names = st.sampled_from(("wiki_a", "wiki_b", "git_a", "forge"))
edits = st.one_of(
    st.tuples(st.just("apply"), requests, st.none()),
    st.tuples(st.just("apply"), requests, st.sampled_from(("a-postgres", "common", "foreign"))),
    st.tuples(st.just("delete"), requests),
    st.tuples(st.just("edit secret"), requests, names),
    st.tuples(st.just("consent"), st.sampled_from((NAMESPACES, ["*"], ["wiki"], []))),
    st.tuples(st.just("assign"), st.dictionaries(names | st.just("postgres"), requests, min_size=1, max_size=2)),
    st.tuples(st.just("declare"), st.dictionaries(names, names, max_size=2)),
    st.tuples(st.just("removal"), st.sampled_from(("keep", "disable", "drop"))),
    st.tuples(st.just("stop after"), st.integers(1, 6)),
)


def make_edit(shared: SharedCluster, edit: Edit) -> None:
    match edit:
        case "apply", request, secret:
            shared.apply(request, **{"secretName": secret} if secret else {})
        case "delete", request:
            shared.delete(request)
        case "edit secret", request, name if shared.secret(f"{request}-postgres"):
            shared.write_secret(f"{request}-postgres", username=name, dbname=name, password=f"chosen for {name}")
        case "consent", namespaces:
            shared.consent(namespaces=namespaces)
        case "assign", databases:
            shared.consent(assign=databases)
        case "declare", databases:
            shared.spec |= {"databases": databases, "users": {owner: [] for owner in databases.values()}}
        case "removal", policy:
            shared.spec["removal"] = {"roles": policy, "databases": policy}
        case "stop after", checks:
            shared.guard.left = checks


class Judge:
    def __init__(self, shared: SharedCluster) -> None:
        self.shared = shared
        self.rows = self._read()
        self.owners = dict.fromkeys(self.rows, OWNER)
        self.secrets: dict[str, Any] = {}

    def after_manifest(self) -> None:
        for subject in self._changed():
            assert self.owners.setdefault(subject, OWNER) == OWNER, f"the manifest has changed {subject}"

    def after_rounds(self) -> None:
        assigned, changed = self.shared.spec["tenants"].get("assign", {}), self._changed()
        for kind, name in changed - self.owners.keys():
            self.owners[kind, name] = self.owners.get(("role", self.rows[kind, name][1])) or assigned.get(
                name, name.replace("_", "/")
            )
            assert self._is_allowed(self.owners[kind, name]), f"{kind} {name} was created without consent"
        for database, request in assigned.items():
            self._note_handover(database, request, changed)
        assert not [subject for subject in changed if self.owners[subject] == OWNER]
        for secret in self.shared.localkube.api.list("secrets"):
            belongs = secret["metadata"].get("ownerReferences") or secret
            assert self.secrets.setdefault(secret["metadata"]["uid"], belongs) == belongs

    def try_logins(self) -> None:
        """Each ready object is in its own database, and can enter none of another object."""
        entered = "SELECT array_agg(datname::text) FROM pg_database WHERE has_database_privilege(oid, 'CONNECT')"
        for request in REQUESTS:
            if self.shared.find(OBJECTS, request) and self.shared.answer(request) == "Available":
                role, database = self.shared.run(request, "SELECT ARRAY[user, current_database()]::text[]")
                assert self._is_allowed(request)
                assert self.owners["role", role] == self.owners["database", database] == request
                reachable = self.shared.run(request, f"{entered} AND datallowconn")
                assert {self.owners["database", name] for name in reachable} <= {request, OWNER}

    def _note_handover(self, database: str, request: str, changed: set[Subject]) -> None:
        """Only an assignment changes an owner, and only if the manifest and the previous object have let go."""
        if ("database", database) not in self.rows or not self._is_allowed(request):
            return
        role, spec = self.rows["database", database][1], self.shared.spec
        previous = self.owners["role", role]
        if previous == OWNER:
            is_used = role in ("postgres", *spec["users"]) or database in spec["databases"]
        else:
            is_used = self._is_allowed(previous) and self._database_of(previous) in ("", database)
        has_others = sum(row[1] == role for (kind, _), row in self.rows.items() if kind == "database") > 1
        if ("role", role) in changed and request in self.rows["role", role][2] and not is_used and not has_others:
            self.owners["role", role] = self.owners["database", database] = request

    def _database_of(self, request: str) -> str:
        return str(self.shared.find(OBJECTS, request).get("status", {}).get("database", ""))

    def _is_allowed(self, request: str) -> bool:
        namespaces = set(self.shared.spec["tenants"]["namespaces"])
        return bool(namespaces & {"*", request.partition("/")[0]} and self.shared.find(OBJECTS, request))

    def _changed(self) -> set[Subject]:
        before, self.rows = self.rows, self._read()
        for subject, (oid, *_) in before.items():
            if self.rows.get(subject, (None,))[0] != oid:
                assert subject[0] == "role", f"{subject} was dropped"
                assert self.owners.pop(subject) != OWNER, f"{subject} was dropped"
        return {subject for subject, row in self.rows.items() if before.get(subject) != row}

    def _read(self) -> dict[Subject, list[Any]]:
        return {(kind, name): row for kind, name, *row in self.shared.admin.execute(ROWS)}


async def play(server: Server, history: Sequence[Edit]) -> None:
    async with shared_cluster(server) as shared:
        shared.admin.execute("CREATE ROLE admin")
        for namespace in NAMESPACES:
            shared.write_secret(f"{namespace}/foreign", password="not the operator's")
        judge = Judge(shared)
        judge.after_rounds()
        for edit in (("apply", "wiki/a", None), *history):
            make_edit(shared, edit)
            await shared.execute(await shared.manifest_steps())
            judge.after_manifest()
            with suppress(NotLeading):
                await shared.settle()
            judge.after_rounds()
            if shared.guard.left < 0:
                shared.restart()
            else:
                judge.try_logins()


@settings(max_examples=3)
@given(st.lists(edits, min_size=8, max_size=14))
@example(
    [("declare", {"wiki_a": "forge", "forge": "wiki_a"}), ("assign", {"wiki_a": "git/a"}), ("apply", "git/a", None)]
)
@example([("declare", {"git_a": "wiki_b"}), ("declare", {}), ("apply", "git/a", None), ("apply", "wiki/b", None)])
def test_no_edit_reaches_what_another_owns(server: Server, history: list[Edit]) -> None:
    asyncio.run(play(server, history))


@pytest.mark.long
@settings(max_examples=30)
@given(st.lists(edits, min_size=15, max_size=30))
def test_no_long_history_reaches_what_another_owns(server: Server, history: list[Edit]) -> None:
    asyncio.run(play(server, history))

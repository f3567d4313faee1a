"""The life of branches, spares and templates on a real server. The tests fill each template in the job's place."""

from __future__ import annotations

import itertools
import os
import time
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import psycopg
import pytest
from psycopg import sql

from pgherd.act.templates import TemplateActor
from pgherd.api.crd import postgres_database_crd
from pgherd.api.manifest.masking import DatabaseMasking
from pgherd.controllers.tenants.sources import Source
from pgherd.errors import NotLeading
from pgherd.facts.databases.branches import TEMPLATE_PREFIX, SourceDatabase, TemplateRecord
from pgherd.facts.databases.template_facts import Storage
from pgherd.facts.key import Key
from pgherd.kube.resources import POSTGRESQLS
from pgjobs.masking.protocol import FILLED
from tests.pgherd.controllers.tenants.shared_cluster import DEFINITIONS, KEY, OBJECTS, SharedCluster, session
from tests.pgherd.plan.demo_context import MANIFEST
from tests.support.host.polling import until

pytestmark = pytest.mark.system

JOB, OTHER, SOURCE = "wiki/pr-1", "wiki/pr-2", Key("default", "acid-shop")
EMPTY: dict[str, Any] = {"from": "empty"}
SHOP: dict[str, Any] = {"from": "shop"}
WRITE = "CREATE TABLE notes AS SELECT 1"
HAS_NOTES = "SELECT to_regclass('notes') IS NOT NULL"
SCHEMA = """
CREATE EXTENSION citext;
CREATE SCHEMA app;
CREATE TYPE app.mood AS ENUM ('good');
CREATE TABLE app.customers (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, email public.citext, mood app.mood);
CREATE VIEW app.names AS SELECT id FROM app.customers;
CREATE FUNCTION app.one() RETURNS int RETURN 1;
"""
MIGRATION = """
ALTER TABLE customers ADD born date; INSERT INTO customers (email) VALUES ('new'); ALTER TYPE mood ADD VALUE 'bad';
DROP VIEW names; CREATE OR REPLACE FUNCTION one() RETURNS int RETURN 2; CREATE SCHEMA more; CREATE TABLE public.t ();
DROP EXTENSION citext CASCADE
"""
_numbers = itertools.count()


def names(shared: SharedCluster) -> list[str]:
    """Return the databases without their random part, and check that each has exactly one role."""
    databases = shared.column("SELECT datname FROM pg_database WHERE oid >= 16384 ORDER BY 1")
    assert shared.column("SELECT rolname FROM pg_roles WHERE oid >= 16384 ORDER BY 1") == databases
    return [name.split("_")[1] if name.startswith("pgherd_") else name for name in databases]


def fill(shared: SharedCluster, email: str = "first") -> None:
    """Leave what a refresh has left once its job has ended."""
    shared.spec["templates"] = {"shop": {"source": {"name": SOURCE.name, "database": "shop"}}}
    name, source = f"{TEMPLATE_PREFIX}{next(_numbers)}", SourceDatabase(*SOURCE, "shop")
    record = TemplateRecord(template="shop", source=source, began=datetime.now(UTC), rules="r", search_path=("app",))
    shared.admin.execute(f"CREATE ROLE {name} LOGIN BYPASSRLS PASSWORD 'job'".encode())
    shared.admin.execute(sql.SQL("COMMENT ON ROLE {} IS {}").format(sql.Identifier(name), record.comment))
    shared.admin.execute(f"CREATE DATABASE {name} OWNER {name}".encode())
    with session(shared.server, user=name, password="job", dbname=name) as job:
        job.execute(f"{SCHEMA} INSERT INTO app.customers (email) VALUES ('{email}')".encode())
        job.execute(f"COMMENT ON DATABASE {name} IS '{FILLED}'".encode())


def listed(shared: SharedCluster) -> Any:
    return shared.find(POSTGRESQLS.name, str(KEY))["status"].get("templates", [None])[0]


async def serve(shared: SharedCluster, *objects: str, **spec: Any) -> None:
    for name in objects:
        shared.apply(name, **spec)
    await shared.settle()
    assert [shared.answer(name) for name in objects] == ["Available"] * len(objects)


async def test_jobs_never_reach_the_limit_and_each_gets_a_fresh_database(shared: SharedCluster) -> None:
    shared.consent(maxPerNamespace=1)
    for name in (JOB, JOB, OTHER):
        await serve(shared, name, **EMPTY)
        assert not shared.run(name, HAS_NOTES)
        shared.run(name, WRITE)
        shared.delete(name)
    await shared.settle()
    assert (names(shared), shared.states()) == ([], {})


async def test_neither_clients_nor_the_login_itself_prevent_the_drop(shared: SharedCluster) -> None:
    await serve(shared, JOB, **EMPTY)
    shared.run(JOB, 'ALTER DATABASE "wiki_pr-1" IS_TEMPLATE true')
    shared.run(JOB, "SELECT lo_create(0)", dbname="postgres")
    with shared.login(JOB) as client:
        client.execute("BEGIN; ALTER ROLE CURRENT_USER PASSWORD 'locked'")
        shared.delete(JOB)
        await shared.settle()
        with pytest.raises(psycopg.OperationalError):
            client.execute("SELECT")
    assert names(shared) == []


async def test_a_grant_in_another_database_keeps_neither_a_branch_nor_a_template(shared: SharedCluster) -> None:
    fill(shared)
    await serve(shared, JOB, OTHER, **SHOP)
    roles = shared.column("SELECT quote_ident(rolname) FROM pg_roles WHERE oid >= 16384")
    shared.run(OTHER, f"GRANT SELECT ON customers TO {', '.join(roles)}")
    fill(shared, "second")
    shared.delete(JOB)
    await shared.settle()
    await serve(shared, JOB, **SHOP)
    assert shared.run(JOB, "SELECT email FROM customers") == "second"
    assert shared.column("SELECT rolcanlogin FROM pg_roles WHERE rolname ~ '^pgherd_dropped_'") == [False] * 3


async def test_an_expired_branch_loses_its_data_and_secret_but_keeps_its_object(shared: SharedCluster) -> None:
    await serve(shared, JOB, **EMPTY, ttl="1h")
    first = shared.find(OBJECTS, JOB)["status"]["expires"]
    await serve(shared, JOB, **EMPTY, ttl="48h")
    later = shared.find(OBJECTS, JOB)["status"]["expires"]
    assert (datetime.fromisoformat(later) - datetime.fromisoformat(first)).total_seconds() == 47 * 3600
    assert later in shared.column("SELECT description FROM pg_shdescription WHERE objoid >= 16384")[0]

    shared.apply(JOB, **EMPTY, ttl="1ms")
    await shared.settle()
    assert shared.answer(JOB).startswith("Expired: the branch expired at")
    assert (names(shared), shared.secret(f"{JOB}-postgres")) == ([], {})


@pytest.mark.parametrize(
    ("before", "after"),
    [({}, EMPTY | {"ttl": "1ms"}), (EMPTY, {}), (EMPTY, SHOP | {"ttl": "1ms"}), ({}, {"ttl": "1ms"})],
)
async def test_an_edit_of_from_drops_nothing(shared: SharedCluster, before: Any, after: Any) -> None:
    await serve(shared, JOB, **before)
    shared.run(JOB, WRITE)
    shared.apply(JOB, **after)
    await shared.settle()
    assert shared.answer(JOB).startswith("Invalid: ")
    assert shared.run(JOB, HAS_NOTES)
    await serve(shared, JOB, **before)


async def test_a_released_database_never_becomes_a_branch(shared: SharedCluster) -> None:
    await serve(shared, JOB)
    for _ in range(2):
        shared.delete(JOB)
        await shared.settle()
        shared.apply(JOB, **EMPTY)
        await shared.settle()
        assert shared.answer(JOB).startswith("Invalid: database wiki_pr-1 is no branch")
    assert names(shared) == ["wiki_pr-1"]


async def test_branches_outlast_their_crd_and_their_namespace_s_consent_until_they_expire(
    shared: SharedCluster,
) -> None:
    await serve(shared, JOB, "git/pr-1", **EMPTY)
    shared.consent(namespaces=["wiki"])
    shared.localkube.api.delete(DEFINITIONS, "", OBJECTS)
    await until(lambda: not any(one["metadata"]["name"] == OBJECTS for one in shared.localkube.api.list(DEFINITIONS)))
    shared.localkube.api.create(DEFINITIONS, postgres_database_crd())
    await shared.settle()
    assert shared.states() == {"git_pr-1": "Released", "wiki_pr-1": "Missing"}

    (comment,) = shared.column("SELECT description FROM pg_shdescription WHERE description LIKE '%wiki/%'")
    past = comment.replace('"expires":"2', '"expires":"1')
    shared.admin.execute(sql.SQL('COMMENT ON ROLE "wiki_pr-1" IS {}').format(past))
    await shared.settle()
    assert names(shared) == ["git_pr-1"]


async def test_a_branch_owns_its_copy_and_enters_no_other(shared: SharedCluster) -> None:
    fill(shared)
    await serve(shared, JOB, OTHER, **SHOP)
    assert names(shared) == ["spare", "template", "wiki_pr-1", "wiki_pr-2"]
    assert listed(shared).items() >= {"branches": 2, "spares": 1, "source": "default/acid-shop/shop"}.items()
    shared.run(JOB, MIGRATION)
    assert [shared.run(name, "SELECT count(*) FROM customers") for name in (JOB, OTHER)] == [2, 1]
    for database in shared.column("SELECT datname FROM pg_database WHERE oid >= 16384 AND datname <> 'wiki_pr-1'"):
        with pytest.raises(psycopg.OperationalError, match=r"permission denied|not currently accepting"):
            shared.run(JOB, "SELECT", dbname=database)
    assert shared.column("SELECT rolname FROM pg_roles WHERE oid >= 16384 AND rolbypassrls") == []
    logins = "SELECT rolname FROM pg_authid WHERE oid >= 16384 AND (rolcanlogin OR rolpassword <> '') ORDER BY 1"
    assert shared.column(logins) == ["wiki_pr-1", "wiki_pr-2"]


async def test_a_refresh_changes_no_branch_and_a_lost_one_is_copied_again(shared: SharedCluster) -> None:
    fill(shared)
    await serve(shared, JOB, **SHOP)
    fill(shared, "second")
    await shared.settle()
    await serve(shared, OTHER, **SHOP)
    assert [shared.run(name, "SELECT email FROM customers") for name in (JOB, OTHER)] == ["first", "second"]

    shared.admin.execute('DROP DATABASE "wiki_pr-1"')
    await shared.settle()
    assert shared.run(JOB, "SELECT email FROM customers") == "second"
    await until(lambda: [one["reason"] for one in shared.localkube.api.list("events", "wiki")] == ["DatabaseLost"])

    del shared.spec["templates"]
    await shared.settle()
    assert (names(shared), listed(shared), shared.answer(JOB)) == (["wiki_pr-1", "wiki_pr-2"], None, "Available")


async def test_the_drop_of_a_spare_that_a_branch_has_just_taken_does_nothing(shared: SharedCluster) -> None:
    fill(shared)
    await shared.settle()
    [spare] = shared.column("SELECT datname FROM pg_database WHERE datname ~ '^pgherd_spare_'")
    await serve(shared, JOB, **SHOP)
    reader, host = shared.rounds.reader, shared.rounds.templates.hosts[KEY]
    await TemplateActor(reader.kube, reader.caches, host.offer, host.address).drop(spare)
    assert shared.run(JOB, "SELECT email FROM customers") == "first"


async def test_only_the_source_s_own_manifest_takes_the_branches_away(shared: SharedCluster) -> None:
    fill(shared)
    await serve(shared, JOB, **SHOP)
    await serve(shared, OTHER, **EMPTY)
    metadata = {"namespace": SOURCE.namespace, "name": SOURCE.name}
    created = (await shared.rounds.reader.kube.create(POSTGRESQLS, {**MANIFEST, "metadata": metadata})).metadata
    await until(lambda: shared.rounds.reader.caches.get(POSTGRESQLS, *SOURCE))
    source = Source(created.uid, created.generation, {"shop": DatabaseMasking(receivers=["default/other"])})
    for unproven in (None, replace(source, generation=0), replace(source, uid="earlier")):
        shared.rounds.templates.sources.put(SOURCE, unproven)
        await shared.settle()
        assert names(shared) == ["spare", "template", "wiki_pr-1", "wiki_pr-2"]

    shared.rounds.templates.sources.put(SOURCE, source)
    await shared.settle()
    assert names(shared) == ["wiki_pr-2"]
    assert "must add it to spec.masking.shop.receivers" in shared.answer(JOB)


async def test_an_object_that_cannot_take_its_spare_starves_no_other(shared: SharedCluster) -> None:
    fill(shared)
    shared.spec["templates"]["shop"]["spares"] = 0
    shared.write_secret(f"{JOB}-postgres", password="another application's")
    shared.apply(JOB, **SHOP)
    await serve(shared, OTHER, **SHOP)
    shared.delete(JOB)
    await shared.settle()
    assert names(shared) == ["template", "wiki_pr-2"]


async def test_a_full_volume_stops_the_copies_until_a_branch_is_deleted(shared: SharedCluster) -> None:
    fill(shared)
    await shared.settle()
    shared.storage = Storage(size=3 * listed(shared)["size"])
    await serve(shared, JOB, **SHOP)
    shared.apply(OTHER, **SHOP)
    await shared.settle()
    assert shared.answer(OTHER).startswith("Creating: waiting for a copy of template shop. In cluster")
    assert "beyond 80%. To fix: raise spec.volume.size, or delete branches" in shared.answer(OTHER)
    shared.delete(JOB)
    await shared.settle()
    assert (shared.answer(OTHER), names(shared)) == ("Available", ["template", "wiki_pr-2"])


async def test_the_directory_of_a_crashed_copy_is_named(shared: SharedCluster) -> None:
    fill(shared)
    orphan = Path(shared.column("SHOW data_directory")[0], "base", "999999")
    orphan.mkdir()
    try:
        await shared.settle()
        assert "orphans" not in listed(shared)
        os.utime(orphan, (time.time() - 120,) * 2)
        await shared.settle()
        assert listed(shared)["orphans"] == [str(orphan)]
    finally:
        orphan.rmdir()


async def test_a_new_operator_continues_after_each_step(shared: SharedCluster) -> None:
    async def stumble() -> None:
        """Let each operator take one step or write, until one comes to rest."""
        for allowed in itertools.chain([1] * 30, itertools.count(2)):
            shared.restart()
            shared.guard.left = allowed
            try:
                await shared.settle()
            except NotLeading:
                continue
            break
        shared.restart()

    fill(shared)
    for name in (JOB, OTHER):
        shared.apply(name, **SHOP)
    await stumble()
    shared.run(JOB, WRITE)
    assert (shared.run(OTHER, HAS_NOTES), names(shared)) == (False, ["spare", "template", "wiki_pr-1", "wiki_pr-2"])
    fill(shared)
    shared.delete(JOB)
    await stumble()
    assert names(shared) == ["spare", "template", "wiki_pr-2"]

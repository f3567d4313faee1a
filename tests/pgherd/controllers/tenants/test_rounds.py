"""The life of tenants on a real server: isolation, interruptions, handovers and removal."""

from __future__ import annotations

import asyncio
import itertools
import subprocess
from typing import Any

import psycopg
import pytest

from pgherd.api.crd import postgres_database_crd
from pgherd.errors import NotLeading
from pgherd.facts.key import Key
from pgherd.facts.objects.tenants import listed_tenants
from pgherd.facts.unknown import Unknown
from pgherd.kube.resources import POSTGRESQLS
from tests.pgherd.controllers.tenants.shared_cluster import DEFINITIONS, KEY, OBJECTS, SharedCluster, session, wipe
from tests.pgherd.plan.demo_context import PASSWORD
from tests.support.host.polling import until
from tests.support.servers.pgbouncer_server import running_pgbouncer
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD

pytestmark = pytest.mark.system

WIKI, GIT, SECRET = "wiki/main", "git/main", "wiki/main-postgres"
WRITE, READ = "CREATE TABLE notes AS SELECT user::text AS author", "TABLE notes"
DATABASES = "SELECT datname FROM pg_database WHERE oid >= 16384"
OPEN_TO_ALL = f"{DATABASES} AND datallowconn AND has_database_privilege('public', oid, 'CONNECT')"


async def serve(shared: SharedCluster, *names: str, **spec: Any) -> None:
    """Apply the objects, and write a row into each database."""
    for name in names:
        shared.apply(name, **spec)
    await shared.settle()
    for name in names:
        assert shared.answer(name) == "Available"
        shared.run(name, WRITE)


async def write_list(shared: SharedCluster, tenants: list[Any] | None) -> None:
    """Replace ``status.tenants``, and wait until the operator sees that."""
    reader = shared.rounds.reader
    await reader.kube.patch(POSTGRESQLS.at(*KEY), {"status": {"tenants": tenants}}, subresource="status")
    stored = listed_tenants(await reader.kube.get(POSTGRESQLS.at(*KEY)))
    await until(lambda: listed_tenants(reader.caches.get(POSTGRESQLS, *KEY)) == stored)


async def test_each_tenant_is_refused_in_the_others_database_directly_and_pooled(shared: SharedCluster) -> None:
    shared.spec["enableConnectionPooler"] = True
    await shared.execute(await shared.manifest_steps())
    await serve(shared, WIKI, GIT, secretKeys={"DB_HOST": "pooler-host"})
    assert shared.secret(SECRET)["DB_HOST"] == "acid-demo-pooler.default.svc"
    sections = {
        "databases": {"*": f"host={shared.server.host} port={shared.server.port} auth_user=pooler"},
        "pgbouncer": {"auth_type": "md5", "auth_query": "SELECT * FROM pooler.user_lookup($1)"},
    }
    with running_pgbouncer(sections, f'"pooler" "{PASSWORD.reveal()}"\n') as (host, port):
        for way, (name, other) in itertools.product(({}, {"host": host, "port": port}), ((WIKI, GIT), (GIT, WIKI))):
            assert shared.run(name, READ, **way) == name.replace("/", "_")
            with pytest.raises(psycopg.OperationalError, match="permission denied for database"):
                shared.run(name, READ, dbname=other.replace("/", "_"), **way)
    for statement in ("SELECT pooler.user_lookup('git_main')", "COMMENT ON ROLE wiki_main IS ''", "SET ROLE git_main"):
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            shared.run(WIKI, statement)


async def test_only_the_password_of_a_secret_counts(shared: SharedCluster) -> None:
    await serve(shared, WIKI, GIT)
    shared.write_secret(SECRET, username="git_main", dbname="git_main", password="a/new one")
    await shared.settle()
    assert [shared.run(WIKI, READ), shared.run(GIT, READ)] == ["wiki_main", "git_main"]
    assert shared.secret(SECRET)["uri"].startswith("postgresql://wiki_main:a%2Fnew%20one@acid-demo.default.svc")

    shared.apply(WIKI, secretName="renamed")
    await shared.settle()
    assert (shared.secret("wiki/renamed")["password"], shared.secret(SECRET)) == ("a/new one", {})


async def test_a_supplied_password_arrives_late_changes_and_disappears(shared: SharedCluster) -> None:
    shared.apply(WIKI, passwordFrom={"name": "own", "key": "word"})
    await shared.settle()
    assert shared.answer(WIKI).startswith("WaitingForPassword: spec.passwordFrom: the key word of Secret own")
    for written, valid in (("first", "first"), ("second", "second"), ("", "second")):
        shared.write_secret("wiki/own", word=written)
        assert await shared.rounds.reader.named.changed()
        await shared.settle()
        assert shared.run(WIKI, "SELECT true", password=valid)
    assert shared.answer(WIKI).startswith("Available: the password is kept")


async def test_the_operator_may_stop_after_any_step(shared: SharedCluster) -> None:
    shared.consent(extensions=["earthdistance"], connectionLimit=7, maxPerNamespace=99)
    for checks in itertools.count(1):
        name = f"wiki/n{checks}"
        shared.apply(name, extensions=["earthdistance"])
        shared.guard.left = checks
        try:
            await shared.settle()
            break
        except NotLeading:
            assert not shared.column(OPEN_TO_ALL)
        if shared.secret(f"{name}-postgres"):
            with session(shared.server, dbname=f"wiki_n{checks}") as inside:
                inside.execute("SELECT earth()")
        shared.restart()
        await shared.settle()
        assert shared.run(name, "SELECT rolconnlimit FROM pg_roles WHERE rolname = user AND earth() > 0") == 7
        shared.delete(name)
        await shared.settle()
    assert checks > 8


async def test_a_new_operator_writes_nothing(shared: SharedCluster) -> None:
    shared.consent(extensions=["pg_trgm"])
    await serve(shared, WIKI, extensions=["pg_trgm"])
    shared.apply(GIT, extensions=["dblink"])
    await shared.settle()
    shared.restart()
    shared.guard.left = 0
    await shared.settle()


async def test_a_broken_tenant_affects_no_other(shared: SharedCluster) -> None:
    shared.consent(extensions=["absent"])
    await serve(shared, WIKI)
    with shared.login(WIKI) as tenant, tenant.transaction(force_rollback=True):
        tenant.execute("ALTER ROLE wiki_main PASSWORD 'uncommitted'")
        shared.write_secret(SECRET, password="new")
        shared.apply("wiki/locale", locale="xx_XX")
        shared.apply("wiki/extension", extensions=["absent"])
        shared.apply("wiki/secret", secretName="main-postgres")
        await serve(shared, GIT)
        assert shared.answer(WIKI).endswith("end the open transactions of role wiki_main")
    assert "choose a locale of the image" in shared.answer("wiki/locale")
    assert shared.answer("wiki/extension").startswith("Failed: the cluster's image lacks the extension absent")
    assert shared.answer("wiki/secret").startswith("SecretTaken")

    closing = "GRANT ALL ON DATABASE git_main TO PUBLIC; ALTER DATABASE git_main ALLOW_CONNECTIONS false"
    shared.run(GIT, closing, dbname="postgres")
    shared.restart()
    await shared.settle()
    assert [shared.run(WIKI, READ), shared.run(GIT, READ), *shared.column(OPEN_TO_ALL)] == ["wiki_main", "git_main"]


async def test_the_cure_for_a_restored_object_leads_to_its_data(shared: SharedCluster) -> None:
    await serve(shared, WIKI)
    saved = shared.find("secrets", SECRET)
    kept = {key: saved["metadata"][key] for key in ("name", "labels", "annotations")}
    shared.delete(WIKI)
    shared.localkube.api.create("secrets", {"metadata": {**kept, "namespace": "git"}, "data": saved["data"]})
    shared.apply(GIT)
    await shared.settle()
    assert "give the restored database to git/main in its spec.tenants.assign" in shared.answer(GIT)
    shared.consent(assign={"wiki_main": GIT})
    shared.delete("git/main-postgres", "secrets")
    await shared.settle()
    assert (shared.run(GIT, READ), shared.column(DATABASES)) == ("wiki_main", ["wiki_main"])


async def test_a_dropped_database_returns_empty_with_a_warning(shared: SharedCluster) -> None:
    await serve(shared, WIKI)
    shared.run(WIKI, "DROP DATABASE wiki_main", dbname="postgres")
    await shared.settle(is_importing=True)
    assert (shared.answer(WIKI).partition(":")[0], shared.column(DATABASES)) == ("WaitingForCluster", [])
    await serve(shared, WIKI)
    events = await until(lambda: shared.localkube.api.list("events", "wiki"))
    assert [(event["type"], event["reason"]) for event in events] == [("Warning", "DatabaseLost")]


async def test_only_the_clusters_owner_hands_over_a_database(shared: SharedCluster) -> None:
    shared.admin.execute("CREATE ROLE legacy CREATEDB")
    shared.admin.execute("CREATE DATABASE wiki_main OWNER legacy")
    shared.apply(WIKI)
    await shared.settle()
    assert shared.answer(WIKI).startswith("NameTaken: database wiki_main is not this object's")
    shared.consent(assign={"wiki_main": WIKI})
    await shared.settle()
    assert "its owner legacy has CREATEDB" in shared.answer(WIKI)
    shared.admin.execute("ALTER ROLE legacy NOCREATEDB")
    await serve(shared, WIKI)

    shared.consent(assign={"wiki_main": GIT})
    shared.apply(GIT)
    await shared.settle()
    assert "belongs to PostgresDatabase wiki/main" in shared.answer(GIT)
    previous = shared.secret(SECRET)["password"]
    shared.delete(WIKI)
    await shared.settle()
    assert shared.run(GIT, READ) == "legacy"
    with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
        shared.login(GIT, password=previous)


async def test_a_manifest_that_was_planned_before_the_tenant_came_takes_nothing(shared: SharedCluster) -> None:
    shared.spec |= {"users": {"wiki_main": ["createdb"], "other": []}, "databases": {"wiki_main": "other"}}
    stale = await shared.manifest_steps()
    shared.spec |= {"users": {}, "databases": {}}
    await serve(shared, WIKI)
    await shared.execute(stale)
    assert shared.run(WIKI, "SELECT pg_has_role('pg_database_owner', 'USAGE')")


async def test_only_destroy_data_of_drops_a_released_database(shared: SharedCluster) -> None:
    shared.spec["removal"] = {"roles": "drop", "databases": "disable"}
    await serve(shared, WIKI)
    shared.apply(WIKI, cluster=Key("default", "acid-typo"))
    await shared.settle()
    assert (shared.states(), shared.run(WIKI, READ)) == ({"wiki_main": "Served"}, "wiki_main")

    shared.delete(WIKI)
    await shared.settle(address=Unknown("no primary"))
    assert shared.states() == {"wiki_main": "Served"}
    await shared.settle()
    assert shared.states() == {"wiki_main": "Released"}
    assert shared.column(f"{DATABASES} AND NOT datallowconn") == ["wiki_main"]
    assert shared.column("SELECT rolname FROM pg_roles WHERE rolcanlogin") == ["postgres"]
    shared.spec["removal"]["databases"] = "drop"
    await shared.settle()
    shared.apply(WIKI)
    await shared.settle()

    shared.spec["removal"]["destroyDataOf"] = ["wiki_main"]
    await shared.settle()
    assert "marked for destruction" in shared.answer(WIKI)
    assert shared.run(WIKI, READ) == "wiki_main"
    shared.delete(WIKI)
    await shared.settle()
    assert (shared.states(), shared.column(DATABASES)) == ({}, [])


async def test_neither_a_deleted_crd_nor_a_clone_removes_anything(shared: SharedCluster) -> None:
    shared.spec["removal"] = {"roles": "disable", "databases": "disable"}
    await serve(shared, WIKI)
    password = shared.secret(SECRET)["password"]
    shared.localkube.api.delete(DEFINITIONS, "", OBJECTS)
    await until(lambda: not shared.find(DEFINITIONS, f"/{OBJECTS}"))
    shared.localkube.api.create(DEFINITIONS, postgres_database_crd())
    await shared.settle()
    assert shared.states() == {"wiki_main": "Missing"}
    consent = shared.spec.pop("tenants")
    await write_list(shared, None)  # as in a clone
    await shared.settle()
    session(shared.server, user="wiki_main", password=password).close()

    shared.spec["tenants"] = consent
    shared.apply(WIKI)
    await shared.settle()
    assert shared.run(WIKI, READ) == "wiki_main"


async def test_a_release_ends_the_login_unless_an_earlier_version_has_made_it(shared: SharedCluster) -> None:
    logins = "SELECT rolname FROM pg_roles WHERE rolcanlogin AND oid >= 16384 ORDER BY 1"
    await serve(shared, WIKI, GIT)
    shared.delete(WIKI)
    listed = shared.find(POSTGRESQLS.name, str(KEY))["status"]["tenants"]
    earlier = [{key: value for key, value in one.items() if key != "keepsLogin"} for one in listed]
    await write_list(shared, [one | {"state": "Released"} if one["namespace"] == "wiki" else one for one in earlier])
    await shared.settle()
    assert shared.column(logins) == ["git_main", "wiki_main"]

    consent = shared.spec.pop("tenants")
    await shared.settle()
    assert shared.column(logins) == ["wiki_main"]
    shared.spec["tenants"] = consent
    shared.apply(WIKI)
    await shared.settle()
    assert (shared.run(GIT, READ), shared.run(WIKI, READ)) == ("git_main", "wiki_main")

    shared.delete(WIKI)
    await shared.settle()
    assert shared.column(logins) == ["git_main"]


async def test_the_record_survives_a_dump(shared: SharedCluster) -> None:
    def client(program: str, script: bytes = b"") -> bytes:
        # The driver's own connection string has keywords that older programs reject.
        server = shared.admin.info
        command = [shared.server.programs / program, "-h", server.host, "-p", str(server.port), "-U", server.user]
        password = {"PGPASSWORD": SUPERUSER_PASSWORD.reveal()}
        return subprocess.run(command, input=script, env=password, capture_output=True, check=True).stdout

    await serve(shared, "wiki/my-app.v2")
    dump = await asyncio.to_thread(client, "pg_dumpall")
    shared.delete("wiki/my-app.v2")
    wipe(shared.admin)
    await asyncio.to_thread(client, "psql", dump)
    assert not shared.column(OPEN_TO_ALL)
    shared.apply("wiki/my-app.v2")
    await shared.settle()
    assert shared.run("wiki/my-app.v2", READ) == "wiki_my-app.v2"

"""The operator's rounds between localkube and one real server. The test decides when a round runs."""

from __future__ import annotations

import asyncio
import base64
import math
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import aiohttp
import psycopg

from localkube.cluster import Cluster
from localkube.controllers import garbage
from pgherd.act.clients import Clients
from pgherd.act.sql import run_sql_steps
from pgherd.api.crd import postgres_database_crd
from pgherd.controllers.tenants.host import Host
from pgherd.controllers.tenants.report import TenantReporter
from pgherd.controllers.tenants.rounds import TenantRounds
from pgherd.desired.context import Context
from pgherd.desired.databases.databases import desired_databases
from pgherd.desired.databases.roles import desired_roles
from pgherd.desired.tenants.offer import offer_of
from pgherd.desired.tenants.pair import Lineage
from pgherd.facts.databases.template_facts import Storage
from pgherd.facts.key import Key
from pgherd.kube.budget import Budget
from pgherd.kube.caches import Caches
from pgherd.kube.client import connect as connect_kube
from pgherd.kube.events import Recorder
from pgherd.kube.informer import Timing
from pgherd.kube.lease_guard import LeaseGuard
from pgherd.kube.resources import PODS, POSTGRES_DATABASES, POSTGRES_OPERATIONS, POSTGRESQLS, SECRETS
from pgherd.observe.named_objects import NamedObjectsReader
from pgherd.observe.tenants import TenantReader
from pgherd.plan.databases.databases import database_changes
from pgherd.plan.databases.roles import role_changes
from pgherd.plan.databases.sql_steps import SqlStep
from pgherd.plan.databases.tenant_protection import sparing_tenants
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import connect
from tests.pgherd.kube.conftest import serve_postgresqls
from tests.pgherd.plan.demo_context import MANIFEST, context
from tests.support.host.polling import until
from tests.support.kube.tenant_objects import database_request
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server

KEY = Key("default", "acid-demo")
NAMESPACES = ["wiki", "git"]
OBJECTS, DEFINITIONS = POSTGRES_DATABASES.name, "customresourcedefinitions.apiextensions.k8s.io"
Session = psycopg.Connection[Any]


class CountingGuard(LeaseGuard):
    """Loses the leadership after ``left`` checks. Each step and each write begins with one."""

    left = 10**9

    def check(self) -> None:
        self.left -= 1
        self.open_until(math.inf if self.left >= 0 else 0.0)
        super().check()


@dataclass
class SharedCluster:
    """Objects are named ``NAMESPACE/NAME``. ``admin`` is a superuser's session."""

    server: Server
    admin: Session
    localkube: Cluster
    rounds: TenantRounds
    guard: CountingGuard
    spec: dict[str, Any]
    storage: Storage = field(default_factory=lambda: Storage(size=2**40))

    def apply(self, name: str, cluster: Key = KEY, **spec: Any) -> None:
        manifest = database_request(name, str(cluster), **spec)
        if present := self.find(OBJECTS, name):
            self.localkube.api.update(OBJECTS, {**present, "spec": manifest["spec"]})
        else:
            self.localkube.api.create(OBJECTS, manifest)

    def delete(self, name: str, resource: str = OBJECTS) -> None:
        if self.find(resource, name):
            self.localkube.api.delete(resource, *name.split("/"))

    def find(self, resource: str, name: str) -> Any:
        namespace, _, name = name.partition("/")
        found = self.localkube.api.list(resource, namespace)
        return next((one for one in found if one["metadata"]["name"] == name), None)

    def consent(self, **fields: Any) -> None:
        self.spec["tenants"] |= fields

    def answer(self, name: str) -> str:
        """Return the reason and the message of the condition Ready."""
        ready = self.find(OBJECTS, name)["status"]["conditions"][0]
        return f"{ready['reason']}: {ready['message']}".removesuffix(": ")

    def states(self) -> dict[str, str]:
        listed = self.find(POSTGRESQLS.name, str(KEY)).get("status", {}).get("tenants", ())
        return {one["database"]: one["state"] for one in listed}

    def secret(self, name: str) -> dict[str, str]:
        data = (self.find("secrets", name) or {}).get("data", {})
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def write_secret(self, name: str, **values: str) -> None:
        data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
        namespace, _, short = name.partition("/")
        if self.find("secrets", name):
            self.localkube.api.patch("secrets", namespace, short, {"data": data})
        else:
            self.localkube.api.create("secrets", {"metadata": {"namespace": namespace, "name": short}, "data": data})

    def login(self, name: str, **other: Any) -> Session:
        """Connect with the Secret of an object."""
        keys = self.secret(f"{name.partition('/')[0]}/{self.find(OBJECTS, name)['status']['secret']}")
        own = {"user": keys["username"], "password": keys["password"], "dbname": keys["dbname"]}
        return session(self.server, **own | other)

    def run(self, name: str, statement: str, **other: Any) -> Any:
        with self.login(name, **other) as tenant:
            cursor = tenant.execute(statement.encode())
            return cursor.fetchall()[0][0] if cursor.description else None

    def column(self, query: str) -> list[Any]:
        return [row[0] for row in self.admin.execute(query.encode())]

    @property
    def context(self) -> Context:
        return context(self.spec, **{role: role for role in (*self.spec["users"], "pooler")})

    async def manifest_steps(self) -> list[SqlStep]:
        """Return the steps that the cluster's own pass plans for its roles and databases."""
        ctx = self.context
        roles = desired_roles(ctx)
        async with connect(self.server.address()) as conn:
            catalogs = await read_catalogs(conn, roles.names)
        items = (*role_changes(roles, catalogs), *database_changes(desired_databases(ctx, roles), roles, catalogs))
        return [step for item in items if isinstance(step := sparing_tenants(item, catalogs), SqlStep)]

    async def execute(self, steps: list[SqlStep]) -> None:
        async with connect(self.server.address()) as conn:
            await run_sql_steps(conn, steps)

    async def settle(self, **host: Any) -> None:
        """Run rounds until one takes no step and writes nothing."""
        for _ in range(40):
            await until(self._is_cached, "the caches are current")
            resource, before = self.rounds.reader.caches.get(POSTGRESQLS, *KEY), self.guard.left
            assert resource is not None
            offer = offer_of(self.context)
            self.rounds.hosts[KEY] = replace(Host(resource, offer, self.server.address(), storage=self.storage), **host)
            self.rounds.lineages.put(KEY, Lineage(cluster=KEY, uid=resource.metadata.uid, consent=offer.consent))
            await self.rounds.reconcile(KEY)
            await self.rounds.templates.reconcile(KEY)
            assert not self.rounds.queue.failures(KEY)
            if self.guard.left == before:
                return
        raise AssertionError("the rounds do not come to rest")

    def restart(self) -> None:
        """Forget all that a new operator would not know."""
        reader = replace(self.rounds.reader, named=NamedObjectsReader(self.rounds.reader.kube, "default"))
        self.rounds, self.guard.left = replace(self.rounds, reader=reader, hosts={}, visits={}), CountingGuard.left

    def _is_cached(self) -> bool:
        api, caches = self.localkube.api, self.rounds.reader.caches
        objects = [one["metadata"] for one in api.list(OBJECTS)]
        secrets = [one["metadata"] for one in api.list("secrets", labels={"cluster-name": ""})]
        owners = {owner["uid"] for one in secrets for owner in one.get("ownerReferences", ())}
        cached = {one.metadata.resource_version for kind in (POSTGRES_DATABASES, SECRETS) for one in caches.store(kind)}
        is_collected = owners <= {one["uid"] for one in objects}
        is_watched = caches.watches(POSTGRES_DATABASES, "")
        return is_watched and is_collected and cached == {one["resourceVersion"] for one in (*objects, *secrets)}


def session(server: Server, **login: Any) -> Session:
    superuser = {"host": server.host, "port": server.port, "user": "postgres", "password": SUPERUSER_PASSWORD.reveal()}
    return psycopg.connect(**superuser | login, autocommit=True)


def wipe(admin: Session) -> None:
    """Drop all databases and roles that initdb has not created."""
    databases = "SELECT format('DROP DATABASE %I (FORCE)', datname) FROM pg_database WHERE oid >= 16384"
    roles = "SELECT format('DROP ROLE %I', rolname) FROM pg_roles WHERE oid >= 16384"
    for (statement,) in (*admin.execute(databases), *admin.execute(roles)):
        admin.execute(statement)


@asynccontextmanager
async def shared_cluster(server: Server) -> AsyncIterator[SharedCluster]:
    with tempfile.TemporaryDirectory() as folder, session(server) as admin:
        wipe(admin)
        localkube = Cluster(Path(folder, "localkube"))
        localkube.runners = (garbage.run,)
        async with localkube:
            localkube.write_kubeconfig(Path(folder, "kubeconfig"))
            kube = await connect_kube(Path(folder, "kubeconfig"), budget=Budget(rate=2000, burst=2000))
            await serve_postgresqls(kube)
            await kube.create(POSTGRESQLS, MANIFEST)
            localkube.api.create(DEFINITIONS, postgres_database_crd())
            for namespace in NAMESPACES:
                localkube.api.create("namespaces", {"metadata": {"name": namespace}})

            caches = Caches(resources=(POSTGRESQLS, PODS, SECRETS, POSTGRES_DATABASES, POSTGRES_OPERATIONS))
            guard, recorder = CountingGuard(), Recorder(kube)
            async with aiohttp.ClientSession() as http:
                clients = Clients(kube.guarded(guard, caches), http)
                reader = TenantReader(caches, kube, NamedObjectsReader(kube, "default"))
                reporter = TenantReporter(clients.kube, caches, recorder)
                rounds = TenantRounds(clients, reader, reporter, lambda _: True, lambda _: None)
                following = caches.run(kube, rounds.on_change, timing=Timing(heartbeats=0.002, first_backoff=0.05))
                tasks = [asyncio.create_task(following), asyncio.create_task(recorder.run())]
                spec = {"users": {}, "databases": {}, "tenants": {"namespaces": NAMESPACES}}
                try:
                    await caches.synced()
                    yield SharedCluster(server, admin, localkube, rounds, guard, spec)
                finally:
                    for task in tasks:
                        task.cancel()
                    await asyncio.gather(*tasks, return_exceptions=True)
                    await kube.close()

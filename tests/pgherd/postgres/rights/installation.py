"""The planner's passes and the tenants' rounds against one real server, without pods.

The catalogs are read and changed as by the operator. The cluster's Kubernetes objects are those of the forecast, whose
clock the test advances.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Iterable
from contextlib import AsyncExitStack, asynccontextmanager, nullcontext
from dataclasses import dataclass, field, replace
from datetime import timedelta
from itertools import groupby
from typing import Any

from msgspec import structs

from pgherd.act.outcome import Failure
from pgherd.act.sql import run_sql_steps
from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.desired.context import Context
from pgherd.desired.databases.contents import desired_contents
from pgherd.desired.databases.removal import left
from pgherd.desired.databases.roles import desired_roles
from pgherd.desired.databases.secrets import encoded
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.forecast.effects import take_effects
from pgherd.forecast.world import PASS, STAND_IN, World
from pgherd.observe.passwords import PasswordChecks
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.declared import with_declared
from pgherd.plan.context import requested_context
from pgherd.plan.databases.differences import catalog_differences
from pgherd.plan.databases.sql_steps import SqlStep
from pgherd.plan.databases.tenant_protection import sparing_tenants
from pgherd.plan.plan import Blocked
from pgherd.plan.planner import CONCERNS, Pass
from pgherd.plan.secrets.secret_logins import without_foreign_logins
from pgherd.plan.steps import PatchObject, Step, Wait
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import Connection, connect
from pgherd.postgres.contents import read_contents
from pgjobs.keys import DECLARED
from tests.pgherd.controllers.tenants.shared_cluster import SharedCluster, session, shared_cluster
from tests.pgherd.desired.contexts import manifest
from tests.pgherd.plan.worlds import LEADER, NOW, make_cluster
from tests.pgherd.postgres.rights.judge import Login
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server

_NAMES = (
    "pooler secret", "role secrets", "roles", "databases", "schemas", "grants", "removal", "rotation", "expired logins",
)  # fmt: skip
_CONCERNS = [concern for concern in CONCERNS if concern.name in _NAMES]
PASSES = 15
INTERVAL = timedelta(days=91)


@dataclass
class Installation:
    """One cluster. ``steps`` and ``logins`` collect all that it has done and published."""

    server: Server
    shared: SharedCluster
    world: World
    planned: Cluster
    opened: AsyncExitStack
    connections: dict[str, Connection] = field(default_factory=dict)
    passwords: PasswordChecks = field(default_factory=PasswordChecks)
    steps: list[str] = field(default_factory=list)
    blocked: list[str] = field(default_factory=list)
    logins: set[tuple[str, Login]] = field(default_factory=set)

    async def apply(self, **spec: Any) -> None:
        """Replace the manifest, and wait until it is in effect."""
        self.edit(**spec)
        await self.settle()

    def edit(self, **spec: Any) -> None:
        self.shared.spec = _base(self.server) | spec
        self.world.manifest = parse_postgresql(manifest(**self.shared.spec))
        self.world.observed = replace(self.world.observed, manifest=self.world.manifest)

    async def rotate(self) -> None:
        """Let the time pass until each scheduled rotation is due."""
        self.world.now += INTERVAL
        await self.settle()

    async def settle(self) -> None:
        for _ in range(PASSES):
            before = len(self.steps)
            assert await self.one_pass() == []
            if len(self.steps) == before:
                return
        raise AssertionError(f"the passes do not come to rest: {self.steps[-6:]}")

    async def one_pass(self) -> list[str]:
        """Observe, plan and act. Return the errors."""
        world, context = self.world, self._context()
        catalogs = await self._observe(context)
        world.observed = replace(world.observed, catalogs=catalogs)
        self.planned = Cluster(world.observed, world.config, without_foreign_logins(world.observed, context), world.now)

        this = Pass.of(self.planned)
        items = [sparing_tenants(item, catalogs) for concern in _CONCERNS for item in concern.plan(this)]
        steps = [item for item in items if isinstance(item, Step) and not isinstance(item, Wait)]
        self.blocked = [str(item) for item in items if isinstance(item, Blocked)]
        self.steps += [step.describe() for step in steps]

        self._record(self.planned)
        errors = await self._run_sql(steps)
        take_effects(world, [step for step in steps if not isinstance(step, SqlStep)])
        world.now += PASS
        self.logins |= self.secrets().items()
        return errors

    async def _observe(self, ctx: Context) -> Catalogs:
        roles, desired = desired_roles(ctx), desired_contents(ctx)
        names = roles.names | desired.grantees | {option.role for option in ctx.declared.options}
        catalogs = await read_catalogs(await self._connection("postgres"), names, left(ctx).roles)
        contents = {
            name: await read_contents(await self._connection(name), desired, name)
            for name, database in catalogs.databases.items()
            if database.is_entered and desired.asks_for(name)
        }
        return replace(await self.passwords.checked(self.world.observed.key, catalogs, roles), contents=contents)

    async def _connection(self, database: str) -> Connection:
        """Return the operator's session. A login for each pass would take most of a history's time."""
        if database not in self.connections:
            self.connections[database] = await self.opened.enter_async_context(connect(self.server.address(database)))
        return self.connections[database]

    def _context(self) -> Context:
        return requested_context(self.world.observed, self.world.manifest, self.world.config, lambda: STAND_IN)

    def _record(self, cluster: Cluster) -> None:
        """Write the StatefulSet's record of what the manifests have declared."""
        live = cluster.observed.statefulset
        assert live is not None
        written = with_declared(cluster.observed, cluster.context, {"metadata": {}})["metadata"].get("annotations", {})
        if (record := written.get(DECLARED, "")) != live.metadata.annotations.get(DECLARED, ""):
            metadata = structs.replace(live.metadata, annotations={**live.metadata.annotations, DECLARED: record})
            self.world.put("StatefulSet", structs.replace(live, metadata=metadata))
            self.steps.append("record the manifest")

    async def _run_sql(self, steps: Iterable[Step]) -> list[str]:
        errors = []
        for database, group in groupby((step for step in steps if isinstance(step, SqlStep)), lambda step: step.inside):
            undone = await run_sql_steps(await self._connection(database), group)
            errors += [str(one.error) for one in undone if isinstance(one, Failure)]
        return errors

    def secrets(self) -> dict[str, Login]:
        """Return the login in the Secret of each role, except for those of the pods."""
        found = {}
        for secret in self.planned.role_secrets:
            live = self.world.observed.child("Secret", secret.name)
            if isinstance(live, SecretObject) and secret.role not in ("postgres", "standby"):
                found[secret.role] = Login(live.data["username"].reveal(), live.data["password"].reveal())
        return found

    def write_secret(self, role: str, **data: str) -> None:
        name = next(secret.name for secret in self.planned.role_secrets if secret.role == role)
        patch = {"data": {key: encoded(value) for key, value in data.items()}}
        take_effects(self.world, [PatchObject(reason="", kind="Secret", namespace="", name=name, patch=patch, what="")])

    def rotate_as_released(self, role: str) -> None:
        """Do what 0.3.0 and the Zalando operator do: the new login copies flags and settings, and acts as itself."""
        self.world.now += timedelta(days=1)
        name, password = f"{role}{self.world.now:%y%m%d}", self.secrets()[role].password
        row = self.shared.admin.execute("SELECT rolinherit, rolconfig FROM pg_roles WHERE rolname = %s", (role,))
        inherits, settings = row.fetchall()[0]
        self.run(f"CREATE ROLE {name} LOGIN {'' if inherits else 'NO'}INHERIT PASSWORD '{password}' IN ROLE {role}")
        for setting in settings or ():
            self.run(f"ALTER ROLE {name} SET {setting}")
        self.write_secret(role, username=name)

    def differences(self) -> list[str]:
        """Return what the condition InSync says about roles and databases."""
        assert isinstance(self.world.observed.catalogs, Catalogs)
        return list(catalog_differences(self.planned.context, self.world.observed.catalogs))

    async def serve(self, tenant: str) -> str:
        """Apply the ``PostgresDatabase``, and return its answer."""
        self.shared.apply(tenant)
        await self.shared.settle()
        return self.shared.answer(tenant)

    async def serve_with_fixes(self, tenant: str) -> Login:
        """Apply the object, and run the SQL that its status prints until it has nothing to say."""
        for _ in range(3):
            if (answer := await self.serve(tenant)) == "Available":
                keys = self.shared.secret(f"{tenant}-postgres")
                return Login(keys["username"], keys["password"])
            fix = re.search(r"must run in database (\w+): (.*)", answer)
            assert fix, answer
            self.run(fix[2], fix[1])
        raise AssertionError(f"the fixes have no effect: {answer}")

    def run(self, statement: str, database: str = "postgres", login: Login | None = None) -> Any:
        """Run SQL as the superuser or with a login, and return the first value."""
        is_admin = database == "postgres" and login is None
        who = login._asdict() if login else {}
        with nullcontext(self.shared.admin) if is_admin else session(self.server, dbname=database, **who) as conn:
            cursor = conn.execute(statement.encode())
            return cursor.fetchall()[0][0] if cursor.description else None


def _base(server: Server) -> dict[str, Any]:
    postgresql = {"version": str(server.major), "parameters": {"password_encryption": "md5"}}
    return {"numberOfInstances": 1, "postgresql": postgresql, "users": {}, "databases": {}}


@asynccontextmanager
async def installation(server: Server) -> AsyncIterator[Installation]:
    """Empty the server, and yield a cluster without users."""
    async with shared_cluster(server) as shared, AsyncExitStack() as opened:
        empty = make_cluster([LEADER], spec=_base(server))
        made = Installation(server, shared, World(empty.observed, empty.postgresql, empty.config, NOW), empty, opened)
        made.write_secret("postgres", password=SUPERUSER_PASSWORD.reveal())
        password = empty.context.credentials["standby"].password.reveal()
        made.run(f"CREATE ROLE admin CREATEDB; CREATE ROLE standby LOGIN REPLICATION PASSWORD '{password}'")
        yield made

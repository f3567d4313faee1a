"""Completes the new databases that have ``spec.databaseOptions``.

Such a database is created closed: it belongs to the superuser, admits no other role, and has a setting that says so.
Once its schemas and extensions exist, one transaction runs its SQL and opens it.

Invariant: the SQL takes effect at most once in the history of the data. The setting is part of the data, so restores,
clones and failovers need no other record, and a database that the operator did not create never has it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from pgherd.api.manifest.database_options import InitSql
from pgherd.desired.databases.databases import desired_databases
from pgherd.desired.databases.schemas import desired_schemas
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.plan.cluster import Cluster
from pgherd.plan.databases.roles import available_roles
from pgherd.plan.databases.schemas import schema_changes
from pgherd.plan.databases.sql_steps import database_subject
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step


@dataclass(frozen=True, kw_only=True)
class InstallHelpers(Step):
    """Run the image's ``post_init.sh``. A database with its own locale cannot inherit its objects from a template."""

    namespace: str
    pod: str
    superuser: str
    human_role: str

    @property
    def subject(self) -> str:
        return f"Pod/{self.pod}"

    def describe(self) -> str:
        return "install the image's helper schemas in the new databases"


@dataclass(frozen=True, kw_only=True)
class InitializeDatabase(Step):
    """Run the scripts as the owner, and open the database. ``namespace`` has their ConfigMaps and Secrets."""

    namespace: str
    database: str
    owner: str
    scripts: tuple[InitSql, ...]

    @property
    def read_again(self) -> bool:
        return True

    @property
    def subject(self) -> str:
        return database_subject(self.database)

    def describe(self) -> str:
        return f"run initSql as {self.owner}, and open {self.subject}" if self.scripts else f"open {self.subject}"


def plan_initialization(cluster: Cluster) -> Iterator[Step | Blocked]:
    items, leader = list(_initializations(cluster)), cluster.observed.leader
    if leader is not None and any(isinstance(item, Step) for item, has_locale in items if has_locale):
        yield InstallHelpers(
            reason="a database has its own locale",
            namespace=cluster.context.namespace,
            pod=leader.name,
            superuser=cluster.config.users.super_username,
            human_role=cluster.config.teams_api.pam_role_name,
        )
    yield from (item for item, _ in items)


def _initializations(cluster: Cluster) -> Iterator[tuple[InitializeDatabase | Blocked, bool]]:
    """Yield the next item for each closed database, and whether that has its own locale."""
    catalogs, ctx = cluster.observed.catalogs, cluster.context
    if not isinstance(catalogs, Catalogs) or not any(map(catalogs.awaits_initialization, catalogs.creations)):
        return
    schemas, roles = desired_schemas(ctx), available_roles(cluster.roles, catalogs)
    for database in desired_databases(ctx, cluster.roles).databases:
        name = database.name
        if not catalogs.awaits_initialization(name):
            continue
        item: InitializeDatabase | Blocked
        if name in schemas and any(schema_changes({name: schemas[name]}, catalogs, roles)):
            item = Blocked(f"open database/{name}", "its schemas or extensions are incomplete", read_again=True)
        else:
            item = InitializeDatabase(
                reason="it is new",
                namespace=ctx.namespace,
                database=name,
                owner=database.owner,
                scripts=database.init_sql,
            )
        yield item, bool(database.locale)

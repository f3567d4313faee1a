"""Gives the members of prepared roles a search path in the prepared database.

Invariants:

* A search path that the user has given to the role wins. Other databases are not affected.
* A member searches the shared schemas last, so that it still finds the same tables under the same names.
* A role that acts as a prepared role searches that role's schemas first, so that both create tables in one place. If it
  has already created tables elsewhere, its order stays. A migration tool would otherwise start again with empty tables.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property

from pgherd.desired.context import Context
from pgherd.desired.databases.roles import ACTS_AS, DesiredRole, DesiredRoles
from pgherd.desired.databases.schemas import PUBLIC_SCHEMA
from pgherd.desired.databases.search_paths import OWN_PATH, SharedSchemas, shared_schemas
from pgherd.desired.databases.secrets import RoleOrigin
from pgherd.facts.databases.catalogs import SEARCH_PATH, Catalogs, path_text, setting_values
from pgherd.facts.databases.contents import Contents
from pgherd.plan.databases.prepared_paths import extends_path, path_settings
from pgherd.plan.databases.roles import available_roles
from pgherd.plan.databases.sql_steps import SetSearchPath

Path = tuple[str, ...]

_OWN_SCHEMA = "$user"
_DEFAULT = f'"{_OWN_SCHEMA}", {PUBLIC_SCHEMA}'


def search_path_changes(ctx: Context, roles: DesiredRoles, catalogs: Catalogs) -> Iterator[SetSearchPath]:
    """Yield a step for each derived search path that is missing, outdated or no longer needed."""
    paths, available = _Paths(ctx, roles, catalogs), available_roles(roles, catalogs)
    databases: dict[str, set[str]] = {}
    for name, database in paths.shared:
        databases.setdefault(name, set()).add(database)
    for one in catalogs.overrides:
        if one.name == OWN_PATH and one.database and one.database not in catalogs.tenant_databases:
            databases.setdefault(one.role, set()).add(one.database)

    for role in roles.roles.values():
        places = databases.get(role.name, set()) | databases.get(role.like, set())
        for database in sorted(places) if role.name in available else ():
            desired = paths.desired(roles.roles[role.like or role.name], database)
            if not paths.is_users(role, database) and desired != paths.stored(role.name, database):
                reason = f"it is a member of a role of {database}" if desired else "its memberships no longer need it"
                yield SetSearchPath(reason=reason, role=role.name, database=database, path=path_text(desired))


def path_differences(ctx: Context, roles: DesiredRoles, catalogs: Catalogs) -> Iterator[str]:
    """Name the roles that keep creating their tables in another schema than the role that they act as."""
    paths = _Paths(ctx, roles, catalogs)
    for (name, database), shared in paths.shared.items():
        role, present = roles.roles[name], paths.stored(name, database)
        if not shared.model or not present or paths.is_users(role, database) or not paths.acts_as(role, shared.model):
            continue
        model = paths.of_prepared(roles.roles[shared.model])
        if _first(present) != _first(model):
            problem = f"role {name} creates tables in schema {_first(present)}, and {shared.model} in {_first(model)}"
            fix = f"set spec.userOptions.{name}.settings.search_path to '{path_text(_joined(model, present))}'"
            yield f"{problem}. To fix: move its tables with ALTER TABLE … SET SCHEMA, and {fix}"


@dataclass(frozen=True)
class _Paths:
    """The present and the desired search paths of one cluster. An empty path stands for no setting."""

    ctx: Context
    roles: DesiredRoles
    catalogs: Catalogs

    @cached_property
    def shared(self) -> dict[tuple[str, str], SharedSchemas]:
        shared = shared_schemas(self.ctx, self.roles).items()
        return {place: one for place, one in shared if place[1] not in self.catalogs.tenant_databases}

    def stored(self, role: str, database: str, setting: str = SEARCH_PATH) -> Path:
        return _path(self.catalogs.settings_in(role).get(database, {}).get(setting))

    def is_users(self, role: DesiredRole, database: str) -> bool:
        """True if the role has a path in this database that pgherd has not given it."""
        return self.stored(role.name, database) not in ((), self.stored(role.name, database, OWN_PATH))

    def acts_as(self, role: DesiredRole, model: str) -> bool:
        existing = self.catalogs.roles.get(role.name)
        return existing is not None and existing.setting(ACTS_AS) == model

    def of_prepared(self, role: DesiredRole) -> Path:
        """Return the path that a prepared role has in all databases after this pass."""
        existing = self.catalogs.roles.get(role.name)
        desired = path_settings(role, existing.settings if existing else {})
        return _path(desired.get(SEARCH_PATH)) or self._general(role)

    def desired(self, role: DesiredRole, database: str) -> Path:
        shared, usual = self.shared.get((role.name, database)), self._usual(role, database)
        if shared is None or not usual or self.is_users(role, database):
            return ()
        present = self.stored(role.name, database) or usual
        kept = [schema for schema in present if schema in usual or schema in shared.schemas]
        if not shared.model:
            path = _joined(usual, kept, shared.schemas)
        elif self._has_own_place(role, database, shared.model, _first(present)):
            path = _joined(kept, usual, shared.schemas)
        else:
            path = _joined(self.of_prepared(self.roles.roles[shared.model]), kept, usual, shared.schemas)
        return () if path == usual else path

    def _general(self, role: DesiredRole) -> Path:
        existing = self.catalogs.roles.get(role.name)
        return _path(existing.setting(SEARCH_PATH)) if existing else ()

    def _usual(self, role: DesiredRole, database: str) -> Path:
        """Return the path without shared schemas; empty if the user has chosen one for this role."""
        if role.origin is RoleOrigin.PREPARED and extends_path(role):
            return self.of_prepared(role)
        if SEARCH_PATH in map(str.lower, role.settings) or self._general(role):
            return ()
        parameter = (self.ctx.postgresql.spec.postgresql.parameters or {}).get(SEARCH_PATH)
        return self.stored("", database) or self.stored("", "") or _path(parameter or _DEFAULT)

    def _has_own_place(self, role: DesiredRole, database: str, model: str, schema: str) -> bool:
        """True if the role may have created tables in ``schema`` as its model, and the model does not use it first."""
        is_shared_place = schema == _first(self.of_prepared(self.roles.roles[model]))
        if is_shared_place or database not in self.catalogs.databases or not self.acts_as(role, model):
            return False
        contents = self.catalogs.contents.get(database)
        if schema != PUBLIC_SCHEMA or not isinstance(contents, Contents) or contents.schemas is None:
            return True
        return model in contents.schemas.owners_in_public


def _path(text: str | None) -> Path:
    return setting_values(SEARCH_PATH, text) if text else ()


def _joined(*paths: Iterable[str]) -> Path:
    return tuple(dict.fromkeys(schema for path in paths for schema in path))


def _first(path: Sequence[str]) -> str:
    """Return the schema that gets new tables."""
    return next((schema for schema in path if schema != _OWN_SCHEMA), "")

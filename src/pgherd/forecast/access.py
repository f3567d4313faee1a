"""Simulates the effect of grants, revocations and removals on the catalogs."""

from __future__ import annotations

from dataclasses import replace

from pgherd.facts.catalogs import Catalogs
from pgherd.facts.contents import Contents
from pgherd.facts.declared import Grant, GrantFacts
from pgherd.plan.databases.access_steps import (
    CloseDatabase,
    DropDatabase,
    DropPrivileges,
    GrantPrivileges,
    OpenDatabase,
    PrivilegeStep,
    RevokePrivileges,
)
from pgherd.plan.databases.sql_steps import SqlStep


def run(catalogs: Catalogs, step: SqlStep) -> Catalogs:
    """Return the catalogs after the step. Raises NotImplementedError for an unknown kind of step."""
    match step:
        case PrivilegeStep():
            return _with_privileges(catalogs, step)
        case DropPrivileges():
            role = catalogs.roles[step.role]
            changed = replace(role, needed_in=role.needed_in - {step.database})
            return replace(catalogs, roles={**catalogs.roles, step.role: changed})
        case CloseDatabase() | OpenDatabase():
            database = replace(catalogs.databases[step.database], allows_connections=isinstance(step, OpenDatabase))
            return replace(catalogs, databases={**catalogs.databases, step.database: database})
        case DropDatabase():
            return _without_database(catalogs, step.database)
    raise NotImplementedError(type(step).__name__)


def _without_database(catalogs: Catalogs, name: str) -> Catalogs:
    """Remove the database and all ownership in it. Owning a database counts as owning an object in ``postgres``."""
    owner = catalogs.databases[name].owner
    roles = {
        role.name: replace(
            role,
            owns_in=role.owns_in - ({name, "postgres"} if role.name == owner else {name}),
            needed_in=role.needed_in - {name},
        )
        for role in catalogs.roles.values()
    }
    databases = {other: database for other, database in catalogs.databases.items() if other != name}
    return replace(catalogs, roles=roles, databases=databases)


def _with_privileges(catalogs: Catalogs, step: PrivilegeStep) -> Catalogs:
    previous = catalogs.contents.get(step.database)
    contents = previous if isinstance(previous, Contents) else Contents()
    grants = dict(contents.grants)
    for privilege in step.privileges:
        grant = Grant(step.database, step.role, step.schema, step.name, privilege, step.kind)
        facts = grants.get(grant, GrantFacts(objects=1, held=0))
        match step:
            case GrantPrivileges():
                grants[grant] = replace(facts, held=facts.objects, shared=facts.shared | {*step.creators})
            case RevokePrivileges():
                grants[grant] = replace(facts, held=0, shared=frozenset())
            case _:
                raise NotImplementedError(type(step).__name__)
    return replace(catalogs, contents={**catalogs.contents, step.database: replace(contents, grants=grants)})

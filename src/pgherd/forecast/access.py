"""Simulates the effect of grants, revocations and removals on the catalogs."""

from __future__ import annotations

from dataclasses import replace

from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.contents import Contents
from pgherd.facts.databases.declared import Grant, GrantFacts
from pgherd.forecast.draft import Draft
from pgherd.plan.databases.access_steps import (
    AdmitGuests,
    CloseDatabase,
    DropDatabase,
    DropPrivileges,
    GrantPrivileges,
    OpenDatabase,
    PrivilegeStep,
    RevokePrivileges,
)
from pgherd.plan.databases.sql_steps import SqlStep


def run(draft: Draft, catalogs: Catalogs, step: SqlStep) -> Catalogs:
    """Return the catalogs after the step. Raises NotImplementedError for an unknown kind of step."""
    match step:
        case PrivilegeStep():
            return _with_privileges(draft, catalogs, step)
        case DropPrivileges():
            role = catalogs.roles[step.role]
            changed = replace(role, needed_in=role.needed_in - {step.database})
            return replace(catalogs, roles=draft.with_item(catalogs.roles, step.role, changed))
        case AdmitGuests():
            database = catalogs.databases[step.database]
            may_connect = (database.may_connect | step.granted) - step.revoked
            database = replace(database, guests=step.recorded, may_connect=may_connect)
            return replace(catalogs, databases=draft.with_item(catalogs.databases, step.database, database))
        case CloseDatabase() | OpenDatabase():
            database = replace(catalogs.databases[step.database], allows_connections=isinstance(step, OpenDatabase))
            return replace(catalogs, databases=draft.with_item(catalogs.databases, step.database, database))
        case DropDatabase():
            return _without_database(draft, catalogs, step.database)
    raise NotImplementedError(type(step).__name__)


def _without_database(draft: Draft, catalogs: Catalogs, name: str) -> Catalogs:
    """Remove the database and all ownership in it. Owning a database counts as owning an object in ``postgres``."""
    owner, roles = catalogs.databases[name].owner, catalogs.roles
    for user in (owner, *draft.once("users of databases", lambda: _users(catalogs)).get(name, ())):
        if (role := roles.get(user)) is not None:
            owns_in = role.owns_in - ({name, "postgres"} if user == owner else {name})
            roles = draft.with_item(roles, user, replace(role, owns_in=owns_in, needed_in=role.needed_in - {name}))
    return replace(catalogs, roles=roles, databases=draft.without(catalogs.databases, name))


def _users(catalogs: Catalogs) -> dict[str, list[str]]:
    """Return the roles that own objects or have privileges, by database."""
    users: dict[str, list[str]] = {}
    for role in catalogs.roles.values():
        for database in role.owns_in | role.needed_in:
            users.setdefault(database, []).append(role.name)
    return users


def _with_privileges(draft: Draft, catalogs: Catalogs, step: PrivilegeStep) -> Catalogs:
    previous = catalogs.contents.get(step.database)
    contents = previous if isinstance(previous, Contents) else Contents()
    grants = contents.grants
    for privilege in step.privileges:
        grant = Grant(step.database, step.role, step.schema, step.name, privilege, step.kind)
        facts = grants.get(grant, GrantFacts(objects=1, held=0))
        match step:
            case GrantPrivileges():
                facts = replace(facts, held=facts.objects, shared=facts.shared | {*step.creators})
            case RevokePrivileges():
                facts = replace(facts, held=0, shared=frozenset())
            case _:
                raise NotImplementedError(type(step).__name__)
        grants = draft.with_item(grants, grant, facts)
    inside = replace(contents, grants=grants)
    return replace(catalogs, contents=draft.with_item(catalogs.contents, step.database, inside))

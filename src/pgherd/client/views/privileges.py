"""The roles of a cluster and their access to each database, as the server's catalogs have them.

PostgreSQL's own functions decide, so memberships, ``PUBLIC``, predefined roles and manual grants all count.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass

import msgspec

from pgdiagnosis.units import quantity
from pgherd.client.queries import json_values
from pgherd.client.session import Session
from pgherd.client.views.members import Members
from pgherd.errors import PgherdError

MOST_DATABASES, AT_ONCE = 20, 4
"""Each database takes one program in the pod."""
ROLES = """
SELECT coalesce(json_agg(one ORDER BY NOT one.logs_in, one.name), '[]') FROM (
    SELECT rolname AS name, rolcanlogin AS logs_in,
        array_remove(ARRAY[CASE WHEN rolsuper THEN 'superuser' END, CASE WHEN rolcreatedb THEN 'createdb' END,
            CASE WHEN rolcreaterole THEN 'createrole' END, CASE WHEN rolreplication THEN 'replication' END,
            CASE WHEN rolbypassrls THEN 'bypassrls' END, CASE WHEN NOT rolinherit THEN 'noinherit' END,
            CASE WHEN rolvaliduntil < now() THEN 'password expired' END], NULL) AS attributes,
        ARRAY(SELECT DISTINCT pg_get_userbyid(roleid) FROM pg_auth_members WHERE member = r.oid ORDER BY 1) AS member_of
    FROM pg_roles r WHERE rolname !~ '^pg_') one
"""
DATABASES = """
SELECT coalesce(json_agg(datname ORDER BY datname), '[]') FROM pg_database
WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2
"""
ACCESS = """
WITH schemas AS (
    SELECT oid, nspowner FROM pg_namespace
    WHERE nspname !~ '^(pg_|pgherd_|(information_schema|metric_helpers|user_management)$)'
), tables AS MATERIALIZED (
    SELECT c.oid, relowner, relnamespace FROM pg_class c JOIN schemas s ON s.oid = relnamespace
    WHERE relkind IN ('r', 'p', 'v', 'm', 'f')
        AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
), owners AS MATERIALIZED (
    SELECT datdba AS owner FROM pg_database WHERE datname = current_database()
    UNION SELECT nspowner FROM schemas UNION SELECT relowner FROM tables
), later AS MATERIALIZED (
    SELECT grantee, privilege_type = 'SELECT' AS is_read FROM pg_default_acl, aclexplode(defaclacl)
    WHERE defaclobjtype = 'r' AND privilege_type IN ('SELECT', 'INSERT', 'UPDATE', 'DELETE') AND grantee <> defaclrole
    UNION SELECT oid, rolname = 'pg_read_all_data' FROM pg_roles WHERE rolname ~ '^pg_(read|write)_all_data$'
), logins AS (
    SELECT rolname, CASE
        WHEN EXISTS (SELECT FROM owners WHERE pg_has_role(r.oid, owner, 'USAGE')) THEN 'owns'
        WHEN EXISTS (SELECT FROM later WHERE NOT is_read AND (grantee = 0 OR pg_has_role(r.oid, grantee, 'USAGE')))
            OR EXISTS (SELECT FROM tables t WHERE has_schema_privilege(r.oid, relnamespace, 'USAGE')
                AND (has_table_privilege(r.oid, t.oid, 'DELETE, TRUNCATE')
                    OR has_any_column_privilege(r.oid, t.oid, 'INSERT, UPDATE'))) THEN 'writes'
        WHEN EXISTS (SELECT FROM later WHERE grantee = 0 OR pg_has_role(r.oid, grantee, 'USAGE'))
            OR EXISTS (SELECT FROM tables t WHERE has_schema_privilege(r.oid, relnamespace, 'USAGE')
                AND has_any_column_privilege(r.oid, t.oid, 'SELECT')) THEN 'reads'
        END AS level
    FROM pg_roles r WHERE rolcanlogin AND NOT rolsuper AND has_database_privilege(r.oid, current_database(), 'CONNECT')
)
SELECT json_build_object(
    'name', datname, 'owner', pg_get_userbyid(datdba),
    'changes_tables', ARRAY(SELECT rolname FROM logins WHERE level = 'owns' ORDER BY 1),
    'writes', ARRAY(SELECT rolname FROM logins WHERE level = 'writes' ORDER BY 1),
    'reads', ARRAY(SELECT rolname FROM logins WHERE level = 'reads' ORDER BY 1))
FROM pg_database WHERE datname = current_database()
"""
"""``later`` has the privileges on tables that do not exist yet. Objects of pgherd and of extensions do not count."""


class Role(msgspec.Struct, frozen=True):
    name: str
    logs_in: bool = True
    attributes: tuple[str, ...] = ()
    member_of: tuple[str, ...] = ()


class DatabaseAccess(msgspec.Struct, frozen=True):
    """Each login is listed once, with the most that it may do to some table. Superusers are not listed."""

    name: str
    owner: str
    changes_tables: tuple[str, ...]
    writes: tuple[str, ...]
    reads: tuple[str, ...]


@dataclass(frozen=True)
class Privileges:
    """``databases`` has all names. ``access`` has those that were read."""

    roles: Sequence[Role] = ()
    databases: Sequence[str] = ()
    access: Sequence[DatabaseAccess] = ()


async def read_privileges(session: Session, members: Members, first: str = "") -> Privileges:
    """Ask the leader, beginning with the database ``first``. What cannot be read is added to ``session.unread``."""
    if members.leader is None:
        session.unread.add("roles and privileges", "no primary runs")
        return Privileges()
    pod, slots = members.leader.name, asyncio.Semaphore(AT_ONCE)

    async def read(database: str) -> DatabaseAccess | None:
        try:
            async with slots:
                (value,) = await json_values(session, pod, members.superuser, [ACCESS], database)
        except PgherdError as error:
            session.unread.add(f"privileges in database {database}", error)
            return None
        return msgspec.json.decode(value, type=DatabaseAccess)

    try:
        roles, listed = await json_values(session, pod, members.superuser, [ROLES, DATABASES], "postgres")
    except PgherdError as error:
        session.unread.add("roles and privileges", error)
        return Privileges()
    names = msgspec.json.decode(listed, type=list[str])
    chosen = sorted(names, key=lambda name: name != first)[:MOST_DATABASES]
    if len(names) > len(chosen):
        session.unread.add(
            f"privileges in {quantity(len(names) - len(chosen), 'more database')}", "choose one to see them"
        )
    access = await asyncio.gather(*map(read, sorted(chosen)))
    return Privileges(msgspec.json.decode(roles, type=list[Role]), names, [one for one in access if one is not None])

"""Reads who owns the roles and databases (:mod:`pgherd.facts.ownership`). No tenant can lock these catalogs."""

from __future__ import annotations

from collections.abc import Iterable

from psycopg.rows import TupleRow

from pgherd.facts.ownership import OwnedDatabase, OwnedRole, Ownership, record_in
from pgherd.facts.verifiers import Verifier
from pgherd.lanes import computed
from pgherd.postgres.connection import Connection, fetch_together

# A superuser is never a tenant, whatever its comment says.
_ROLES = """
SELECT r.rolname, coalesce(c.description, ''), CASE WHEN c.description IS NOT NULL THEN r.rolpassword END,
       array_remove(ARRAY[CASE WHEN r.rolsuper THEN 'SUPERUSER' END, CASE WHEN r.rolcreaterole THEN 'CREATEROLE' END,
                          CASE WHEN r.rolcreatedb THEN 'CREATEDB' END, CASE WHEN r.rolbypassrls THEN 'BYPASSRLS' END,
                          CASE WHEN r.rolreplication THEN 'REPLICATION' END], NULL)
       || ARRAY(SELECT 'a membership in ' || pg_get_userbyid(roleid) FROM pg_auth_members WHERE member = r.oid
                 ORDER BY 1),
       r.rolcanlogin AND r.rolvaliduntil < now() IS NOT TRUE, r.rolconnlimit
  FROM pg_authid r
  LEFT JOIN pg_shdescription c ON c.objoid = r.oid AND c.classoid = 'pg_authid'::regclass AND NOT r.rolsuper
 WHERE %s OR r.rolname = ANY (%s::name[])
"""
_DATABASES = """
SELECT d.datname, pg_get_userbyid(d.datdba), d.oid, d.datallowconn, d.datconnlimit,
       has_database_privilege('public', d.oid, 'CONNECT, CREATE, TEMPORARY') IS TRUE,
       ARRAY(SELECT pg_get_userbyid(grantee)::text FROM aclexplode(d.datacl)
              WHERE privilege_type = 'CONNECT' AND grantee <> 0)
  FROM pg_database d
 WHERE %s OR d.datname = ANY (%s::name[])
"""


async def read_ownership(conn: Connection, *names: str) -> Ownership:
    """Read the roles and databases with these names, or all without a name. Needs a superuser."""
    selection = (not names, list(names))
    roles, databases = await fetch_together(conn, ((_ROLES, selection), (_DATABASES, selection)))
    return await computed(_ownership, conn.info.server_version // 10000, roles, databases)


def _ownership(major: int, roles: Iterable[TupleRow], databases: Iterable[TupleRow]) -> Ownership:
    return Ownership(
        major,
        {
            name: OwnedRole(record_in(name, comment), Verifier(verifier) if verifier else None, tuple(powers), *login)
            for name, comment, verifier, powers, *login in roles
        },
        {
            name: OwnedDatabase(owner, oid, is_open, limit, is_public, frozenset(guests))
            for name, owner, oid, is_open, limit, is_public, guests in databases
        },
    )

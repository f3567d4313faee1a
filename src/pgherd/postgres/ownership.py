"""Reads who owns the roles and databases. No tenant can lock these catalogs."""

from __future__ import annotations

from collections.abc import Iterable

from psycopg.rows import TupleRow

from pgherd.facts.databases.branches import stock_in
from pgherd.facts.databases.ownership import OtherOwner, OwnedDatabase, OwnedRole, Ownership, RoleGrant, record_in
from pgherd.facts.databases.verifiers import Verifier
from pgherd.lanes import computed
from pgherd.postgres.connection import Connection, Query, fetch_together

# A superuser is never a tenant, whatever its comment says.
_ROLES = """
SELECT r.rolname, coalesce(c.description, ''), CASE WHEN c.description IS NOT NULL THEN r.rolpassword END,
       array_remove(ARRAY[CASE WHEN r.rolsuper THEN 'SUPERUSER' END, CASE WHEN r.rolcreaterole THEN 'CREATEROLE' END,
                          CASE WHEN r.rolcreatedb THEN 'CREATEDB' END, CASE WHEN r.rolbypassrls THEN 'BYPASSRLS' END,
                          CASE WHEN r.rolreplication THEN 'REPLICATION' END], NULL),
       r.rolcanlogin AND r.rolvaliduntil < now() IS NOT TRUE, r.rolconnlimit,
       (SELECT substr(one, strpos(one, '=') + 1) FROM pg_db_role_setting s CROSS JOIN unnest(s.setconfig) one
         WHERE s.setrole = r.oid AND s.setdatabase = 0 AND starts_with(one, 'search_path='))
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
# Since PostgreSQL 16, a superuser's REVOKE affects only the grants of the first superuser, whose OID is 10.
_MEMBERSHIPS = """
SELECT g.rolname, m.rolname,
       CASE WHEN a.grantor <> 10 AND current_setting('server_version_num')::int >= 160000
            THEN pg_get_userbyid(a.grantor) ELSE '' END
  FROM pg_auth_members a JOIN pg_roles g ON g.oid = a.roleid JOIN pg_roles m ON m.oid = a.member
 WHERE NOT m.rolsuper AND (%s OR ARRAY[g.rolname, m.rolname] && %s::name[])
 ORDER BY 1, 2, 3
"""
_OTHER_OWNERS = """
SELECT d.datname, r.rolname, ARRAY(SELECT datname::text FROM pg_database WHERE datdba = r.oid ORDER BY 1)
  FROM pg_database d
 CROSS JOIN LATERAL (SELECT DISTINCT refobjid FROM pg_shdepend
                      WHERE dbid = d.oid AND deptype = 'o' AND classid <> 'pg_default_acl'::regclass) s
  JOIN pg_roles r ON r.oid = s.refobjid AND r.oid <> d.datdba AND NOT r.rolsuper
 WHERE d.datname = ANY (%s::name[])
 ORDER BY 1, 2
"""


async def read_ownership(conn: Connection, *names: str, assigned: Iterable[str] = ()) -> Ownership:
    """Read the roles and databases with these names, or all without a name. Needs a superuser.

    For the ``assigned`` databases, the owners of their objects are read too.
    """
    selection = (not names, list(names))
    queries: tuple[Query, ...] = (
        (_ROLES, selection),
        (_MEMBERSHIPS, selection),
        (_DATABASES, selection),
        (_OTHER_OWNERS, (list(assigned),)),
    )
    roles, memberships, databases, owners = await fetch_together(conn, queries)
    major = conn.info.server_version // 10000
    return Ownership(major, await computed(_roles, roles, memberships), await computed(_databases, databases, owners))


def _roles(rows: Iterable[TupleRow], memberships: Iterable[TupleRow]) -> dict[str, OwnedRole]:
    groups: dict[str, list[RoleGrant]] = {}
    members: dict[str, list[RoleGrant]] = {}
    for grant in (RoleGrant(*row) for row in memberships):
        groups.setdefault(grant.member, []).append(grant)
        members.setdefault(grant.group, []).append(grant)
    return {
        name: OwnedRole(
            record=record_in(name, comment),
            verifier=Verifier(verifier) if verifier else None,
            powers=tuple(powers),
            can_log_in=can_log_in,
            connection_limit=limit,
            groups=tuple(groups.get(name, ())),
            members=tuple(members.get(name, ())),
            search_path=search_path or "",
            stock=stock_in(name, comment),
        )
        for name, comment, verifier, powers, can_log_in, limit, search_path in rows
    }


def _databases(rows: Iterable[TupleRow], owners: Iterable[TupleRow]) -> dict[str, OwnedDatabase]:
    others: dict[str, list[OtherOwner]] = {}
    for database, role, its_databases in owners:
        others.setdefault(database, []).append(OtherOwner(role, tuple(its_databases)))
    return {
        name: OwnedDatabase(owner, oid, is_open, limit, is_public, frozenset(guests), tuple(others.get(name, ())))
        for name, owner, oid, is_open, limit, is_public, guests in rows
    }

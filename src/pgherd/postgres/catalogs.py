"""Reads the managed roles and all databases from the catalogs.

Only the requested roles are read in full, because a cluster may have thousands of others (spec lifecycle 4.6).
"""

from __future__ import annotations

from collections.abc import Iterable

import psycopg
from psycopg.rows import TupleRow

from pgherd.desired.databases.roles import LOGIN_OF
from pgherd.facts.databases.catalogs import (
    INITIALIZATION,
    ROLE_FLAGS,
    Catalogs,
    Creation,
    DatabaseFacts,
    DatabaseLocale,
    Membership,
    Override,
    RoleFacts,
)
from pgherd.facts.databases.ownership import record_in
from pgherd.facts.databases.schemas import Installable
from pgherd.facts.databases.verifiers import Verifier
from pgherd.lanes import computed
from pgherd.postgres.connection import Connection, Query, fetch, fetch_together
from pgjobs.guests import GUESTS, decode_guests

# Before version 19, there are 2^32 multixact members, 52352 in each file. Half their number has the limit of an age.
_SERVER = """
SELECT current_setting('server_version_num')::int,
       greatest(max(age(datfrozenxid)), max(mxid_age(datminmxid)),
                (SELECT (count(*) - 1) * 52352 / 2 FROM pg_ls_dir('pg_multixact/members')
                  WHERE current_setting('server_version_num')::int < 190000)),
       ARRAY(SELECT rolname::text FROM pg_roles),
       ARRAY(SELECT rolname::text FROM pg_roles WHERE rolsuper OR rolname ~ '^pg_.*_server_(files|program)$')
  FROM pg_database
"""

# Flags are in the order of ROLE_FLAGS. Logins from earlier rotations are found by name. For these, for logins that a
# Secret has chosen and for roles to be dropped, the last two columns list the databases with owned objects, which can
# be reassigned, and those with other dependencies, including default privileges. Settings mark chosen logins and team
# members (pgherd.desired.databases).
_ROLES = """
SELECT r.rolname,
       ARRAY[r.rolsuper, r.rolinherit, r.rolcreaterole, r.rolcreatedb, r.rolcanlogin, r.rolreplication, r.rolbypassrls],
       r.rolvaliduntil < now() IS TRUE, r.rolconnlimit,
       CASE WHEN isfinite(r.rolvaliduntil) THEN (to_jsonb(r.rolvaliduntil AT TIME ZONE 'UTC') #>> '{}') || ' UTC'
            ELSE coalesce(r.rolvaliduntil::text, 'infinity') END,
       r.rolpassword, coalesce(s.setconfig, '{}'), coalesce(u.owns, '{}'), coalesce(u.needed, '{}')
  FROM pg_authid r
  LEFT JOIN pg_db_role_setting s ON s.setrole = r.oid AND s.setdatabase = 0
  LEFT JOIN LATERAL (
       SELECT array_agg(DISTINCT coalesce(b.datname, 'postgres')) FILTER (WHERE d.is_owned) AS owns,
              array_agg(DISTINCT coalesce(b.datname, 'postgres')) FILTER (WHERE NOT d.is_owned) AS needed
         FROM (SELECT dbid, deptype = 'o' AND classid <> 'pg_default_acl'::regclass AS is_owned
                 FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass AND refobjid = r.oid) d
         LEFT JOIN pg_database b ON b.oid = d.dbid
       ) u ON r.rolname <> ALL (%s::text[]) OR r.rolname ~ '[0-9]{6}$'
           OR EXISTS (SELECT FROM unnest(s.setconfig) c (setting) WHERE starts_with(c.setting, 'pgherd.login_of='))
 WHERE r.rolname = ANY (%s::text[])
    OR r.rolname ~ '[0-9]{6}$' AND left(r.rolname, -6) = ANY (%s::text[])
    OR EXISTS (SELECT FROM unnest(s.setconfig) c (setting) WHERE c.setting = ANY (%s::text[]))
    OR EXISTS (SELECT FROM unnest(s.setconfig) c (setting) WHERE starts_with(c.setting, 'pgherd.team='))
 ORDER BY r.rolname
"""

# All groups, also those through other groups; the third column tells the direct ones by a value that is not null. From
# version 16 on one membership may have been granted by several roles, and each has an INHERIT option.
_MEMBERSHIPS = """
WITH RECURSIVE inside (member, granted) AS (
    SELECT m.member, m.roleid FROM pg_auth_members m JOIN pg_roles r ON r.oid = m.member
     WHERE r.rolname = ANY (%s::text[]) OR r.rolname ~ '[0-9]{6}$' AND left(r.rolname, -6) = ANY (%s::text[])
        OR r.oid IN (SELECT setrole FROM pg_db_role_setting, unnest(setconfig) c WHERE c = ANY (%s::text[]))
    UNION
    SELECT i.member, m.roleid FROM inside i JOIN pg_auth_members m ON m.member = i.granted
)
SELECT member.rolname, granted.rolname, bool_or(direct.admin_option),
       bool_or((to_jsonb(direct)->>'inherit_option')::boolean)
  FROM inside i
  JOIN pg_roles member ON member.oid = i.member
  JOIN pg_roles granted ON granted.oid = i.granted
  LEFT JOIN pg_auth_members direct ON direct.member = i.member AND direct.roleid = i.granted
 GROUP BY member.rolname, granted.rolname
 ORDER BY member.rolname, granted.rolname
"""

# A connection limit of -2 marks a database whose DROP was interrupted. It accepts no connections.
_DATABASES = """
SELECT d.datname, r.rolname, d.datallowconn AND d.datconnlimit <> -2, r.rolsuper, d.datconnlimit,
       has_database_privilege('public', d.oid, 'CONNECT') IS TRUE, g.record,
       ARRAY(SELECT pg_get_userbyid(grantee)::text FROM aclexplode(d.datacl)
              WHERE g.record IS NOT NULL AND privilege_type = 'CONNECT' AND grantee <> 0)
  FROM pg_database d JOIN pg_roles r ON r.oid = d.datdba
  LEFT JOIN (SELECT setdatabase, substr(c, strpos(c, '=') + 1) FROM pg_db_role_setting, unnest(setconfig) c
              WHERE setrole = 0 AND starts_with(c, %s)) g (database, record) ON g.database = d.oid
 ORDER BY d.datname
"""


# The columns of the locale provider depend on the version.
_CREATIONS = """
SELECT d.datname,
       coalesce((SELECT split_part(c, '=', 2) FROM unnest(s.setconfig) c WHERE starts_with(c, %s)), ''),
       pg_encoding_to_char(d.encoding), d.datcollate, d.datctype,
       CASE j->>'datlocprovider' WHEN 'i' THEN coalesce(j->>'datlocale', j->>'daticulocale') ELSE '' END,
       CASE j->>'datlocprovider' WHEN 'b' THEN j->>'datlocale' ELSE '' END
  FROM pg_database d CROSS JOIN to_jsonb(d) j
  LEFT JOIN pg_db_role_setting s ON s.setdatabase = d.oid AND s.setrole = 0
"""

_OVERRIDES = """
SELECT coalesce(r.rolname, ''), coalesce(d.datname, ''), lower(split_part(c, '=', 1)), substr(c, strpos(c, '=') + 1)
  FROM pg_db_role_setting s CROSS JOIN unnest(s.setconfig) c
  LEFT JOIN pg_roles r ON r.oid = s.setrole
  LEFT JOIN pg_database d ON d.oid = s.setdatabase
 WHERE s.setrole = 0 OR r.rolname = ANY (%s::text[])
 ORDER BY 1, 2, 3
"""

# In a database with a record of its guests, only the owner is checked. Most other roles are meant to stay out.
_MAY_NOT_CONNECT = """
WITH closed AS (
    SELECT oid, datname, datdba, oid IN (SELECT setdatabase FROM pg_db_role_setting, unnest(setconfig) c
                                          WHERE setrole = 0 AND starts_with(c, %s)) AS has_guests
      FROM pg_database WHERE NOT has_database_privilege('public', oid, 'CONNECT')
), asked AS (SELECT oid, rolname FROM pg_roles WHERE rolcanlogin AND rolname = ANY (%s::text[]))
SELECT rolname, datname
  FROM (SELECT r.oid, rolname, d.oid, datname FROM closed d JOIN asked r ON r.oid = d.datdba WHERE has_guests
         UNION ALL
        SELECT r.oid, rolname, d.oid, datname FROM closed d CROSS JOIN asked r WHERE NOT has_guests
       ) pairs (role, rolname, database, datname)
 WHERE NOT has_database_privilege(role, database, 'CONNECT')
"""

_COMMENTS = """
SELECT r.rolname, c.description
  FROM pg_shdescription c JOIN pg_roles r ON r.oid = c.objoid
 WHERE c.classoid = 'pg_authid'::regclass AND NOT r.rolsuper
"""

_INSTALLABLE = """
SELECT a.name, coalesce(v.requires::text[], '{}'), coalesce(v.schema, '')
  FROM pg_available_extensions() a
  LEFT JOIN pg_available_extension_versions() v ON v.name = a.name AND v.version = a.default_version
"""


async def read_catalogs(conn: Connection, role_names: Iterable[str], leaving: Iterable[str] = ()) -> Catalogs:
    """Read the version, all databases and the named roles in one round trip. Needs a superuser (``pg_authid``).

    For the roles in ``leaving``, which are to be dropped, dependencies are read too.
    """
    asked, dropped = set(role_names), set(leaving)
    desired, names = sorted(asked), sorted(asked | dropped)
    chosen = [f"{LOGIN_OF}={name}" for name in names]
    queries: tuple[Query, ...] = (
        (_SERVER, ()),
        (_MEMBERSHIPS, (names, names, chosen)),
        (_ROLES, (sorted(asked - dropped), names, names, chosen)),
        (_DATABASES, (f"{GUESTS}=",)),
        (_CREATIONS, (f"{INITIALIZATION}=",)),
        (_OVERRIDES, (desired,)),
        (_MAY_NOT_CONNECT, (f"{GUESTS}=", desired)),
        (_COMMENTS, ()),
    )
    server, memberships, roles, databases, creations, overrides, refused, comments = await fetch_together(conn, queries)
    ((version, age, every_name, powerful),) = server
    read = await computed(_read_roles, memberships, roles)
    return Catalogs(
        server_version=version,
        roles=read,
        databases=await computed(_read_databases, databases),
        transaction_id_age=age,
        unread_roles=frozenset(every_name) - read.keys(),
        creations={name: Creation(DatabaseLocale(*locale), state) for name, state, *locale in creations},
        overrides=tuple(Override(*row) for row in overrides),
        powerful_roles=frozenset(powerful),
        may_not_connect=frozenset(refused),
        tenants={role: record for role, comment in comments if (record := record_in(role, comment))},
    )


async def read_installable(conn: Connection) -> dict[str, Installable] | None:
    """Return the server's extensions; None if one malformed control file hides them all."""
    try:
        rows = await fetch(conn, _INSTALLABLE)
    except (psycopg.ProgrammingError, psycopg.DataError):
        return None
    return {name: Installable(tuple(requires), schema) for name, requires, schema in rows}


def _read_databases(rows: Iterable[TupleRow]) -> dict[str, DatabaseFacts]:
    databases = {}
    for name, owner, is_open, of_superuser, limit, is_public, record, may_connect in rows:
        guests = None if record is None else decode_guests(record)
        facts = DatabaseFacts(name, owner, is_open, of_superuser, limit, is_public, guests, frozenset(may_connect))
        databases[name] = facts
    return databases


def _read_roles(memberships: Iterable[TupleRow], rows: Iterable[TupleRow]) -> dict[str, RoleFacts]:
    direct: dict[str, list[Membership]] = {}
    indirect: dict[str, set[str]] = {}
    for member, group, admin, inherits in memberships:
        if admin is None:
            indirect.setdefault(member, set()).add(group)
        else:
            direct.setdefault(member, []).append(Membership(group, admin, inherits))
    roles = {}
    for name, flags, has_expired, connection_limit, valid_until, verifier, settings, owns_in, needed_in in rows:
        roles[name] = RoleFacts(
            name=name,
            flags=frozenset(flag for flag, on in zip(ROLE_FLAGS, flags, strict=True) if on),
            verifier=Verifier(verifier) if verifier else None,
            member_of=tuple(direct.get(name, ())),
            inside=frozenset(indirect.get(name, ())),
            # A value may hold "=" itself, a name never does.
            settings=dict(setting.split("=", 1) for setting in settings),
            owns_in=frozenset(owns_in),
            needed_in=frozenset(needed_in),
            has_expired=has_expired,
            connection_limit=connection_limit,
            valid_until=valid_until,
        )
    return roles

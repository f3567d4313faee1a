"""Reads and writes the properties of roles and databases, which neither replication nor a database's dump carries.

A property that has its default value is absent. So two servers are equal if their dictionaries are, and a missing key
means that the property must be reset.
"""

from __future__ import annotations

import re
from enum import StrEnum
from typing import LiteralString, NamedTuple

import psycopg
from psycopg import sql

from pgherd_instance.replication import Session
from pgherd_instance.system.errors import InstanceError
from pgjobs.guests import GUESTS
from pgjobs.sql_quoting import identifier


class Kind(StrEnum):
    """Each comment says what :attr:`Key.name` is."""

    ROLE = "role"
    OWNER = "owner"  # empty for the database, or a schema
    ATTRIBUTE = "attribute"  # such as LOGIN or CONNECTION LIMIT
    PASSWORD = "password"
    MEMBERSHIP = "membership"  # the group
    SETTING = "setting"  # the parameter
    COMMENT = "comment"
    LABEL = "security label"  # the provider
    PRIVILEGE = "privilege"  # such as CONNECT, or SET ON PARAMETER work_mem
    REVOCATION = "revocation"  # a privilege on the database that PUBLIC has by default


class Key(NamedTuple):
    """An empty ``role`` means the database itself, all roles, or PUBLIC."""

    kind: Kind
    role: str = ""
    name: str = ""


Properties = dict[Key, str]
OPTIONS_SINCE, PARAMETERS_SINCE = 160000, 150000
ROLES: LiteralString = """
SELECT 'role', rolname::text, '', '' FROM pg_roles
UNION ALL SELECT 'attribute', rolname, a.* FROM pg_roles, LATERAL (VALUES
  ('LOGIN', CASE WHEN rolcanlogin THEN '' END), ('SUPERUSER', CASE WHEN rolsuper THEN '' END),
  ('REPLICATION', CASE WHEN rolreplication THEN '' END), ('NOINHERIT', CASE WHEN NOT rolinherit THEN '' END),
  ('CREATEDB', CASE WHEN rolcreatedb THEN '' END), ('CREATEROLE', CASE WHEN rolcreaterole THEN '' END),
  ('BYPASSRLS', CASE WHEN rolbypassrls THEN '' END), ('CONNECTION LIMIT', nullif(rolconnlimit, -1)::text),
  ('VALID UNTIL', coalesce(to_char(rolvaliduntil AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US+00'),
                           rolvaliduntil::text))) a
UNION ALL SELECT 'membership', m.rolname, pg_get_userbyid(roleid), concat_ws(' ',
  CASE WHEN bool_or(admin_option) THEN 'ADMIN' END,
  CASE WHEN bool_or(coalesce((to_jsonb(a) ->> 'inherit_option')::bool, m.rolinherit)) THEN 'INHERIT' END,
  CASE WHEN bool_or(coalesce((to_jsonb(a) ->> 'set_option')::bool, true)) THEN 'SET' END)
  FROM pg_auth_members a JOIN pg_roles m ON m.oid = member GROUP BY 2, 3
UNION ALL SELECT 'comment', pg_get_userbyid(objoid), '', description FROM pg_shdescription
  WHERE classoid = 'pg_authid'::regclass
UNION ALL SELECT 'security label', pg_get_userbyid(objoid), provider, label FROM pg_shseclabel
  WHERE classoid = 'pg_authid'::regclass
"""
PASSWORDS: LiteralString = "SELECT 'password', rolname::text, '', rolpassword FROM pg_authid"
PARAMETERS: LiteralString = """
SELECT 'privilege', coalesce(r.rolname::text, ''), privilege_type || ' ON PARAMETER ' || parname,
  CASE WHEN bool_or(is_grantable) THEN 'WITH GRANT OPTION' ELSE '' END
FROM pg_parameter_acl, aclexplode(paracl) a LEFT JOIN pg_roles r ON r.oid = a.grantee WHERE grantee <> 10 GROUP BY 2, 3
"""
SETTINGS: LiteralString = """
SELECT coalesce(r.rolname::text, ''), unnest(setconfig) FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole
WHERE setdatabase = coalesce((SELECT oid FROM pg_database WHERE datname = %s), 0)
"""
DATABASE: LiteralString = """
WITH d AS (SELECT oid, datdba, datconnlimit, coalesce(datacl, acldefault('d', datdba)) AS acl FROM pg_database
           WHERE datname = %s),
  granted AS (SELECT a.* FROM d, aclexplode(d.acl) a)
SELECT 'owner', '', '', pg_get_userbyid(datdba)::text FROM d
UNION ALL SELECT 'attribute', '', 'CONNECTION LIMIT', nullif(datconnlimit, -1)::text FROM d
UNION ALL SELECT 'comment', '', '', shobj_description(oid, 'pg_database') FROM d
UNION ALL SELECT 'security label', '', provider, label FROM pg_shseclabel JOIN d ON d.oid = objoid
  WHERE classoid = 'pg_database'::regclass
UNION ALL SELECT 'privilege', CASE WHEN grantee = 0 THEN '' ELSE pg_get_userbyid(grantee) END, privilege_type,
  CASE WHEN bool_or(is_grantable) THEN 'WITH GRANT OPTION' ELSE '' END
  FROM granted WHERE grantee <> 0 OR privilege_type = 'CREATE' GROUP BY 2, 3
UNION ALL SELECT 'revocation', '', p, '' FROM unnest('{CONNECT,TEMPORARY}'::text[]) p
  WHERE p NOT IN (SELECT privilege_type FROM granted WHERE grantee = 0)
"""
ELEMENT = re.compile(r'"((?:[^"]|"")*)"|([^\s,]+)')
DEFAULTS = {"CONNECTION LIMIT": "-1", "VALID UNTIL": "infinity"}


def shows_passwords(session: Session) -> bool:
    return bool(session.execute("SELECT has_table_privilege('pg_authid', 'SELECT')").fetchall()[0][0])


def of_roles(session: Session) -> Properties:
    """Return the properties of all roles except the predefined ones. Passwords are absent if the server hides them."""
    rows = session.execute(ROLES).fetchall()
    if shows_passwords(session):
        rows += session.execute(PASSWORDS).fetchall()
    if session.info.server_version >= PARAMETERS_SINCE:
        rows += session.execute(PARAMETERS).fetchall()
    found = {Key(Kind(kind), role, name): value for kind, role, name, value in rows if value is not None}
    return {key: value for key, value in (found | _settings(session, "")).items() if not key.role.startswith("pg_")}


def of_database(session: Session, database: str) -> Properties:
    """Return the properties of a database, with the settings and privileges that roles have in it.

    The operator's record of the guests is left out, because it describes only this server.
    """
    rows = session.execute(DATABASE, (database,)).fetchall()
    found = {Key(Kind(kind), role, name): value for kind, role, name, value in rows if value is not None}
    return found | {key: value for key, value in _settings(session, database).items() if key.name != GUESTS}


def has_guests(session: Session, database: str) -> bool:
    """True if an operator has created the database closed to PUBLIC."""
    return Key(Kind.SETTING, name=GUESTS) in _settings(session, database)


def _settings(session: Session, database: str) -> Properties:
    entries = ((role, *entry.partition("=")) for role, entry in session.execute(SETTINGS, (database,)).fetchall())
    return {Key(Kind.SETTING, role, name): canonical(name, value) for role, name, _, value in entries}


def canonical(setting: str, value: str) -> str:
    """Return a setting's value in one spelling. PostgreSQL quotes the elements of some lists only where it must."""
    if not _is_list(setting):
        return value
    return ", ".join(map(identifier, _elements(setting, value)))


def _is_list(setting: str) -> bool:
    return setting in ("search_path", "temp_tablespaces") or setting.endswith("_libraries")


def _elements(setting: str, value: str) -> list[str]:
    folds = not setting.endswith("_libraries")
    found = ELEMENT.findall(value)
    return [quoted.replace('""', '"') or (bare.lower() if folds else bare) for quoted, bare in found] or [""]


def in_order(changes: dict[Key, str | None]) -> list[tuple[Key, str | None]]:
    """Sort changes so that each can succeed: new roles, owners, resets, new values, and dropped roles."""

    def rank(change: tuple[Key, str | None]) -> tuple[int, Key]:
        key, is_reset = change[0], change[1] is None
        if key.kind is Kind.ROLE:
            return 4 if is_reset else 0, key
        return 1 if key.kind is Kind.OWNER else 2 if is_reset else 3, key

    return sorted(changes.items(), key=rank)


def statement(key: Key, value: str | None, database: str, version: int) -> sql.Composed:
    """Return the SQL that sets a property, or resets it for None. ``database`` is empty for those of roles."""
    role, it = sql.Identifier(key.role), sql.Identifier(database)
    subject = sql.SQL("DATABASE {}").format(it) if database else sql.SQL("ROLE {}").format(role)
    match key.kind:
        case Kind.ROLE:
            return sql.SQL("DROP {}" if value is None else "CREATE {}").format(subject)
        case Kind.OWNER:
            owned = sql.SQL("SCHEMA {}").format(sql.Identifier(key.name)) if key.name else subject
            return sql.SQL("ALTER {} OWNER TO {}").format(owned, sql.Identifier(value or ""))
        case Kind.ATTRIBUTE:
            return sql.SQL("ALTER {} {}").format(subject, _attribute(key.name, value))
        case Kind.PASSWORD:
            return sql.SQL("ALTER {} PASSWORD {}").format(subject, value)
        case Kind.COMMENT:
            return sql.SQL("COMMENT ON {} IS {}").format(subject, value)
        case Kind.LABEL:
            return sql.SQL("SECURITY LABEL FOR {} ON {} IS {}").format(key.name, subject, value)
        case Kind.MEMBERSHIP:
            return _membership(key, value, version)
        case Kind.SETTING:
            return _setting(key, value, database)
        case Kind.PRIVILEGE | Kind.REVOCATION:
            return _privilege(key, value, subject)


def attempt(session: Session, change: sql.Composed) -> str:
    """Run a statement, and return why the server refuses it. A lost connection and conflicts between sessions raise."""
    try:
        with session.transaction():
            session.execute(change)
    except (psycopg.OperationalError, psycopg.IntegrityError):
        raise
    except psycopg.DatabaseError as error:
        return error.diag.message_primary or type(error).__name__
    return ""


def _words(text: str) -> sql.Composable:
    """Keywords come from a server, which may not be this one."""
    if not re.fullmatch("[A-Z ]*", text):
        raise InstanceError(f"the server names an unknown privilege: {text!r}")
    return sql.SQL(text)


def _attribute(name: str, value: str | None) -> sql.Composable:
    if name in DEFAULTS:
        given = value or DEFAULTS[name]
        return sql.SQL("{} {}").format(_words(name), given if name == "VALID UNTIL" else int(given))
    return _words(name if value is not None else f"NO{name}".removeprefix("NONO"))


def _membership(key: Key, value: str | None, version: int) -> sql.Composed:
    roles = sql.Identifier(key.name), sql.Identifier(key.role)
    if value is None:
        return sql.SQL("REVOKE {} FROM {} CASCADE").format(*roles)
    if version >= OPTIONS_SINCE:
        options = (option in value.split() for option in ("ADMIN", "INHERIT", "SET"))
        return sql.SQL("GRANT {} TO {} WITH ADMIN {}, INHERIT {}, SET {}").format(*roles, *options)
    if "ADMIN" in value:
        return sql.SQL("GRANT {} TO {} WITH ADMIN OPTION").format(*roles)
    return sql.SQL("GRANT {0} TO {1}; REVOKE ADMIN OPTION FOR {0} FROM {1}").format(*roles)


def _setting(key: Key, value: str | None, database: str) -> sql.Composed:
    role = sql.Identifier(key.role) if key.role else sql.SQL("ALL")
    subject = sql.SQL("ROLE {0}" if not database else "ROLE {0} IN DATABASE {1}" if key.role else "DATABASE {1}")
    parts = subject.format(role, sql.Identifier(database)), sql.Identifier(key.name)
    if value is None:
        return sql.SQL("ALTER {} RESET {}").format(*parts)
    return sql.SQL("ALTER {} SET {} TO {}").format(*parts, literals(key.name, value))


def literals(setting: str, value: str) -> sql.Composed:
    """Return a stored value as SET takes it, which quotes each element of some lists."""
    return sql.SQL(", ").join(map(sql.Literal, _elements(setting, value) if _is_list(setting) else [value]))


def _privilege(key: Key, value: str | None, database: sql.Composable) -> sql.Composed:
    privilege, _, parameter = key.name.partition(" ON PARAMETER ")
    target = sql.SQL("PARAMETER {}").format(sql.Identifier(parameter)) if parameter else database
    parts = _words(privilege), target, sql.Identifier(key.role) if key.role else sql.SQL("PUBLIC")
    if (value is None) == (key.kind is Kind.PRIVILEGE):
        return sql.SQL("REVOKE {} ON {} FROM {} CASCADE").format(*parts)
    if value or not key.role:
        return sql.SQL("GRANT {} ON {} TO {} {}").format(*parts, _words(value or ""))
    return sql.SQL("GRANT {0} ON {1} TO {2}; REVOKE GRANT OPTION FOR {0} ON {1} FROM {2} CASCADE").format(*parts)

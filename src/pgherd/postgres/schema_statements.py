"""Composition of statements about schemas, privileges and extensions inside one database.

Names are quoted by psycopg, or by the server where it lists existing objects. Privileges and kinds are words of fixed
tables.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby

from psycopg import sql

from pgherd.facts.databases.schemas import Creator, DefaultPrivilege, Kind

_PRIVILEGES = {word: sql.SQL(word) for word in ("SELECT", "INSERT", "UPDATE", "DELETE", "USAGE", "CREATE", "EXECUTE")}
_KINDS = {
    Kind.SCHEMAS: sql.SQL("SCHEMAS"),
    Kind.TABLES: sql.SQL("TABLES"),
    Kind.SEQUENCES: sql.SQL("SEQUENCES"),
    Kind.FUNCTIONS: sql.SQL("FUNCTIONS"),
    Kind.TYPES: sql.SQL("TYPES"),
}
_OBJECTS = {
    Kind.SCHEMAS: sql.SQL("SCHEMA"),
    Kind.TABLES: sql.SQL("TABLE"),
    Kind.SEQUENCES: sql.SQL("SEQUENCE"),
    Kind.FUNCTIONS: sql.SQL("ROUTINE"),
    Kind.TYPES: sql.SQL("TYPE"),
}

MADE_BY = """
SELECT kind, string_agg(name, ', ' ORDER BY name)
  FROM (SELECT 'SCHEMAS' AS kind, quote_ident(n.nspname) AS name, n.nspname AS place, n.nspowner AS owner
          FROM pg_namespace n
         UNION ALL
        SELECT CASE c.relkind WHEN 'S' THEN 'SEQUENCES' ELSE 'TABLES' END, c.oid::regclass::text, n.nspname, c.relowner
          FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
         WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f', 'S')
         UNION ALL
        SELECT 'FUNCTIONS', p.oid::regprocedure::text, n.nspname, p.proowner
          FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
         UNION ALL
        SELECT 'TYPES', t.oid::regtype::text, n.nspname, t.typowner
          FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace LEFT JOIN pg_class c ON c.oid = t.typrelid
         WHERE t.typtype IN ('b', 'd', 'e', 'r', 'c') AND t.typcategory <> 'A' AND coalesce(c.relkind, 'c') = 'c'
       ) AS objects
 WHERE owner = (SELECT r.oid FROM pg_roles r WHERE r.rolname = %s)
   AND place NOT LIKE 'pg\\_%%' AND place <> 'information_schema'
   AND (%s::text = '' OR place = %s::text AND kind <> 'SCHEMAS')
 GROUP BY kind
"""
"""Lists a role's objects in one or all schemas, as quoted names by kind.

Array and row types have no privileges of their own.
"""


def create_schema(name: str, owner: str) -> sql.Composed:
    """``CREATE SCHEMA`` with an owner."""
    return sql.SQL("CREATE SCHEMA {} AUTHORIZATION {}").format(sql.Identifier(name), sql.Identifier(owner))


def alter_schema_owner(name: str, owner: str, previous: str) -> Iterator[sql.Composed]:
    """``ALTER SCHEMA … OWNER TO``; ``previous``, where there is one, keeps its rights, all in one transaction."""
    yield sql.SQL("ALTER SCHEMA {} OWNER TO {}").format(sql.Identifier(name), sql.Identifier(owner))
    if previous and previous != owner:
        yield grant_on_schema(name, previous, ("CREATE", "USAGE"))


def grant_on_schema(name: str, role: str, privileges: Iterable[str]) -> sql.Composed:
    """``GRANT … ON SCHEMA`` to one role."""
    return sql.SQL("GRANT {} ON SCHEMA {} TO {}").format(
        _listed(privileges), sql.Identifier(name), sql.Identifier(role)
    )


def alter_default_privileges(creator: Creator, granted: Iterable[DefaultPrivilege]) -> Iterator[sql.Composed]:
    """One statement for each kind and role."""
    start = sql.SQL("ALTER DEFAULT PRIVILEGES FOR ROLE {}").format(sql.Identifier(creator.role))
    place = sql.SQL(" IN SCHEMA {}").format(sql.Identifier(creator.schema)) if creator.schema else sql.SQL("")
    for (role, kind), privileges in _grouped(granted):
        text = sql.SQL(" GRANT {} ON {} TO {}")
        yield start + place + text.format(_listed(privileges), _KINDS[kind], sql.Identifier(role))


def grant_on_objects(objects: dict[Kind, bytes], granted: Iterable[DefaultPrivilege]) -> Iterator[bytes]:
    """Grant the same privileges on existing ``objects``, whose names the server has quoted."""
    for (role, kind), privileges in _grouped(granted):
        if names := objects.get(kind):
            start = sql.SQL("GRANT {} ON {} ").format(_listed(privileges), _OBJECTS[kind])
            yield start.as_bytes(None) + names + sql.SQL(" TO {}").format(sql.Identifier(role)).as_bytes(None)


def _grouped(granted: Iterable[DefaultPrivilege]) -> Iterator[tuple[tuple[str, Kind], list[str]]]:
    for key, group in groupby(sorted(granted), key=lambda one: (one.role, one.kind)):
        yield key, [one.privilege for one in group]


def _listed(privileges: Iterable[str]) -> sql.Composed:
    return sql.SQL(", ").join(_PRIVILEGES[privilege] for privilege in privileges)


def move_extension(name: str, schema: str) -> sql.Composed:
    """``ALTER EXTENSION … SET SCHEMA``."""
    return sql.SQL("ALTER EXTENSION {} SET SCHEMA {}").format(sql.Identifier(name), sql.Identifier(schema))

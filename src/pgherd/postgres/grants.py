"""Reading and writing single privileges: ``spec.grants`` in one database.

Rights are read from the access lists: what a role may do as a superuser, through PUBLIC or through other roles does not
count, because it may end with them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from psycopg import sql

from pgherd.facts.databases.declared import ALL_TABLES, Grant, GrantFacts
from pgherd.facts.databases.schemas import Kind
from pgherd.postgres.connection import Query

_GRANTS = """
SELECT w.number, o.objects, o.held, coalesce(c.creators, '{}'), coalesce(d.shared, '{}')
  FROM unnest(%s::text[], %s::text[], %s::text[], %s::text[], %s::text[])
       WITH ORDINALITY AS w (role, schema, name, privilege, kind, number)
  LEFT JOIN pg_roles r ON r.rolname = w.role
  LEFT JOIN pg_namespace n ON n.nspname = w.schema
 CROSS JOIN LATERAL (
       SELECT count(*) AS objects, count(*) FILTER (WHERE EXISTS (
                SELECT FROM aclexplode(a.acl) e WHERE e.grantee = r.oid AND e.privilege_type = w.privilege)) AS held
         FROM (SELECT coalesce(b.datacl, acldefault('d', b.datdba)) FROM pg_database b
                WHERE w.schema = '' AND b.datname = current_database()
                UNION ALL
               SELECT coalesce(n.nspacl, acldefault('n', n.nspowner)) WHERE n.oid IS NOT NULL AND w.name = ''
                UNION ALL
               SELECT coalesce(t.relacl, acldefault(CASE t.relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", t.relowner))
                 FROM pg_class t
                WHERE t.relnamespace = n.oid AND w.name IN (t.relname, '*')
                  AND CASE w.kind WHEN 'SEQUENCES' THEN t.relkind = 'S' ELSE t.relkind IN ('r', 'p', 'v', 'm', 'f') END
              ) AS a (acl)
       ) o
  LEFT JOIN LATERAL (
       SELECT array_agg(DISTINCT p.rolname::text) AS creators
         FROM pg_roles p
        WHERE w.name = '*'
          AND (p.oid = n.nspowner OR p.oid IN (SELECT t.relowner FROM pg_class t WHERE t.relnamespace = n.oid)
               OR n.nspname = 'public' AND p.oid = (SELECT datdba FROM pg_database WHERE datname = current_database()))
       ) c ON true
  LEFT JOIN LATERAL (
       SELECT array_agg(DISTINCT p.rolname::text) AS shared
         FROM pg_default_acl a JOIN pg_roles p ON p.oid = a.defaclrole CROSS JOIN LATERAL aclexplode(a.defaclacl) e
        WHERE w.name = '*' AND a.defaclnamespace = n.oid AND e.grantee = r.oid AND e.privilege_type = w.privilege
          AND a.defaclobjtype = CASE w.kind WHEN 'SEQUENCES' THEN 'S' ELSE 'r' END::"char"
       ) d ON true
"""

_PRIVILEGES = {
    word: sql.SQL(word)
    for word in (
        "SELECT", "INSERT", "UPDATE", "DELETE", "TRUNCATE", "REFERENCES", "TRIGGER",
        "USAGE", "CREATE", "CONNECT", "TEMPORARY",
    )
}  # fmt: skip
_ALL = {Kind.TABLES: sql.SQL("ALL TABLES IN SCHEMA {}"), Kind.SEQUENCES: sql.SQL("ALL SEQUENCES IN SCHEMA {}")}
_LATER = {Kind.TABLES: sql.SQL("TABLES"), Kind.SEQUENCES: sql.SQL("SEQUENCES")}


def grants_query(grants: Sequence[Grant]) -> Query:
    """Build the query whose rows :func:`read_grants` parses, given the same grants."""
    columns = (
        [grant.role for grant in grants],
        [grant.schema for grant in grants],
        [grant.name for grant in grants],
        [grant.privilege for grant in grants],
        [str(grant.kind) for grant in grants],
    )
    return _GRANTS, columns


def read_grants(grants: Sequence[Grant], rows: Iterable[Any]) -> dict[Grant, GrantFacts]:
    """The rows as facts."""
    return {
        grants[number - 1]: GrantFacts(objects, held, frozenset(creators), frozenset(shared))
        for number, objects, held, creators, shared in rows
    }


def grant(place: Grant, privileges: Iterable[str], creators: Iterable[str]) -> Iterator[sql.Composed]:
    """Grant privileges on ``place`` and on future objects of ``creators``. Run in one transaction."""
    keywords, role = _listed(privileges), sql.Identifier(place.role)
    yield from _by_default(place, creators, sql.SQL("GRANT {} ON {} TO {}").format(keywords, _LATER[place.kind], role))
    yield sql.SQL("GRANT {} ON {} TO {}").format(keywords, _object(place, place.name), role)


def revoke(
    place: Grant, privileges: Iterable[str], creators: Iterable[str], keeps: Iterable[str]
) -> Iterator[sql.Composed]:
    """Undo :func:`grant`, except on the tables in ``keeps``. Run in one transaction."""
    keywords, role = _listed(privileges), sql.Identifier(place.role)
    yield from _by_default(
        place, creators, sql.SQL("REVOKE {} ON {} FROM {}").format(keywords, _LATER[place.kind], role)
    )
    yield sql.SQL("REVOKE {} ON {} FROM {}").format(keywords, _object(place, place.name), role)
    for name in keeps:
        yield sql.SQL("GRANT {} ON {} TO {}").format(keywords, _object(place, name), role)


def _by_default(place: Grant, creators: Iterable[str], change: sql.Composed) -> Iterator[sql.Composed]:
    start = sql.SQL("ALTER DEFAULT PRIVILEGES FOR ROLE {} IN SCHEMA {} ")
    return (start.format(sql.Identifier(creator), sql.Identifier(place.schema)) + change for creator in creators)


def _object(place: Grant, name: str) -> sql.Composed:
    if not place.schema:
        return sql.SQL("DATABASE {}").format(sql.Identifier(place.database))
    if not name:
        return sql.SQL("SCHEMA {}").format(sql.Identifier(place.schema))
    if name == ALL_TABLES:
        return _ALL[place.kind].format(sql.Identifier(place.schema))
    return sql.SQL("TABLE {}").format(sql.Identifier(place.schema, name))


def _listed(privileges: Iterable[str]) -> sql.Composed:
    return sql.SQL(", ").join(_PRIVILEGES[privilege] for privilege in privileges)

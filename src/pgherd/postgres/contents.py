"""Reading one database: the poolers' lookup function, publications of change data capture, schemas.

The server is asked once for all of it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from psycopg.rows import TupleRow

from pgherd.desired.databases.contents import DesiredContents
from pgherd.desired.databases.pooler_lookup import FUNCTION
from pgherd.desired.databases.schemas import DesiredSchemas
from pgherd.facts.databases.contents import Contents, FunctionFacts, LookupFacts, PublicationFacts
from pgherd.facts.databases.schemas import Creator, DefaultPrivilege, ExtensionFacts, Kind, SchemaFacts, Schemas
from pgherd.lanes import computed
from pgherd.postgres.connection import Connection, Query, fetch_together
from pgherd.postgres.grants import grants_query, read_grants

# Rights are read from the access lists: what a role may do as a superuser, or through PUBLIC, does not count.
_LOOKUP = """
SELECT EXISTS (SELECT FROM aclexplode(coalesce(n.nspacl, acldefault('n', n.nspowner))) a
                 JOIN pg_roles r ON r.oid = a.grantee
                WHERE a.privilege_type = 'USAGE' AND r.rolname = %s::text),
       l.lanname, p.prosrc, p.prosecdef, coalesce(p.proconfig, '{}'),
       concat(pg_get_function_arguments(p.oid), ' -> ', pg_get_function_result(p.oid)),
       o.rolsuper,
       EXISTS (SELECT FROM aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) a WHERE a.grantee = 0),
       EXISTS (SELECT FROM aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) a
                 JOIN pg_roles r ON r.oid = a.grantee WHERE r.rolname = %s::text),
       ARRAY(SELECT r.rolname::text FROM pg_roles r
              WHERE NOT r.rolsuper AND n.nspname <> 'public'
                AND (r.oid = n.nspowner OR r.oid IN (
                     SELECT a.grantee FROM aclexplode(n.nspacl) a WHERE a.privilege_type = 'CREATE')) ORDER BY 1)
  FROM pg_namespace n
  LEFT JOIN pg_proc p
    ON p.pronamespace = n.oid AND p.proname = %s::text AND p.pronargs = 1 AND p.proargtypes[0] = 'text'::regtype
  LEFT JOIN pg_language l ON l.oid = p.prolang
  LEFT JOIN pg_roles o ON o.oid = p.proowner
 WHERE n.nspname = %s::text
"""

# Those of a superuser whose name says that change data capture made them (spec lifecycle 4.12).
_PUBLICATIONS = r"""
SELECT p.pubname,
       ARRAY(SELECT ARRAY[n.nspname, c.relname]::text[]
               FROM pg_publication_rel r
               JOIN pg_class c ON c.oid = r.prrelid
               JOIN pg_namespace n ON n.oid = c.relnamespace
              WHERE r.prpubid = p.oid),
       ARRAY_REMOVE(ARRAY[CASE WHEN p.pubinsert THEN 'insert' END, CASE WHEN p.pubupdate THEN 'update' END,
                          CASE WHEN p.pubdelete THEN 'delete' END, CASE WHEN p.pubtruncate THEN 'truncate' END], NULL)
  FROM pg_publication p JOIN pg_roles o ON o.oid = p.pubowner
 WHERE p.pubname LIKE 'fes\_%%' AND o.rolsuper
"""

_MISSING = """
SELECT w.schema, w.name
  FROM unnest(%s::text[], %s::text[]) AS w (schema, name)
 WHERE NOT EXISTS (SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
                    WHERE n.nspname = w.schema AND c.relname = w.name AND c.relkind IN ('r', 'p'))
"""

_SCHEMAS = """
SELECT n.nspname::text, pg_get_userbyid(n.nspowner)::text,
       ARRAY(SELECT ARRAY[r.rolname, a.privilege_type]::text[]
               FROM aclexplode(coalesce(n.nspacl, acldefault('n', n.nspowner))) a JOIN pg_roles r ON r.oid = a.grantee)
  FROM pg_namespace n
 WHERE n.nspname = ANY (%s::text[])
"""

_DEFAULTS = """
SELECT c.rolname::text, coalesce(n.nspname::text, ''), d.defaclobjtype::text, r.rolname::text, a.privilege_type
  FROM pg_default_acl d
  JOIN pg_roles c ON c.oid = d.defaclrole
  LEFT JOIN pg_namespace n ON n.oid = d.defaclnamespace
 CROSS JOIN LATERAL aclexplode(d.defaclacl) a
  JOIN pg_roles r ON r.oid = a.grantee
 WHERE c.rolname = ANY (%s::text[])
"""

_OWNERS_IN_PUBLIC = """
SELECT pg_get_userbyid(relowner)::text FROM pg_class WHERE relnamespace = to_regnamespace('public') GROUP BY relowner
"""

# Available versions come from the server's files, so they are read only for the named extensions. A version without an
# update path is ignored.
_EXTENSIONS = """
SELECT e.extname::text, n.nspname::text, e.extversion,
       CASE WHEN e.extname <> ALL (%s::text[]) THEN ''
            WHEN a.default_version = e.extversion OR EXISTS (
                 SELECT FROM pg_extension_update_paths(e.extname) p
                  WHERE p.source = e.extversion AND p.target = a.default_version AND p.path IS NOT NULL)
            THEN a.default_version ELSE '' END,
       e.extrelocatable
  FROM pg_extension e
  JOIN pg_namespace n ON n.oid = e.extnamespace
  LEFT JOIN pg_available_extensions() a ON a.name = e.extname
"""

_KINDS = {"n": Kind.SCHEMAS, "r": Kind.TABLES, "S": Kind.SEQUENCES, "f": Kind.FUNCTIONS, "T": Kind.TYPES}
"""Values of ``defaclobjtype``. Newer kinds, such as large objects, are ignored."""


async def read_contents(conn: Connection, desired: DesiredContents, database: str) -> Contents:
    """Read what was asked for in ``database``, which is that of the connection. Needs a superuser."""
    lookup, published, schemas = desired.lookup, desired.published(database), desired.schemas.get(database)
    grants = sorted(desired.grants.get(database, ()))
    queries: dict[str, tuple[Query, ...]] = {}
    if lookup is not None:
        queries["lookup"] = ((_LOOKUP, (lookup.role, lookup.role, FUNCTION, lookup.schema)),)
    if published is not None:
        tables = [schema for schema, _ in published], [name for _, name in published]
        queries["publications"] = ((_MISSING, tables), (_PUBLICATIONS, ()))
    if schemas is not None:
        queries["schemas"] = _schema_queries(schemas)
    if grants:
        queries["grants"] = (grants_query(grants),)
    rows = iter(await fetch_together(conn, (query for part in queries.values() for query in part)))
    answers = {name: tuple(next(rows) for _ in part) for name, part in queries.items()}
    missing, publications = answers.get("publications", ((), ()))
    return Contents(
        lookup=_read_lookup(answers["lookup"][0]) if lookup is not None else None,
        publications={
            name: PublicationFacts(frozenset((schema, table) for schema, table in tables), frozenset(kinds))
            for name, tables, kinds in publications
        },
        missing=frozenset((schema, name) for schema, name in missing),
        schemas=await computed(_read_schemas, *answers["schemas"]) if schemas is not None else None,
        grants=await computed(read_grants, grants, answers["grants"][0]) if grants else {},
    )


def _read_lookup(rows: Sequence[TupleRow]) -> LookupFacts:
    if not rows:
        return LookupFacts()
    usage, language, source, definer, settings, signature, trusted, public, callable_, intruders = rows[0]
    if language is None:
        return LookupFacts(usage, intruders=tuple(intruders))
    function = FunctionFacts(
        language=language,
        source=source,
        definer=definer,
        settings=tuple(settings),
        signature=signature,
        trusted=trusted,
        public=public,
        callable=callable_,
    )
    return LookupFacts(usage, function, tuple(intruders))


def _schema_queries(desired: DesiredSchemas) -> tuple[Query, ...]:
    """Build the queries whose results :func:`_read_schemas` takes, in the same order."""
    extensions = list(desired.extension_names)
    queries: tuple[Query, ...] = (
        (_SCHEMAS, (list(desired.names),)),
        (_DEFAULTS, (list(desired.creators),)),
        (_OWNERS_IN_PUBLIC, ()),
    )
    return (*queries, (_EXTENSIONS, (extensions,))) if extensions else queries


def _read_schemas(
    schemas: list[Any], defaults: list[Any], owners: list[Any], extensions: list[Any] | None = None
) -> Schemas:
    """The rows of :func:`_schema_queries` as facts.

    Rights are read from the access lists: what a role may do as a superuser, or through other roles, does not count.
    """
    privileges: dict[Creator, set[DefaultPrivilege]] = {}
    for creator, schema, kind, role, privilege in defaults:
        if kind in _KINDS:
            privileges.setdefault(Creator(creator, schema), set()).add(DefaultPrivilege(role, _KINDS[kind], privilege))
    return Schemas(
        schemas={
            name: SchemaFacts(owner, frozenset((role, privilege) for role, privilege in granted))
            for name, owner, granted in schemas
        },
        defaults={creator: frozenset(granted) for creator, granted in privileges.items()},
        extensions={name: ExtensionFacts(*facts) for name, *facts in extensions or ()},
        owners_in_public=frozenset(name for (name,) in owners),
    )

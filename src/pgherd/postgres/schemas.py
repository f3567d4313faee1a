"""Reading schemas, default privileges and extensions of one database.

Rights are read from the access lists: what a role may do as a superuser, or through other roles, does not count.
"""

from __future__ import annotations

from typing import Any

from pgherd.desired.databases.schemas import DesiredSchemas
from pgherd.facts.databases.schemas import Creator, DefaultPrivilege, ExtensionFacts, Kind, SchemaFacts, Schemas
from pgherd.postgres.connection import Query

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


def schema_queries(desired: DesiredSchemas) -> tuple[Query, ...]:
    """Build the queries whose results :func:`read_schemas` takes, in the same order."""
    extensions = list(desired.extension_names)
    queries: tuple[Query, ...] = (
        (_SCHEMAS, (list(desired.names),)),
        (_DEFAULTS, (list(desired.creators),)),
        (_OWNERS_IN_PUBLIC, ()),
    )
    return (*queries, (_EXTENSIONS, (extensions,))) if extensions else queries


def read_schemas(
    schemas: list[Any], defaults: list[Any], owners: list[Any], extensions: list[Any] | None = None
) -> Schemas:
    """The rows of :func:`schema_queries` as facts."""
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

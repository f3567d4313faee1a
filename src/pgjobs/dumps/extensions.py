"""The extensions that a superuser creates on behalf of a file, and those that a file can do without."""

from __future__ import annotations

from pgjobs.dumps import own_objects
from pgjobs.sql_quoting import ascii_literal, identifier

HARMLESS = frozenset({
    "address_standardizer", "bloom", "btree_gin", "btree_gist", "citext", "cube", "dict_int", "earthdistance",
    "fuzzystrmatch", "hstore", "intarray", "isn", "lo", "ltree", "moddatetime", "pg_trgm", "pgcrypto", "postgis",
    "postgis_raster", "postgis_tiger_geocoder", "postgis_topology", "seg", "tablefunc", "unaccent", "uuid-ossp",
    "vector",
})  # fmt: skip
"""They add types and functions, and give their users no access to files, programs or other servers."""
OF_THE_SERVER = frozenset({
    *own_objects.EXTENSIONS, "adminpack", "amcheck", "apg_plan_mgmt", "aws_commons", "aws_lambda", "aws_s3", "file_fdw",
    "log_fdw", "pg_buffercache", "pg_repack", "pgaudit", "pgstattuple", "rds_tools", "sslinfo",
})  # fmt: skip
"""Tools of the previous server's administrators. If an object of the dump needs one, that object fails."""

# An extension's script resolves names in its own schema, and in those of the extensions that it requires.
_CREATE = """
DECLARE
  item text;
BEGIN
  IF NOT EXISTS (SELECT FROM pg_extension WHERE extname = {name}) THEN
    SELECT nspname || '.' || o.name INTO item FROM (
      SELECT pronamespace, proowner, proname FROM pg_proc UNION ALL
      SELECT oprnamespace, oprowner, oprname FROM pg_operator UNION ALL
      SELECT typnamespace, typowner, typname FROM pg_type WHERE typtype = 'd'
    ) o (place, owner, name) JOIN pg_namespace n ON n.oid = place JOIN pg_roles r ON r.oid = owner
    WHERE NOT rolsuper AND (nspname = {schema} OR place IN (SELECT extnamespace FROM pg_extension));
    IF FOUND THEN
      RAISE insufficient_privilege USING MESSAGE = format(
        'the script of the extension %s runs as a superuser and could call %s', {name}, item);
    END IF;
    EXECUTE {creation};
  END IF;
  FOR item IN
    SELECT CASE relkind WHEN 'S' THEN 'UPDATE ON ' ELSE 'INSERT ON ' END || c.oid::regclass::text
    FROM pg_extension JOIN pg_class c ON c.oid = ANY (extconfig) WHERE extname = {name}
  LOOP
    EXECUTE format('GRANT SELECT, %s TO %I', item, {role});
  END LOOP;
END"""


def creation(name: str, schema: str, role: str) -> str:
    """Return a statement for a superuser. The role may then add rows to tables such as ``spatial_ref_sys``."""
    statement = f"CREATE EXTENSION {identifier(name)} SCHEMA {identifier(schema)} CASCADE"
    block = _CREATE.format(
        name=ascii_literal(name),
        schema=ascii_literal(schema),
        role=ascii_literal(role),
        creation=ascii_literal(statement),
    )
    return f"DO {ascii_literal(block)}"

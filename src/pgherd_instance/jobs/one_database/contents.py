"""The objects that a database had before a load: sharing them, dropping them, and noticing that a file changed them.

The server's locks and counters show a change, so it makes no difference how the file has worded it.
"""

from __future__ import annotations

from typing import NamedTuple

from pgherd_instance.jobs.migration.login import Connection
from pgjobs.dumps import extensions, own_objects
from pgjobs.sql_quoting import ascii_literal

_OF_APPLICATION = f"""
SELECT d.classid, d.objid, o.type, o.identity
FROM pg_namespace n JOIN pg_depend d ON (refclassid, refobjid, deptype) = (n.tableoid, n.oid, 'n'),
  pg_identify_object(nullif(d.classid, 0), d.objid, 0) o
WHERE nspname !~ '^(pg_|(information_schema|{own_objects.WORK_SCHEMAS})$)' AND o.type <> 'extension'
  AND NOT (o.type IN ('function', 'view', 'type') AND o.identity ~ {ascii_literal(f"^({own_objects.HELPERS})([(]|$)")}
           AND nspowner IN (SELECT oid FROM pg_roles WHERE rolsuper))
  AND NOT (current_database() = 'postgres' AND o.identity ~ '^public[.]{own_objects.LOG_TABLES}$')
  AND NOT EXISTS (
    SELECT FROM pg_depend WHERE (classid, objid, objsubid) = (d.classid, d.objid, 0) AND deptype IN ('e', 'i'))
  AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (n.tableoid, n.oid, 'e'))"""  # noqa: S608
_DROP = f"""
DECLARE
  item record;
BEGIN
  FOR item IN {_OF_APPLICATION} ORDER BY d.objid LOOP
    IF EXISTS (SELECT FROM pg_depend WHERE classid = item.classid AND objid = item.objid) THEN
      EXECUTE format('DROP %s %s CASCADE', replace(item.type, ' object', ''), item.identity);
    END IF;
  END LOOP;
  FOR item IN
    SELECT c.oid::regclass AS name, x.added FROM pg_extension, unnest(extconfig, extcondition) x (oid, added)
      JOIN pg_class c ON c.oid = x.oid JOIN pg_roles r ON r.oid = relowner
    WHERE relkind = 'r' AND rolsuper AND extname IN ({", ".join(map(ascii_literal, sorted(extensions.HARMLESS)))})
  LOOP
    EXECUTE format('DELETE FROM ONLY %s %s', item.name, item.added);
  END LOOP;
  PERFORM lo_unlink(oid) FROM pg_largeobject_metadata;
END"""  # noqa: S608
EMPTYING = f"DO {ascii_literal(_DROP)}"
"""Drops the application's objects, and its rows in tables such as ``spatial_ref_sys``.

Schemas and extensions stay, because the manifest may have asked for them.
"""
_SHARE = """
DECLARE
  original oid = (SELECT oid FROM pg_roles WHERE rolname = {owner});
  item text;
BEGIN
  FOR item IN
    SELECT format('CREATE, TEMPORARY ON DATABASE %I', current_database()) UNION ALL
    SELECT format('ALL ON SCHEMA %I', nspname) FROM pg_namespace n
    WHERE nspname = 'public' OR nspowner = original AND nspname !~ {reserved}
      AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (n.tableoid, n.oid, 'e')) UNION ALL
    SELECT CASE relkind WHEN 'S' THEN 'ALL ON ' ELSE 'SELECT, INSERT, REFERENCES ON ' END || c.oid::regclass::text
    FROM pg_class c WHERE relowner = original AND relkind IN ('r', 'p', 'S') AND relpersistence <> 't'
      AND (relkind = 'S' OR (c.tableoid, c.oid) IN (SELECT classid, objid FROM ({objects}) o))
  LOOP
    EXECUTE format('GRANT %s TO %I', item, {stand_in});
  END LOOP;
  FOR item IN
    SELECT concat('IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace::text, ' GRANT ', privilege_type, ' ON ',
                  CASE defaclobjtype WHEN 'r' THEN 'TABLES' WHEN 'S' THEN 'SEQUENCES' ELSE 'SCHEMAS' END,
                  ' TO ', coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'))
    FROM pg_default_acl, aclexplode(defaclacl) WHERE defaclrole = original AND defaclobjtype IN ('r', 'S', 'n')
  LOOP
    EXECUTE format('ALTER DEFAULT PRIVILEGES FOR ROLE %I %s', {stand_in}, item);
  END LOOP;
END"""
_OBJECTS = """
SELECT tableoid, oid, relkind::text, oid::regclass::text, relnamespace::regnamespace::text, '' FROM pg_class
WHERE oid >= 16384 AND relkind IN ('r', 'p', 'v', 'm', 'f', 'S') AND relpersistence <> 't' UNION ALL
SELECT tableoid, oid, '', oid::regprocedure::text, '', hashtextextended(pg_get_functiondef(oid), 0)::text FROM pg_proc
WHERE oid >= 16384 AND prokind <> 'a' AND pg_has_role(proowner, 'MEMBER')
  AND NOT pg_is_other_temp_schema(pronamespace) UNION ALL
SELECT tableoid, oid, '', oid::regtype::text, '', typname::text FROM pg_type
WHERE oid >= 16384 AND typtype IN ('d', 'e')"""
_CHANGED_RELATIONS = """
SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND mode = 'AccessExclusiveLock' UNION
SELECT oid FROM pg_class WHERE pg_stat_get_xact_tuples_updated(oid) + pg_stat_get_xact_tuples_deleted(oid) > 0"""
_WRITTEN = """
SELECT DISTINCT relation FROM pg_locks
WHERE pid = pg_backend_pid() AND mode IN ('AccessExclusiveLock', 'RowExclusiveLock')
EXCEPT SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e'"""

_OF_EXTENSIONS = """
SELECT nspname::text FROM pg_catalog.pg_namespace o JOIN pg_catalog.pg_depend ON (classid, objid) = (o.tableoid, o.oid)
WHERE deptype = 'e' UNION
SELECT relname::text FROM pg_catalog.pg_extension JOIN pg_catalog.pg_class c ON c.oid = ANY (extconfig)"""


class Object(NamedTuple):
    """A relation, which has a ``kind``, or a function or type, which has a ``definition``. Names are quoted."""

    catalog: int
    oid: int
    kind: str
    name: str
    schema: str
    definition: str


def sharing(owner: str, stand_in: str) -> str:
    """Return the statement that lets the stand-in add to the owner's objects, with the owner's default privileges."""
    reserved = f"^(pg_|(information_schema|{'|'.join(own_objects.SCHEMAS)}|{own_objects.WORK_SCHEMAS})$)"
    names = {"owner": ascii_literal(owner), "stand_in": ascii_literal(stand_in), "reserved": ascii_literal(reserved)}
    return f"DO {ascii_literal(_SHARE.format(objects=_OF_APPLICATION, **names))}"


def objects(connection: Connection) -> set[Object]:
    """Return the objects that the session sees. This resets its ``search_path``."""
    connection.execute("SET search_path = pg_catalog, pg_temp")
    found = {Object(*row) for row in connection.execute(_OBJECTS)}
    connection.execute("RESET search_path")
    return found


def of_extensions(connection: Connection) -> set[str]:
    """Return the unquoted names of the schemas of extensions, and of their tables and sequences that dumps fill."""
    # Not through psycopg's cursor, because the file may have set an encoding that Python lacks.
    found = connection.pgconn.exec_(_OF_EXTENSIONS.encode())
    return {(found.get_value(row, 0) or b"").decode(errors="replace") for row in range(found.ntuples)}


def overwritten(connection: Connection, before: set[Object], after: set[Object]) -> list[str]:
    """Return the names of the objects that this transaction has dropped or altered, or whose rows it has changed."""
    changed = {oid for (oid,) in connection.execute(_CHANGED_RELATIONS)}
    return sorted(one.name for one in before if (one.oid in changed if one.kind else one not in after))


def written_tables(connection: Connection, after: set[Object]) -> list[Object]:
    """Return the tables that this transaction has created or filled, except those of extensions."""
    written = {oid for (oid,) in connection.execute(_WRITTEN)}
    return sorted(one for one in after if one.kind in ("r", "p") and one.oid in written)

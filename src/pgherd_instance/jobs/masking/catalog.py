"""Reads what a masked copy needs from the catalogs. The session's ``search_path`` must be ``pg_catalog``."""

from __future__ import annotations

from dataclasses import dataclass

from pgherd_instance.jobs.migration.login import Connection, split_names
from pgjobs.dumps import own_objects
from pgjobs.masking.protocol import Extension, Locale
from pgjobs.masking.tables import Catalog, Column, ForeignKey, Table
from pgjobs.sql_quoting import identifier

_OF_EXTENSION = "EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = ({0}.tableoid, {0}.oid, 'e'))"
_RELATIONS = f"""
SELECT c.oid, relkind, nspname, relname, coalesce(pg_partition_root(c.oid)::oid, c.oid)
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p', 'S', 'm') AND nspname !~ %(schemas)s AND NOT {_OF_EXTENSION.format("c")}
  AND (relkind <> 'm' OR relispopulated)
  AND NOT (current_database() = 'postgres' AND nspname = 'public' AND relname ~ %(logs)s)
ORDER BY nspname, relname"""  # noqa: S608
_NOT_COPIED = {
    "schemas": f"^(pg_.*|information_schema|{own_objects.WORK_SCHEMAS})$",
    "logs": f"^{own_objects.LOG_TABLES}$",
}
_SIZES = "SELECT oid, coalesce(pg_total_relation_size(oid), 0) FROM unnest(%s::oid[]) oid"
_COLUMNS = r"""
WITH RECURSIVE listing AS (
  SELECT conrelid, conkey, contypid FROM pg_constraint WHERE contype = 'c' AND oid >= 16384
    AND pg_get_constraintdef(oid) ~ '^CHECK \(+("[^"]+"|\w+)(\)::text)? = ANY \(+ARRAY\[[^]]*\][^ ]*$'
), partitioning AS (
  SELECT partrelid, attname FROM pg_partitioned_table
    JOIN pg_attribute ON (attrelid, attnum) = (partrelid, partattrs[0]) WHERE partstrat = 'l' AND partdefid = 0
), unique_inputs AS (
  SELECT refobjid, refobjsubid FROM pg_attrdef d
    JOIN pg_index ON indrelid = adrelid AND indisunique AND adnum = ANY (indkey[0:indnkeyatts - 1])
    JOIN pg_depend ON (classid, objid, refclassid, refobjid) = (d.tableoid, d.oid, 'pg_class'::regclass, adrelid)
), resolved (oid, base, modifier, is_required, is_enumerated) AS (
  SELECT oid, oid, -1, false, false FROM pg_type WHERE typtype <> 'd' UNION ALL
  SELECT d.oid, base, greatest(typtypmod, modifier), is_required OR typnotnull,
    is_enumerated OR d.oid IN (SELECT contypid FROM listing)
  FROM pg_type d JOIN resolved r ON typbasetype = r.oid
)
SELECT coalesce(pg_partition_root(attrelid)::oid, attrelid), attname,
  CASE WHEN typnamespace = 'pg_catalog'::regnamespace OR {of_extension} THEN typname ELSE '' END,
  typcategory, format_type(base, -1),
  min(nullif(greatest(atttypmod, modifier), -1) - 4) FILTER (WHERE base IN ('varchar'::regtype, 'bpchar'::regtype)),
  (SELECT enumlabel FROM pg_enum WHERE enumtypid = base ORDER BY enumsortorder LIMIT 1),
  bool_or(attnotnull OR is_required), bool_or(attgenerated <> ''), coalesce(bool_or(is_primary), false),
  bool_or(is_primary IS NOT NULL OR (attrelid, attnum) IN (TABLE unique_inputs)),
  bool_and(is_enumerated OR (attrelid, ARRAY[attnum]) IN (SELECT conrelid, conkey FROM listing)
    OR (coalesce(pg_partition_root(attrelid)::oid, attrelid), attname) IN (TABLE partitioning))
FROM pg_attribute JOIN resolved r ON r.oid = atttypid JOIN pg_type t ON t.oid = base, LATERAL (
  SELECT bool_or(indisprimary) AS is_primary FROM pg_index WHERE indrelid = attrelid AND indisunique
    AND (attnum = ANY (indkey[0:indnkeyatts - 1]) OR strpos(indexprs::text, format(':varattno %%s ', attnum)) > 0)) i
WHERE attrelid = ANY (%s::oid[]) AND attnum > 0 AND NOT attisdropped
GROUP BY 1, 2, 3, 4, base ORDER BY 1, min(attnum)""".format(of_extension=_OF_EXTENSION.format("t"))  # noqa: S608
_FOREIGN_KEYS = """
SELECT coalesce(pg_partition_root(conrelid)::oid, conrelid), coalesce(pg_partition_root(confrelid)::oid, confrelid),
  json_object_agg(own.attname, other.attname)
FROM pg_constraint c, unnest(conkey, confkey) pair (a, b), pg_attribute own, pg_attribute other
WHERE contype = 'f' AND conparentid = 0 AND (own.attrelid, own.attnum) = (conrelid, a)
  AND (other.attrelid, other.attnum) = (confrelid, b)
GROUP BY c.oid, conrelid, confrelid ORDER BY c.oid"""
# Views and foreign servers do not need an extension, because the copy can do without them.
_EXTENSIONS = """
SELECT extname, nspname, EXISTS (
  SELECT FROM pg_depend part
    JOIN pg_depend use ON (use.refclassid, use.refobjid, use.deptype) = (part.classid, part.objid, 'n'),
    pg_identify_object(use.classid, use.objid, 0) o
  WHERE (part.refclassid, part.refobjid, part.deptype) = (e.tableoid, e.oid, 'e')
    AND o.type !~ '^(rule|view|server|foreign|event trigger|extension)' AND o.identity !~ %s
    AND (use.classid, use.objid) NOT IN (SELECT classid, objid FROM pg_depend WHERE deptype IN ('e', 'i')))
FROM pg_extension e JOIN pg_namespace n ON n.oid = extnamespace WHERE extname <> 'plpgsql' ORDER BY e.oid"""
_OWN_USERS = rf"^({own_objects.HELPERS}|cron\.schedule_in_database)([(]|$)"
_DATABASE = """
SELECT pg_encoding_to_char(encoding), datcollate, datctype, datlocprovider,
  coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale', '')
FROM pg_database d WHERE datname = current_database()"""
_SEARCH_PATH = """
SELECT substr(setting, 13),
  CASE WHEN to_regnamespace(datdba::regrole::text) IS NOT NULL THEN pg_get_userbyid(datdba) END
FROM pg_database d LEFT JOIN (pg_db_role_setting CROSS JOIN unnest(setconfig) setting)
  ON setting ~ '^search_path=' AND setrole IN (0, datdba) AND setdatabase IN (0, d.oid)
WHERE datname = current_database() ORDER BY setrole DESC, setdatabase DESC LIMIT 1"""
_ROLE_POLICIES = "SELECT oid, polrelid FROM pg_policy WHERE 0 <> ALL (polroles)"
_OMITTED = f"""
SELECT kind, count FROM (VALUES
  ('large objects', (SELECT count(*) FROM pg_largeobject_metadata)),
  ('foreign servers', (SELECT count(*) FROM pg_foreign_server WHERE srvname <> 'pglog')),
  ('publications', (SELECT count(*) FROM pg_publication WHERE pubname !~ '^pgherd_')),
  ('subscriptions', (SELECT count(*) FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
    WHERE datname = current_database() AND subname !~ '^pgherd_')),
  ('event triggers', (SELECT count(*) FROM pg_event_trigger t
    WHERE evtname !~ '^pgherd_' AND NOT {_OF_EXTENSION.format("t")})),
  ('policies for roles', (SELECT count(*) FROM ({_ROLE_POLICIES}) p)),
  ('tables of extensions', (SELECT count(*) FROM pg_extension JOIN pg_class c ON c.oid = ANY (extconfig)
    WHERE relkind = 'r'))
) counts (kind, count) WHERE count > 0"""  # noqa: S608


@dataclass(frozen=True)
class Relation:
    """A table, a partition, a sequence or a filled materialized view. ``root`` is the OID of its topmost table."""

    oid: int
    kind: str
    schema: str
    name: str
    root: int

    @property
    def quoted(self) -> str:
        return identifier(self.schema, self.name)

    @property
    def is_table(self) -> bool:
        return self.kind in ("r", "p")


def relations(session: Connection) -> list[Relation]:
    """Return the application's relations."""
    return [Relation(*row) for row in session.execute(_RELATIONS.encode(), _NOT_COPIED)]


def read(session: Connection) -> Catalog:
    """Return the application's tables. A foreign table's rows are not the database's own, even in a partition."""
    found = [relation for relation in relations(session) if relation.is_table]
    oids = [relation.oid for relation in found]
    sizes = dict(session.execute(_SIZES, [oids]).fetchall())
    tables = {one.oid: Table(one.oid, one.schema, one.name) for one in found if one.root == one.oid}
    for relation in found:
        if table := tables.get(relation.root):
            if relation.kind == "r":
                table.parts[relation.quoted] = sizes[relation.oid]
            if relation.oid != table.oid:
                table.partitions.add(f"{relation.schema}.{relation.name}")
    for root, *fields in session.execute(_COLUMNS.encode(), [oids]):
        if root in tables:
            tables[root].columns[fields[0]] = Column(*fields)
    keys = [
        ForeignKey(tables[own].name, tables[other].name, columns)
        for own, other, columns in session.execute(_FOREIGN_KEYS)
        if own in tables and other in tables
    ]
    return Catalog(list(tables.values()), keys)


def extensions(session: Connection) -> tuple[Extension, ...]:
    found = session.execute(_EXTENSIONS, [_OWN_USERS])
    return tuple(Extension(name=name, schema=schema, is_needed=is_needed) for name, schema, is_needed in found)


def locale(session: Connection) -> Locale:
    [(encoding, collate, ctype, provider, name)] = session.execute(_DATABASE)
    icu, builtin = (name if provider == letter else "" for letter in "ib")
    return Locale(encoding=encoding, lc_collate=collate, lc_ctype=ctype, icu_locale=icu, builtin_locale=builtin)


def search_path(session: Connection) -> tuple[str, ...]:
    """Return the schemas of the database's owner; none for the default. In a copy, ``$user`` would be another role."""
    [(setting, own_schema)] = session.execute(_SEARCH_PATH)
    if setting is None and own_schema is None:
        return ()
    names = (own_schema if name == "$user" else name for name in split_names(setting or '"$user", public'))
    return tuple(filter(None, names))


def role_policies(session: Connection) -> list[tuple[int, int]]:
    """Return the OID of each policy that names roles, and that of its table."""
    return session.execute(_ROLE_POLICIES).fetchall()


def omitted(session: Connection) -> dict[str, int]:
    """Return the number of objects of each kind that no copy has."""
    return dict(session.execute(_OMITTED.encode()).fetchall())

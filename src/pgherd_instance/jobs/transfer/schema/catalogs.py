"""Tells whether the catalogs of a database have changed.

* :func:`fingerprint` is exact, and reads the catalogs that a dump of the definitions depends on.
* :func:`activity` reads only statistics. They arrive some seconds late, so they never decide about a switch.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple

from psycopg import sql

from pgherd_instance.jobs.transfer.servers.sides import Database
from pgjobs.transfer import PREFIX

# No dump contains temporary objects, TOAST tables or the transfer's own objects.
SCHEMAS = f"(SELECT oid FROM pg_namespace WHERE nspname !~ '^(pg_toast|pg_temp_|{PREFIX})')"  # noqa: S608
RELATIONS = f"(SELECT oid FROM pg_class WHERE relnamespace IN {SCHEMAS})"  # noqa: S608
CLASSES = f"pg_class x WHERE relnamespace IN {SCHEMAS} OR reloptions IS NOT NULL AND relpersistence <> 't'"
BY_SCHEMA = {
    "pg_namespace": "oid",
    "pg_type": "typnamespace",
    "pg_proc": "pronamespace",
    "pg_constraint": "connamespace",
    "pg_operator": "oprnamespace",
    "pg_collation": "collnamespace",
}
BY_RELATION = {
    "pg_attribute": "attrelid",
    "pg_attrdef": "adrelid",
    "pg_index": "indrelid",
    "pg_inherits": "inhrelid",
    "pg_rewrite": "ev_class",
    "pg_policy": "polrelid",
    "pg_sequence": "seqrelid",
    "pg_statistic_ext": "stxrelid",
}
WHOLE = """pg_extension pg_default_acl pg_cast pg_foreign_data_wrapper pg_foreign_server pg_foreign_table pg_language
pg_transform pg_conversion pg_am pg_opclass pg_opfamily pg_amop pg_amproc pg_ts_config pg_ts_config_map pg_ts_dict
pg_ts_parser pg_ts_template"""
ROWS = (
    *(f"{name} WHERE {column} IN {SCHEMAS}" for name, column in BY_SCHEMA.items()),
    *(f"{name} WHERE {column} IN {RELATIONS}" for name, column in BY_RELATION.items()),
    *WHOLE.split(),
    f"pg_trigger WHERE tgrelid IN {RELATIONS} AND tgname !~ '^{PREFIX}'",
    f"pg_enum WHERE enumtypid IN (SELECT oid FROM pg_type WHERE typnamespace IN {SCHEMAS})",  # noqa: S608
    "pg_description WHERE NOT EXISTS (SELECT FROM pg_class c WHERE c.oid = objoid AND relpersistence = 't')",
)
VERSIONS = "SELECT {}, count(*), sum(xmin::text::bigint) FROM {}"
CONTENT = "SELECT {}, count(*), sum(('x' || left(md5((to_jsonb(x) {})::text), 16))::bit(64)::bigint) FROM {}"
EVENT_TRIGGERS = f"pg_event_trigger x WHERE evtname !~ '^{PREFIX}'"
STORAGE = """relfilenode reltoastrelid relpages reltuples relallvisible relallfrozen relfrozenxid relminmxid
relhastriggers relhasindex relhassubclass relhasrules relhaspkey"""
"""Columns of ``pg_class`` that TRUNCATE, VACUUM, a refresh or the fence change, and that no dump shows."""
# Each catalog has an OID below 16384. Statistics, large objects and the owners of both change without DDL.
ACTIVITY = """
SELECT sum(changes) FILTER (WHERE name = ANY (%(own)s)), sum(changes) FILTER (WHERE name <> ALL (%(own)s)),
  pg_postmaster_start_time(), pg_conf_load_time(), CASE WHEN NOT current_setting('track_counts')::bool THEN now() END
FROM (
  SELECT relname::text, pg_stat_get_tuples_inserted(oid) + pg_stat_get_tuples_updated(oid)
    + pg_stat_get_tuples_deleted(oid)
  FROM pg_class WHERE oid < 16384 AND relkind = 'r'
    AND relname !~ '^pg_(statistic(_ext_data)?$|largeobject|shdepend|subscription|replication_origin)'
) c (name, changes)
"""
OF_TEMPORARY_OBJECTS = [*BY_SCHEMA, *BY_RELATION, "pg_class", "pg_depend", "pg_trigger", "pg_enum"]


@dataclass(frozen=True)
class Fingerprint:
    """A summary of the catalogs. It is equal to an earlier one if a dump would be."""

    others: tuple[object, ...]
    classes: object
    class_versions: object = field(compare=False)


class Activity(NamedTuple):
    """Counters that change with the catalogs.

    ``objects`` counts changes of the catalogs that temporary objects change too, and that a fingerprint covers.

    ``rest`` changes with the other catalogs, such as roles and publications, and with a reload or restart.
    """

    objects: int
    rest: tuple[object, ...]


def fingerprint(database: Database, previous: Fingerprint | None = None) -> Fingerprint:
    """Return the current fingerprint.

    ``previous`` saves reading the content of ``pg_class`` if no row of it has been replaced.
    """
    parts = [VERSIONS.format(number, rows) for number, rows in enumerate((CLASSES, *ROWS), 1)]
    # Silencing an event trigger replaces its row.
    parts.append(CONTENT.format(len(parts) + 1, "", EVENT_TRIGGERS))
    versions, *others = sorted(_rows(database, " UNION ALL ".join(parts)))
    if previous and previous.class_versions == versions:
        return Fingerprint(tuple(others), previous.classes, versions)
    without = sql.SQL("- {}::text[]").format(STORAGE.split()).as_string()
    return Fingerprint(tuple(others), _rows(database, CONTENT.format(0, without, CLASSES)), versions)


def activity(database: Database) -> Activity:
    objects, *rest = database.session.execute(ACTIVITY, {"own": OF_TEMPORARY_OBJECTS}).fetchall()[0]
    return Activity(objects, tuple(rest))


def _rows(database: Database, query: str) -> list[tuple[object, ...]]:
    # A prepared statement would keep the plan that it got for catalogs of another size.
    return database.session.execute(query.encode(), prepare=False).fetchall()

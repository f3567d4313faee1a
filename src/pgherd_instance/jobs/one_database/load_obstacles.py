"""Finds what keeps ``pgherd load`` from loading the dump of a database, so that the dump can name another way.

A load has only the privileges of the database's owner. Granting more would not be safe: whoever can write the tables of
pg_cron, pg_partman or TimescaleDB can run code as another role.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from pgherd_instance.jobs.migration.login import Connection
from pgjobs.dumps import extensions
from pgjobs.dumps.protocol import DumpArguments, DumpNotes, data_of

_IS_WHITELISTED = """extname::text IN (
  SELECT regexp_split_to_table(setting, '[ ,"]+') FROM pg_settings WHERE name = 'extwlist.extensions')"""
"""pgextwlist creates these as the superuser, even if they need none."""
_OF_SUPERUSER = f"""({_IS_WHITELISTED}
  OR extname NOT IN (SELECT name FROM pg_available_extension_versions WHERE NOT superuser))"""  # noqa: S608
"""The objects of other extensions belong to the role that creates them."""
_NOT_CREATED = f"""
SELECT extname::text FROM pg_extension
WHERE extname::text <> ALL (%(spared)s) AND extname <> 'plpgsql' AND {_OF_SUPERUSER}
  AND extname NOT IN (SELECT name FROM pg_available_extension_versions v WHERE to_jsonb(v) ->> 'trusted' = 'true')
  AND NOT {_IS_WHITELISTED}
ORDER BY 1"""  # noqa: S608
_PREPARATION = """
SELECT CASE WHEN nspname NOT IN ('public', 'pg_catalog')
    THEN format('CREATE SCHEMA IF NOT EXISTS %%I AUTHORIZATION %%s; ', nspname, datdba::regrole) ELSE '' END
  || format('CREATE EXTENSION IF NOT EXISTS %%I SCHEMA %%I CASCADE', extname, nspname)
FROM pg_extension e JOIN pg_namespace n ON n.oid = extnamespace, pg_database
WHERE extname::text = ANY (%s) AND datname = current_database() ORDER BY e.oid"""
"""The schemas belong to the database's owner, as if the load had created them."""
_WITH_ROWS = f"""
SELECT DISTINCT extname::text FROM pg_extension JOIN pg_class c ON c.oid = ANY (extconfig)
WHERE extname::text <> ALL (%(spared)s) AND {_OF_SUPERUSER}
  AND relkind = 'r' AND NOT has_table_privilege('public', c.oid, 'INSERT')"""  # noqa: S608
_IS_OWN = "NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid) = (o.tableoid, o.oid) AND deptype IN ('e', 'i'))"
_WITH_TABLES = f"""
SELECT DISTINCT extname::text FROM pg_class o
  JOIN pg_depend d ON (d.classid, d.objid, d.deptype) = ('pg_namespace'::regclass, relnamespace, 'e')
  JOIN pg_extension e ON e.oid = d.refobjid
WHERE relkind IN ('r', 'p') AND {_IS_OWN} AND {_OF_SUPERUSER}
  AND (%(tables)s::oid[] IS NULL OR o.oid = ANY (%(tables)s::oid[]))"""  # noqa: S608
_LANGUAGES = f"""
SELECT DISTINCT lanname::text FROM pg_proc o JOIN pg_language l ON l.oid = prolang
WHERE NOT lanpltrusted AND o.oid >= 16384 AND prokind <> 'a' AND {_IS_OWN}
  AND pronamespace <> ALL (%(omitted)s::text[]::regnamespace[]::oid[]) ORDER BY 1"""  # noqa: S608
_WRAPPERS = f"""
SELECT DISTINCT fdwname::text FROM pg_foreign_server o JOIN pg_foreign_data_wrapper w ON w.oid = srvfdw
WHERE srvname <> 'pglog' AND {_IS_OWN} ORDER BY 1"""  # noqa: S608
_HERE = "(SELECT oid FROM pg_database WHERE datname = current_database())"
_OMITTED = f"""
SELECT 'publications' FROM pg_publication WHERE pubname !~ '^pgherd_'
UNION SELECT 'subscriptions' FROM pg_subscription WHERE subdbid = {_HERE} AND subname !~ '^pgherd_'
UNION SELECT 'replication slots' FROM pg_replication_slots WHERE datoid = {_HERE} AND slot_name !~ '^pgherd_'
UNION SELECT 'the rows of materialized views (a load refreshes them)' FROM pg_matviews WHERE ispopulated
UNION SELECT 'tablespaces' FROM pg_class WHERE reltablespace <> 0 AND NOT relisshared ORDER BY 1"""  # noqa: S608
_SKIPPED = f"""
SELECT 'event triggers' FROM pg_event_trigger o WHERE evtname !~ '^pgherd_' AND {_IS_OWN}
UNION SELECT 'security labels' FROM pg_seclabel
UNION SELECT 'privileges on the functions of PostgreSQL' FROM pg_proc o
  LEFT JOIN pg_init_privs ON (classoid, objoid) = (o.tableoid, o.oid)
WHERE %(grants)s AND o.oid < 16384 AND proacl IS DISTINCT FROM initprivs ORDER BY 1"""  # noqa: S608


def of_database(
    session: Connection, arguments: DumpArguments, omitted_schemas: Collection[str], omitted_extensions: Collection[str]
) -> DumpNotes:
    """Return the notes on a dump of the whole database. The schemas' names are quoted."""
    values: dict[str, object] = {
        "spared": [*extensions.HARMLESS, *omitted_extensions],
        "omitted": list(omitted_schemas),
        "tables": None,
    }
    values |= {"grants": arguments.grants}

    def names(query: str) -> Iterator[str]:
        return (name for (name,) in session.execute(query.encode(), values))

    with_data = {*names(_WITH_TABLES), *(() if arguments.schema_only else names(_WITH_ROWS))}
    for_superuser = (
        *map(data_of, sorted(with_data)),
        *(f"functions in the language {name}" for name in names(_LANGUAGES)),
        *(f"servers of {name}" for name in names(_WRAPPERS)),
    )
    missing = tuple(names(_NOT_CREATED))
    # A load creates none of the harmless ones beside a function of another role, such as that of plprofiler.
    statements = session.execute(_PREPARATION, [[*missing, *extensions.HARMLESS]]) if missing else ()
    preparation = "; ".join(statement for (statement,) in statements)
    return DumpNotes(
        extensions=missing,
        preparation=preparation,
        for_superuser=for_superuser,
        omitted=tuple(names(_OMITTED)),
        skipped=tuple(names(_SKIPPED)),
    )


def of_tables(session: Connection, tables: Collection[int]) -> DumpNotes:
    """Return the notes on a dump of these tables, such as the chunks of a hypertable."""
    found = session.execute(_WITH_TABLES.encode(), {"tables": list(tables)})
    return DumpNotes(for_superuser=tuple(data_of(name) for (name,) in found))

"""Dumps one database without pgherd's objects, so that any PostgreSQL can load it."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from psycopg.conninfo import make_conninfo

from pgarchive.codec.compression import METHODS, compress
from pgherd_instance.jobs.migration.login import Connection
from pgherd_instance.jobs.one_database import load_obstacles
from pgherd_instance.jobs.one_database.server import Server, output
from pgjobs import spilo_objects
from pgjobs.dumps import own_objects
from pgjobs.dumps.column_versions import without_versions
from pgjobs.dumps.protocol import DumpArguments, DumpFormat, DumpNotes
from pgjobs.sql_quoting import identifier

_OMITTED = ("--no-publications", "--no-subscriptions", "--no-tablespaces")
_EXCLUDES_EXTENSIONS_SINCE = 170000
# A schema with any object of the application is dumped. Before 15, pg_depend has rows without a class.
_HELPER_SCHEMAS = """
SELECT nspname FROM pg_namespace n JOIN pg_roles r ON r.oid = nspowner
  JOIN pg_depend d ON refclassid = n.tableoid AND refobjid = n.oid, pg_identify_object(nullif(classid, 0), objid, 0) o
WHERE rolsuper AND nspname <> 'public'
GROUP BY nspname
HAVING bool_and(o.type IN ('function', 'view', 'type') AND o.identity ~ ('^(' || %s || ')([(]|$)'))"""
_UNUSED_EXTENSIONS = """
SELECT extname FROM pg_extension e WHERE extname = ANY (%s) AND NOT EXISTS (
  SELECT FROM pg_depend part
    JOIN pg_depend use ON (use.refclassid, use.refobjid, use.deptype) = (part.classid, part.objid, 'n')
    LEFT JOIN pg_rewrite rule ON (rule.tableoid, rule.oid) = (use.classid, use.objid)
  WHERE (part.refclassid, part.refobjid, part.deptype) = (e.tableoid, e.oid, 'e')
    AND (pg_identify_object(nullif(use.classid, 0), use.objid, 0)).identity !~ 'metric_helpers[.]'
    AND coalesce(ev_class, use.objid) NOT IN (SELECT objid FROM pg_depend WHERE deptype = 'e'))"""
_ONLY_LOGS_USE_FILES = """
SELECT FROM pg_foreign_server s JOIN pg_foreign_data_wrapper w ON w.oid = srvfdw
  LEFT JOIN pg_foreign_table ON ftserver = s.oid LEFT JOIN pg_class c ON c.oid = ftrelid
WHERE fdwname = 'file_fdw' AND current_database() = 'postgres'
HAVING every(srvname = 'pglog' AND srvacl IS NULL AND coalesce(relname ~ ('^' || %s || '$'), false))"""
_LOG_SERVER = re.compile(
    rb"^--\n-- Name: pglog; Type: SERVER.*\n--\n\nCREATE SERVER pglog .*;\n+(ALTER SERVER pglog .*;\n+)?", re.MULTILINE
)
_USES_OF_CRON = """
SELECT FROM cron.job UNION ALL
SELECT FROM pg_depend d, pg_identify_object(nullif(classid, 0), objid, 0) o
WHERE (refclassid, refobjid, deptype) = ('pg_namespace'::regclass, 'cron'::regnamespace, 'n')
  AND o.identity !~ '^cron[.]schedule_in_database[(]' AND o.type <> 'extension'
  AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (d.classid, d.objid, 'e'))"""
_CRON_HELPER = re.compile(rb"^CREATE (FUNCTION cron\.schedule_in_database\()", re.MULTILINE)
"""The image of the target has created this function too."""
_DUMPED_TABLE = re.compile(rb"^-- TOC entry \d+ \(class 1259 OID (\d+)\)", re.MULTILINE)
_DESCENDANTS = """
WITH RECURSIVE found (oid) AS (
  SELECT inhrelid FROM pg_inherits WHERE inhparent = ANY (%s::oid[])
  UNION SELECT inhrelid FROM pg_inherits JOIN found ON inhparent = found.oid)
SELECT c.oid, nspname, relname FROM found JOIN pg_class c USING (oid) JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p', 'f')"""
_FIRST_CONTENT = re.compile(rb"^(?:COPY|CREATE (?!SCHEMA|EXTENSION))|\Z", re.MULTILINE)


def content(server: Server, arguments: DumpArguments) -> Iterator[bytes]:
    """Return the dump in pieces. Both this call and the iteration raise InstanceError."""
    return with_notes(server, arguments)[1]


def with_notes(server: Server, arguments: DumpArguments) -> tuple[DumpNotes, Iterator[bytes]]:
    """Like :func:`content`, with what a load cannot do."""
    with server.session(arguments.database, "dump") as session:
        schemas = helper_schemas(session)
        extensions = [name for (name,) in session.execute(_UNUSED_EXTENSIONS, [list(own_objects.EXTENSIONS)])]
        if (
            identifier(spilo_objects.SCHEMA) in schemas
            and session.execute(spilo_objects.ONLY_SPILO_USES_PYTHON).rowcount
        ):
            extensions.append(spilo_objects.PYTHON)
        if _has_idle_cron(session):
            schemas.append("cron")
            extensions.append("pg_cron")
        has_log_server = session.execute(_ONLY_LOGS_USE_FILES, [own_objects.LOG_TABLES]).rowcount
        version = session.info.server_version
        omitted = [*extensions, "file_fdw"] if has_log_server else extensions
        notes = load_obstacles.of_database(session, arguments, schemas, omitted)
    options = [f"--exclude-schema={pattern}" for pattern in (*schemas, own_objects.WORK_SCHEMAS)]
    if version >= _EXCLUDES_EXTENSIONS_SINCE:
        options += [f"--exclude-extension={name}" for name in extensions]
    keywords = {**server.superuser, "dbname": arguments.database, "options": "-c role=none"}
    password = keywords.pop("password")
    options += [*_options(arguments), f"--dbname={make_conninfo('', **keywords)}"]
    command = [str(server.programs / "pg_dump"), *options]
    if arguments.tables:
        definitions = b"".join(output([*command, "--schema-only", "--format=plain", "--verbose"], password=password))
        notes, descendants = _descendants(server, arguments, definitions)
        command += [f"--table={name}" for name in descendants]
    pieces = output(command, password=password)
    if arguments.format is DumpFormat.CUSTOM:
        return notes, pieces
    if has_log_server:
        pieces = _edited(pieces, _LOG_SERVER, b"")
    if notes.has_data_of("pg_cron"):
        pieces = _edited(pieces, _CRON_HELPER, rb"CREATE OR REPLACE \1")
    pieces = without_versions(_portable(pieces, omitted))
    return notes, compress(METHODS["gzip"], None, pieces) if arguments.format is DumpFormat.GZIP else pieces


def helper_schemas(session: Connection) -> list[str]:
    """Return the quoted names of the schemas that hold only helper objects."""
    return [identifier(name) for (name,) in session.execute(_HELPER_SCHEMAS, [own_objects.HELPERS])]


def _has_idle_cron(session: Connection) -> bool:
    """True if the database has pg_cron only because the image has created it."""
    if not session.execute("SELECT FROM pg_extension WHERE extname = 'pg_cron'").rowcount:
        return False
    return not session.execute(_USES_OF_CRON).rowcount


def _descendants(server: Server, arguments: DumpArguments, definitions: bytes) -> tuple[DumpNotes, list[str]]:
    """Return the notes, and the dumped tables' partitions and children, which pg_dump includes only since 16."""
    parents = [int(oid) for oid in _DUMPED_TABLE.findall(definitions)]
    with server.session(arguments.database, "dump") as session:
        found = session.execute(_DESCENDANTS, [parents]).fetchall()
        notes = load_obstacles.of_tables(session, [*parents, *(oid for oid, *_ in found)])
    return notes, [".".join(map(identifier, names)) for _, *names in found]


def _options(arguments: DumpArguments) -> Iterator[str]:
    yield from (*_OMITTED, "--no-password", "--strict-names", "--lock-wait-timeout=60s")
    yield from (f"--table={pattern}" for pattern in arguments.tables)
    if arguments.database == "postgres":
        yield f"--exclude-table=public.{own_objects.LOG_TABLES}"
    if arguments.format is DumpFormat.CUSTOM:
        yield "--format=custom"
    if arguments.schema_only:
        yield "--schema-only"
    if not arguments.owners:
        yield "--no-owner"
    if not arguments.grants:
        yield "--no-privileges"


def _edited(pieces: Iterator[bytes], statement: re.Pattern[bytes], replacement: bytes) -> Iterator[bytes]:
    """Replace the statement of a helper object that pg_dump cannot exclude. It comes before any rows."""
    head = b""
    for piece in pieces:
        head += piece
        if b"\n-- Data for Name: " in head:
            break
    yield statement.sub(replacement, head, count=1)
    yield from pieces


def _portable(pieces: Iterator[bytes], extensions: Sequence[str]) -> Iterator[bytes]:
    """Remove a setting that servers before 17 reject, and the extensions that their pg_dump cannot exclude."""
    names = "|".join(extensions)
    unwanted = (
        r"^SET transaction_timeout = 0;\n"
        rf"|^--\n-- Name: .*\n--\n\n(CREATE EXTENSION IF NOT EXISTS|COMMENT ON EXTENSION) ({names}) .*;\n+"
    )
    head = next(pieces, b"")
    end = next(_FIRST_CONTENT.finditer(head)).start()
    yield re.sub(unwanted.encode(), b"", head[:end], flags=re.MULTILINE) + head[end:]
    yield from pieces

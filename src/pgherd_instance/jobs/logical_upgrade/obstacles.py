"""Finds objects that logical replication would lose or break, each with a fix.

These checks add to those of every upgrade (:mod:`pgherd_instance.postgres.obstacles`). They skip the objects of the
last logical upgrade, which are dropped before the next one begins.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from psycopg import sql

from pgherd_instance.config import output_plugins
from pgherd_instance.jobs.bootstrap.upgrade_objects import NAME
from pgherd_instance.jobs.logical_upgrade import publisher
from pgherd_instance.jobs.logical_upgrade.publisher import connected
from pgherd_instance.postgres import private_settings, sessions
from pgherd_instance.postgres.obstacles import Obstacle, in_database
from pgherd_instance.postgres.sessions import Session
from pgherd_instance.replication import limits, publishable
from pgherd_instance.system.lock import SLOTS
from pgjobs.declared import NOTHING, Declared

IN_PLACE = "upgrade in place: pgherd upgrade without --strategy"
SETTING = "SELECT name, setting FROM pg_catalog.pg_settings WHERE name = ANY (%s)"
USED_SLOTS = "SELECT count(*) FROM pg_catalog.pg_replication_slots WHERE NOT pg_catalog.starts_with(slot_name, %s)"
OTHER_SLOTS = """
SELECT slot_name FROM pg_catalog.pg_replication_slots
WHERE slot_type = 'logical' AND NOT temporary AND NOT pg_catalog.starts_with(slot_name, %s) ORDER BY 1
"""
SUBSCRIPTIONS = "SELECT subname FROM pg_catalog.pg_subscription WHERE subname <> %s ORDER BY 1"
SPARE = 2
"""Number of slots and WAL senders that must stay free."""
BOUND_OWNERS = """
SELECT c.oid::regclass::text FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_roles AS r ON r.oid = c.relowner
WHERE c.relkind = 'r' AND c.relrowsecurity AND c.relforcerowsecurity AND NOT (r.rolsuper OR r.rolbypassrls) ORDER BY 1
"""
UNLOGGED = """
SELECT n.nspname, c.relname
FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
WHERE c.relkind = 'r' AND c.relpersistence = 'u' AND n.nspname <> %s ORDER BY 1, 2
"""
PROGRAMS = "SELECT setting FROM pg_catalog.pg_config WHERE name = 'BINDIR'"
NEEDED_LIBRARIES = """
SELECT DISTINCT probin FROM pg_catalog.pg_proc WHERE probin IS NOT NULL AND oid IN (
    SELECT amhandler::oid FROM pg_catalog.pg_am UNION ALL SELECT typinput::oid FROM pg_catalog.pg_type
    UNION ALL SELECT evtfoid FROM pg_catalog.pg_event_trigger WHERE evtenabled <> 'D') ORDER BY 1
"""
"""Those that a subscriber loads to write rows or to run DDL."""


def find(conninfo: str, target: int, declared: Declared = NOTHING) -> Iterator[Obstacle]:
    """Yield the obstacles. ``conninfo`` connects to the primary as superuser. Raises psycopg.Error."""
    databases = publisher.databases(conninfo)
    with connected(conninfo, "postgres") as server:
        yield from _of_the_server(server, len(databases), declared)
    for database in databases:
        with connected(conninfo, database) as server:
            yield from _of_database(server, database)
            yield from _of_subscriber(server, database, target)
            yield from _of_libraries(server, database)
            yield from _of_rollback(server, database)


def _of_the_server(server: Session, databases: int, declared: Declared) -> Iterator[Obstacle]:
    names = ["max_replication_slots", "max_wal_senders", "wal_level", output_plugins.PARAMETER]
    settings = {str(name): str(value) for name, value in server.execute(SETTING, (names,)).fetchall()}
    if settings["wal_level"] != "logical":
        yield Obstacle(
            f"wal_level is {settings['wal_level']}",
            "spec.postgresql.parameters.wal_level: logical, which restarts each member once",
        )
    for plugin in output_plugins.forbidden(settings, ["pgoutput"]):
        fix = f"add it to spec.postgresql.parameters.{output_plugins.PARAMETER}"
        yield Obstacle(f"the server forbids the plugin {plugin}", fix)
    needed = databases + 1 + SPARE + sessions.value(server, USED_SLOTS, SLOTS)
    for name in names[:2]:
        if int(settings[name]) < needed:
            yield Obstacle(
                f"{name} is {settings[name]}, and {needed} are needed for {databases} databases",
                f'spec.postgresql.parameters.{name}: "{needed}", which restarts each member once',
            )
    for (slot,) in server.execute(OTHER_SLOTS, (SLOTS,)).fetchall():
        drop = declared.removal_of_slot(slot, "drop it")
        yield Obstacle(f"the logical replication slot {slot} would be lost", f"{drop}, or {IN_PLACE}")
    for (name,) in server.execute(SUBSCRIPTIONS, (NAME,)).fetchall():
        yield Obstacle(f"the subscription {name} would be lost", f"drop it, or {IN_PLACE}")


def _of_database(server: Session, database: str) -> Iterator[Obstacle]:
    yield from publisher.try_publishing(server, database)
    for schema, table in server.execute(UNLOGGED, (NAME,)).fetchall():
        logged = sql.SQL("ALTER TABLE {} SET LOGGED").format(sql.Identifier(schema, table))
        yield Obstacle(
            f"the unlogged table {schema}.{table} of database {database} would be empty",
            f"{in_database(database, logged.as_string(server))}, or {IN_PLACE}",
        )
    if count := limits.count_large_objects(server):
        yield Obstacle(f"changes to {count} large objects of database {database} would not be replicated", IN_PLACE)
    for trigger, change in limits.firing_triggers(server):
        yield Obstacle(
            f"the trigger {trigger} in database {database} would fire for replicated rows, too",
            f"{in_database(database, change)}, or {IN_PLACE}",
        )
    for extension in limits.extensions(server):
        if extension in limits.UNSUPPORTED_EXTENSIONS:
            yield Obstacle(f"logical replication does not support the tables of {extension} in {database}", IN_PLACE)


def _of_subscriber(server: Session, database: str, target: int) -> Iterator[Obstacle]:
    """Yield what would stop or falsify the changes in the new version, which has the same tables and settings."""
    refused = {problem.oid for problem in publishable.problems(server)}
    for oid, kind in limits.ambiguous_tables(server).items():
        if oid in refused:
            continue
        table = f"{sessions.value(server, 'SELECT %s::oid::regclass::text', oid)} of database {database}"
        problem = f"the table {table} has no key, and different values of its type {kind} can be equal"
        yield Obstacle(f"{problem}, so a change could reach the wrong row", f"add a primary key, or {IN_PLACE}")
    for (table,) in server.execute(BOUND_OWNERS).fetchall() if target >= limits.APPLIES_AS_TABLE_OWNER_SINCE else ():
        yield Obstacle(f"forced row security would refuse the changes of {table} in database {database}", IN_PLACE)
    for name, value in limits.misreading_settings(server):
        fix = f"ALTER ROLE {sql.Identifier(server.info.user).as_string()} SET {name} = {value}, or {IN_PLACE}"
        yield Obstacle(f"with its value of {name}, database {database} would misread replicated rows", fix)


def _of_libraries(server: Session, database: str) -> Iterator[Obstacle]:
    """Yield the libraries that the data needs, and that a subscriber leaves out because of their workers."""
    programs = Path(sessions.value(server, PROGRAMS))
    preloaded = private_settings.installed(programs, sessions.value(server, "SHOW shared_preload_libraries"))
    for name in private_settings.installed(programs, *(file for (file,) in server.execute(NEEDED_LIBRARIES))):
        if name in preloaded and private_settings.starts_workers(name, programs):
            yield Obstacle(f"database {database} needs the library {name}, whose workers would run twice", IN_PLACE)


def _of_rollback(server: Session, database: str) -> Iterator[Obstacle]:
    """Yield what would falsify the changes that this version receives after the upgrade."""
    if not limits.can_be_misled(server):
        return
    for index in limits.misleading_indexes(server):
        fix = "update to the latest minor version" if index.is_valid else in_database(database, index.drop)
        yield Obstacle(f"{index} of database {database} could make a rollback lose changes", f"{fix}, or {IN_PLACE}")

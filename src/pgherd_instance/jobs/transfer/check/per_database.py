"""The part of :mod:`check` that examines one database and its place at the target."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import psycopg
from psycopg import sql

from pgarchive.system.progress import readable
from pgdiagnosis.units import counted
from pgherd_instance.jobs.transfer.check import other_transfers
from pgherd_instance.jobs.transfer.properties.new_database import LOCALE
from pgherd_instance.jobs.transfer.rows import direct
from pgherd_instance.jobs.transfer.schema import triggers, views
from pgherd_instance.jobs.transfer.servers import left_out, services, tables
from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgherd_instance.jobs.transfer.servers.tables import Table
from pgherd_instance.postgres.obstacles import Obstacle, in_database
from pgherd_instance.replication import limits
from pgjobs.transfer import PREFIX, TransferRequest

ObstacleOrNote = Obstacle | str
"""A string is a note."""
DUMP = "pass --method dump"
OWNER = "SELECT pg_has_role(datdba, 'USAGE'), datdba::regrole::text FROM pg_database WHERE datname = current_database()"
BYPASSES = "SELECT quote_ident(rolname), rolsuper OR rolbypassrls FROM pg_roles WHERE rolname = current_user"
HASHED_BY_ENUM = """
SELECT partrelid FROM pg_partitioned_table, unnest(partclass) class JOIN pg_opclass o ON o.oid = class
WHERE partstrat = 'h' AND opcintype = 'anyenum'::regtype
"""
USER_OBJECTS = """
SELECT n.nspname, o.name FROM (
  SELECT oid, relnamespace, relname FROM pg_class UNION ALL SELECT oid, pronamespace, proname FROM pg_proc
) o (oid, schema, name) JOIN pg_namespace n ON n.oid = o.schema WHERE n.nspname !~ %s AND o.oid <> ALL (%s::oid[])
  AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = o.oid AND deptype IN ('e', 'i')) LIMIT 1
"""
SERVICE_SCHEMAS = """
SELECT nspname::text, pg_get_userbyid(nspowner)::text FROM pg_namespace n WHERE nspname !~ %s AND nspname <> 'public'
  AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = n.tableoid AND objid = n.oid AND deptype = 'e') ORDER BY 1
"""
COLLATIONS = """
SELECT DISTINCT collname::text FROM pg_attribute JOIN pg_collation c ON c.oid = attcollation
WHERE attrelid = ANY (%s::oid[]) AND collnamespace = 'pg_catalog'::regnamespace AND NOT attisdropped
"""
FOREIGN_LARGE_OBJECTS = """
SELECT DISTINCT lomowner::regrole::text FROM pg_largeobject_metadata WHERE NOT pg_has_role(lomowner, 'USAGE')
"""
SUBSCRIPTIONS = """
SELECT subname FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid
WHERE datname = current_database() AND subenabled AND strpos(subname, %s) <> 1
"""
CONSUMERS = """
SELECT slot_name FROM pg_replication_slots
WHERE database = current_database() AND strpos(slot_name, %s) <> 1 AND slot_name !~ '_sync_'
"""


def find(request: TransferRequest, link: Link) -> Iterator[ObstacleOrNote]:
    yield from of_source(request, link.source)
    yield from other_transfers.findings_at_target(link.source, link.target)
    yield from _of_target(link)
    if request.replicates:
        yield from _of_subscribers(request, link)
    yield from _of_extensions(link)


def of_exclusions(request: TransferRequest, sources: Sequence[Database]) -> Iterator[ObstacleOrNote]:
    """Report the exclusions that match no object.

    A name that matches nothing is probably misspelled. Once the copy has begun, the object may have been dropped.
    """
    unknown = {f"schema {name}" for name in request.exclude_schemas}
    unknown |= {f"table {name}" for name in request.exclude_tables}
    for source in sources:
        if unknown:
            unknown -= {cause.name for cause in left_out.causes(source)}
    for name in sorted(unknown):
        problem = f"no moved database has the {name}"
        yield problem if sources[0].has_state() else Obstacle(problem, f"correct --exclude-{name.partition(' ')[0]}")


def of_source(request: TransferRequest, source: Database) -> Iterator[ObstacleOrNote]:
    """Yield the obstacles and notes that do not depend on the target."""
    found = tables.read(source)
    sizes = tables.sizes(source)
    sequences = counted(len(tables.sequences(source)), "sequence")
    counts = f"{counted(len(sizes), 'table')}, {sequences}, {readable(sum(sizes.values()))}"
    yield f"database {source.name}: {counts}"
    yield from other_transfers.obstacles_at_source(source)
    yield from _of_rights(source, found)
    for name in limits.extensions(source.session):
        if name in limits.UNSUPPORTED_EXTENSIONS:
            yield Obstacle(f"the tables of the extension {name} cannot be moved", "use its own migration tools")
    yield from _of_service(source)
    yield from triggers.check(request, source)
    for trigger, change in limits.firing_triggers(source.session, [table.oid for table in found]):
        yield Obstacle(f"the trigger {trigger} would fire for copied rows, too", in_database(source.name, change))
    for (name,) in source.run(SUBSCRIPTIONS, source.server.name).fetchall():
        disable = sql.SQL("ALTER SUBSCRIPTION {} DISABLE").format(sql.Identifier(name)).as_string()
        yield Obstacle(
            f"the subscription {name} would keep writing after the switch", in_database(source.name, disable)
        )
    for (name,) in source.run(CONSUMERS, PREFIX).fetchall():
        yield f"the replication slot {name} is not moved; its consumer needs a new one"
    if count := sum(is_materialized for _, is_materialized, *_ in tables.moved(source, views.VIEWS)):
        yield f"the switch refreshes {counted(count, 'materialized view')} of {source.name} from their tables"
    if request.replicates:
        yield from _of_unreplicated(source, found, sizes)
        yield from _of_misleading_indexes(request, source, found)
    yield from _of_hashed(source, found)
    yield from (f"the copy and the switch wait for {one}" for one in tables.prepared_transactions(source))


def _of_rights(source: Database, found: Sequence[Table]) -> Iterator[ObstacleOrNote]:
    ((user, bypasses),) = source.run(BYPASSES).fetchall()
    ((owns_database, owner),) = source.run(OWNER).fetchall()
    foreign = [table for table in found if not (table.is_owned or table.of_extension)]
    reserved = services.reserved(source, {table.owner for table in foreign})
    yield from _of_reserved(user, [table for table in foreign if table.owner in reserved], found)
    owned = {table.owner: f"the table {table.name}" for table in foreign if table.owner not in reserved}
    owned |= {role: "large objects" for (role,) in source.run(FOREIGN_LARGE_OBJECTS).fetchall()}
    owned |= {} if owns_database else {owner: f"database {source.name}"}
    for role, what in owned.items():
        yield Obstacle(f"{user} lacks the rights of {role}, the owner of {what}", f"GRANT {role} TO {user}")
    for table in found:
        if table.hides_rows and not bypasses and table.owner not in reserved:
            yield Obstacle(f"row security hides rows of {table.name} from {user}", f"ALTER ROLE {user} BYPASSRLS")


def _of_reserved(user: str, reserved: Sequence[Table], found: Sequence[Table]) -> Iterator[ObstacleOrNote]:
    """Refuse the tables that belong to the service.

    The writes to such a table cannot be stopped, and no user can get its owner's rights.
    """
    mixed = {table.parts[0] for table in set(found) - set(reserved)} | {"public"}
    for table in reserved:
        schema = table.parts[0]
        what, name = ("table", ".".join(table.parts)) if schema in mixed else ("schema", schema)
        problem = f"the {what} {name} belongs to the service, which does not give {user} the rights of its owner"
        yield Obstacle(problem, f"pass --exclude-{what} {name}, and copy what you need of it with pg_dump")


def _of_service(source: Database) -> Iterator[ObstacleOrNote]:
    schemas = source.run(SERVICE_SCHEMAS, tables.ignored(source)).fetchall()
    reserved = services.reserved(source, {owner for _, owner in schemas})
    for name, owner in schemas:
        if owner in reserved:
            yield f"the schema {name} of the service's role {owner} moves too, unless you pass --exclude-schema {name}"


def _of_target(link: Link) -> Iterator[ObstacleOrNote]:
    source = link.source
    target = link.target
    encoding = source.value(LOCALE, source.name)
    if target.exists() and not target.has_state():
        helpers = [oid for cause in left_out.causes(target) for _, oid in cause.objects]
        if row := target.run(USER_OBJECTS, tables.ignored(target), helpers).fetchone():
            fix = f"drop that database, or choose another name: --database {source.name}=NAME"
            yield Obstacle(f"{target} is not empty: it has {tables.name_of(*row)}", fix)
        if (there := target.value(LOCALE, target.name)) != encoding:
            fix = "drop it and remove it from the manifest, so that it is created like the source"
            yield Obstacle(f"{target} has the encoding {there}, and the source has {encoding}", fix)
    known = {name for (name,) in target.server.rows("SELECT DISTINCT collname::text FROM pg_collation")}
    for (name,) in source.run(COLLATIONS, [table.oid for table in tables.read(source)]).fetchall():
        if name not in known:
            yield Obstacle(f"{target.server} lacks the collation {name}", "use a target image that has it")


def _of_subscribers(request: TransferRequest, link: Link) -> Iterator[ObstacleOrNote]:
    """Yield what would stop the replicated changes, or falsify them."""
    target = link.target
    for side in (target, *([link.source] if request.way_back else [])):
        with side.server.connect(side.name if side.exists() else "") as session:
            ((user, bypasses),) = session.execute(BYPASSES).fetchall()
            for name, value in limits.misreading_settings(session):
                fix = f"ALTER ROLE {user} SET {name} = {value}"
                yield Obstacle(f"with its value of {name}, {side.server} would misread replicated rows", fix)
        if side is target and not bypasses:
            for table in (one for one in tables.replicated(link.source) if one.hides_rows):
                problem = f"row security keeps {user} from writing the rows of {table.name} in {target.server}"
                yield Obstacle(problem, f"ALTER ROLE {user} BYPASSRLS")


def _of_misleading_indexes(
    request: TransferRequest, source: Database, found: Sequence[Table]
) -> Iterator[ObstacleOrNote]:
    """Report the indexes that disturb a subscriber. An invalid one is not copied, so it affects only the way back."""
    replicated = {table.parts: table.name for table in found if not table.unreplicated}
    for index in limits.misleading_indexes(source.session):
        if index.table not in replicated:
            continue
        if index.is_valid:
            yield f"the table {replicated[index.table]} is compared while writes are stopped, because of {index}"
        elif request.way_back and limits.can_be_misled(source.session):
            yield Obstacle(f"{index} would stop the way back", in_database(source.name, index.drop))


def _of_hashed(source: Database, found: Sequence[Table]) -> Iterator[ObstacleOrNote]:
    """Refuse the tables that are partitioned by the hash of an enum.

    The hash of an enum's value depends on its OID, which differs at the target.
    """
    hashed = {oid for (oid,) in source.run(HASHED_BY_ENUM).fetchall()}
    for table in (one for one in found if one.oid in hashed):
        problem = f"{table.name} is partitioned by the hash of an enum, so the target has other partitions for its rows"
        fix = f"pass --exclude-table {'.'.join(table.parts)}, and copy it with pg_dump --load-via-partition-root"
        yield Obstacle(problem, fix)


def _of_extensions(link: Link) -> Iterator[ObstacleOrNote]:
    source = link.source
    server = link.target.server
    staying = left_out.causes(source)
    for name, oid in left_out.extensions(source).items():
        if name in limits.UNSUPPORTED_EXTENSIONS:
            continue
        drop = in_database(source.name, sql.SQL("DROP EXTENSION {}").format(sql.Identifier(name)).as_string())
        if source.server.is_local:  # the operator would create a declared extension again
            drop = f"remove {name} from the manifest if it is declared there, and then {drop}"
        if causes := [cause for cause in staying if (left_out.EXTENSION, oid) in cause.objects]:
            needing = {
                oid for cause in causes if cause.reason is left_out.Reason.UNAVAILABLE for oid in cause.needed_by
            }
            if names := sorted(".".join(one.parts) for one in tables.read(source) if one.oid in needing):
                problem = f"{server} lacks the extension {name}, which the table {names[0]} needs"
                yield Obstacle(problem, f"install it there, or pass --exclude-table {names[0]}")
        elif not link.target.has_state() and (error := _refusal(link.target, name)):
            reason = error.diag.message_primary or type(error).__name__
            # dfmgr.c loads libraries. Other errors can depend on the database or on a concurrent session.
            if error.diag.source_file == "dfmgr.c" or "shared_preload_libraries" in str(error):
                problem = f"{server} cannot create the extension {name}: {reason}"
                yield Obstacle(problem, f"install or preload its libraries there, or {drop}")
            else:
                yield f"the extension {name} could not be tried in {server}: {reason}"


def _refusal(target: Database, extension: str) -> psycopg.Error | None:
    """Create the extension and roll that back. A server also lists extensions whose library it cannot load."""
    with target.server.connect(target.name if target.exists() else "") as session:
        try:
            with session.transaction(force_rollback=True):
                session.execute("SET LOCAL search_path = public")
                session.execute(sql.SQL("CREATE EXTENSION IF NOT EXISTS {} CASCADE").format(sql.Identifier(extension)))
        except psycopg.Error as error:
            return error
    return None


def _of_unreplicated(source: Database, found: Sequence[Table], sizes: dict[str, int]) -> Iterator[ObstacleOrNote]:
    """Report what is copied while writes are stopped."""
    ambiguous = limits.ambiguous_tables(source.session)
    for table in found:
        if table.oid in ambiguous and not table.unreplicated:
            yield (
                f"the table {table.name} ({readable(sizes.get(table.name, 0))}) is compared while writes are stopped, "
                f"because it has no primary key, and different values of its type {ambiguous[table.oid]} can be equal"
            )
        if not table.has_rows or not table.unreplicated:
            continue
        size = sizes.get(table.name, 0)
        problem = f"the table {table.name} ({readable(size)}) is copied during the switch, because {table.unreplicated}"
        fix = f"{in_database(source.name, table.fix)}; or {DUMP}" if table.fix else DUMP
        yield Obstacle(f"{problem}, and that takes too long", fix) if size > direct.MAX_BYTES_IN_PAUSE else problem
    if count := limits.count_large_objects(source.session):
        size = source.value("SELECT pg_table_size('pg_largeobject')")
        problem = f"{count} large objects ({readable(size)}) are copied during the switch"
        yield Obstacle(f"{problem}, and that takes too long", DUMP) if size > direct.MAX_BYTES_IN_PAUSE else problem

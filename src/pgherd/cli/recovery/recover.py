"""``pgherd recover``: copies a table or database from a temporary clone into the running cluster."""

from __future__ import annotations

import shlex
from dataclasses import dataclass, replace

from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import Format
from pgherd.client.objects import Object
from pgherd.client.recovery.expiry import clone_time, local_time
from pgherd.client.recovery.lost_database import find_database, recover_database
from pgherd.client.recovery.lost_table import find_table, recover_table
from pgherd.client.recovery.temporary_clone import default_clone_name
from pgherd.client.recovery.transfer import Server, server
from pgherd.client.results.copies import Recovery
from pgherd.client.session import Session
from pgherd.client.views.members import readable
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError

DEFAULT_DATABASE = "postgres"
"""Default database of a table."""


@dataclass(frozen=True)
class RecoverOptions:
    """Options of ``recover``. An empty ``table`` means the whole database. ``clone`` defaults to NAME-look."""

    table: str
    database: str
    clone: str = ""
    yes: bool = False
    dry_run: bool = False
    form: Format = Format.TABLE


async def recover(invocation: Invocation, name: str, options: RecoverOptions) -> None:
    """Describe the copy, ask for confirmation, and run it."""
    async with invocation.session() as session:
        await find(session, name)
        clone = await find(session, options.clone or default_clone_name(name))
        clone_time(clone)
        if (source := clone["spec"]["clone"]["cluster"]) != name:
            raise PgherdError(f"{clone['metadata']['name']} is a clone of {source}, not of {name}")
        database = (options.database if options.table else "") or DEFAULT_DATABASE
        past = await server(session, clone["metadata"]["name"], database)
        live = await server(session, name, database)
        recovery = await (_table if options.table else _database)(session, (past, live), options, clone)
    output.result(recovery, options.form)


async def _table(session: Session, servers: tuple[Server, Server], options: RecoverOptions, clone: Object) -> Recovery:
    past, live = servers
    timestamp = clone_time(clone)
    table = await find_table(past, live, options.table, timestamp)
    where = f"{table.origin} as of {local_time(timestamp)} ({readable(table.size)})"
    planned = Recovery(session.namespace, live.cluster, past.cluster, timestamp, table.origin, table.name, table.size)
    if table.beside:
        output.note(f"{table.origin} exists and is not changed; the recovered table is named {table.name}")
    if options.dry_run:
        output.say(f"{where} would be copied into {live.cluster} as {table.name}")
        return replace(planned, dry_run=True)
    confirm(f"Copy {where} into {session.namespace}/{live.cluster} as {table.name}?", yes=options.yes)
    brought = await recover_table(past, live, table)
    output.say(f"{table.name} is in {live.cluster}, as it was at {local_time(timestamp)}")
    if table.beside:
        output.say("it has no foreign keys or triggers, so it is independent of the current table")
    for statement, words in brought.links:
        output.note(f"this statement failed: {words}", style="yellow")
        output.note(f"  {statement};")
    for publication in brought.publications:
        output.note(f"it is no longer in {publication}. To fix: ALTER PUBLICATION {publication} ADD TABLE {table.name}")
    if brought.views:
        output.note(f"dependent views are missing: {', '.join(brought.views)}")
        output.note(f"  {command(live.cluster, options, brought.views[0])} recovers the first")
    failed = tuple(statement for statement, _ in brought.links)
    return replace(
        planned, failed_statements=failed, missing_views=brought.views, left_publications=brought.publications
    )


def command(cluster: str, options: RecoverOptions, table: str) -> str:
    """The command that recovers another table from the same clone and database."""
    flags = {"--table": table, "--dbname": options.database, "--from": options.clone}
    words = [word for name, value in flags.items() if value for word in (name, value)]
    return shlex.join(["pgherd", "recover", cluster, *words])


async def _database(
    session: Session, servers: tuple[Server, Server], options: RecoverOptions, clone: Object
) -> Recovery:
    past, live = servers
    timestamp = clone_time(clone)
    database = await find_database(past, live, options.database, timestamp)
    where = f"database {database.name} as of {local_time(timestamp)} ({readable(database.size)})"
    planned = Recovery(
        session.namespace, live.cluster, past.cluster, timestamp, database.name, database.place, database.size
    )
    if database.beside:
        output.note(f"database {database.name} exists and is not changed; the recovered one gets another name")
    if options.dry_run:
        output.say(f"{where} would be copied into {live.cluster} as {database.place}")
        return replace(planned, dry_run=True)
    confirm(f"Copy {where} into {session.namespace}/{live.cluster} as {database.place}?", yes=options.yes)
    name = await recover_database(past, live, database)
    output.say(f"database {name} is in {live.cluster}, as it was at {local_time(timestamp)}")
    if name != database.name:
        output.say("to swap them, disconnect all clients from both and use ALTER DATABASE … RENAME TO …")
        output.say("rename both in one transaction, because the operator recreates a missing database of the manifest")
    return replace(planned, recovered_as=name)

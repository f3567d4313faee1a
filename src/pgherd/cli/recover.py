"""``pgherd bring-back``: one table or one database of a look into the past, into the cluster that lives."""

from __future__ import annotations

import shlex
from dataclasses import dataclass

from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.client.objects import Object
from pgherd.client.recovery.expiry import here, moment_of
from pgherd.client.recovery.lost_database import bring_database, find_database
from pgherd.client.recovery.lost_table import bring_table, find_table
from pgherd.client.recovery.temporary_clone import usual_name
from pgherd.client.recovery.transfer import Server, server
from pgherd.client.session import Session
from pgherd.client.views.members import readable
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError

USUAL = "postgres"
"""The database of a table, where none is named."""


@dataclass(frozen=True)
class Lost:
    """``table`` empty: the whole database. ``look``: the cluster that shows the past, by default NAME-look."""

    table: str
    database: str
    look: str = ""
    yes: bool = False
    dry_run: bool = False


async def bring_back(invocation: Invocation, name: str, lost: Lost) -> None:
    """Say what comes where, ask, and do it."""
    async with invocation.session() as session:
        await find(session, name)
        look = await find(session, lost.look or usual_name(name))
        moment_of(look)
        if (source := look["spec"]["clone"]["cluster"]) != name:
            raise PgherdError(f"{look['metadata']['name']} shows the past of {source}, not of {name}")
        database = (lost.database if lost.table else "") or USUAL
        past = await server(session, look["metadata"]["name"], database)
        living = await server(session, name, database)
        if lost.table:
            await _table(session, (past, living), lost, look)
        else:
            await _database(session, (past, living), lost, look)


async def _table(session: Session, servers: tuple[Server, Server], lost: Lost, look: Object) -> None:
    past, living = servers
    moment = moment_of(look)
    table = await find_table(past, living, lost.table, moment)
    where = f"{table.origin} of {here(moment)} ({readable(table.size)})"
    if table.beside:
        output.note(f"{table.origin} is there and stays as it is; the earlier one comes beside it, as {table.name}")
    if lost.dry_run:
        output.say(f"{where} would come into {living.cluster} as {table.name}")
        return
    confirm(f"Bring {where} into {session.namespace}/{living.cluster} as {table.name}?", yes=lost.yes)
    brought = await bring_table(past, living, table)
    output.say(f"{table.name} is in {living.cluster}, as it was at {here(moment)}")
    if table.beside:
        output.say("it has no foreign keys and no triggers, so that it takes no part in what is done to the other one")
    for statement, words in brought.links:
        output.note(f"this was refused: {words}", style="yellow")
        output.note(f"  {statement};")
    for publication in brought.publications:
        output.note(
            f"subscribers of {publication} miss it. Cure: ALTER PUBLICATION {publication} ADD TABLE {table.name}"
        )
    if brought.views:
        output.note(f"what used it went with it: {', '.join(brought.views)}")
        output.note(f"  {command(living.cluster, lost, brought.views[0])} brings one back")


def command(cluster: str, lost: Lost, table: str) -> str:
    """The command that brings another table back from the same database of the same look."""
    options = {"--table": table, "--dbname": lost.database, "--from": lost.look}
    words = [word for name, value in options.items() if value for word in (name, value)]
    return shlex.join(["pgherd", "bring-back", cluster, *words])


async def _database(session: Session, servers: tuple[Server, Server], lost: Lost, look: Object) -> None:
    past, living = servers
    moment = moment_of(look)
    database = await find_database(past, living, lost.database, moment)
    where = f"database {database.name} of {here(moment)} ({readable(database.size)})"
    if database.beside:
        output.note(f"database {database.name} is there and stays as it is; the earlier one gets another name")
    if lost.dry_run:
        output.say(f"{where} would come into {living.cluster} as {database.place}")
        return
    confirm(f"Bring {where} into {session.namespace}/{living.cluster} as {database.place}?", yes=lost.yes)
    name = await bring_database(past, living, database)
    output.say(f"database {name} is in {living.cluster}, as it was at {here(moment)}")
    if name != database.name:
        output.say("ALTER DATABASE … RENAME TO … exchanges them, while nobody is connected to either")

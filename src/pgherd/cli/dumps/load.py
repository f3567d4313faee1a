"""``pgherd load``: loads a local dump into one database."""

from __future__ import annotations

import asyncio
import json
import shlex
import sys
from collections.abc import AsyncIterator

from pgdiagnosis.units import quantity
from pgherd.cli import output
from pgherd.cli.dumps import files
from pgherd.cli.dumps.meter import Meter
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import Format
from pgherd.cli.psql import primary
from pgherd.client import dumps
from pgherd.client.objects import Object
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.client.views.server_age import on_age, read_versions
from pgherd.errors import PgherdError
from pgherd.kube.conversation import Conversation, conversation
from pgherd.kube.resources import PODS
from pgjobs.dumps.protocol import LoadArguments, LoadState
from pgjobs.sql_quoting import unquoted


async def load(
    invocation: Invocation, name: str, file: str, arguments: LoadArguments, *, yes: bool, form: Format
) -> None:
    if file == files.STANDARD and sys.stdin.isatty():
        raise PgherdError("there is no dump to load. To fix: pass -f FILE, or use a pipe")
    content, size = files.read(file)
    database = arguments.database
    async with invocation.session() as session:
        cluster = await find(session, name)
        versions = await read_versions(session, await read_members(session, name))
        for advice in on_age(versions.of_members):
            output.note(f"{advice.sentence} Load only dumps that you trust.", style="yellow")
        if arguments.replace:
            place = f"the database {database} of {session.namespace}/{name} at {session.kube.connection.server}"
            confirm(f"Drop all tables, views, functions and types in {place}, and load the dump instead?", yes=yes)
        pod = PODS.at(session.namespace, await primary(session, name, await read_members(session, name)))
        meter = Meter(f"loading {database}", size)
        async with conversation(session.kube, pod) as stream:
            result = await _load_with_progress(stream, arguments, content, meter)
    loaded = f"{quantity(result.tables, 'table')} with {quantity(result.rows, 'row')}"
    output.say(f"loaded {loaded} into {database} in {meter.elapsed}, as {result.owner}")
    _show_notes(cluster, database, result)
    output.result(dumps.Loaded(database, result.owner, result.tables, result.rows, result.skipped), form)


async def _load_with_progress(
    pod: Conversation, arguments: LoadArguments, content: AsyncIterator[bytes], meter: Meter
) -> LoadState:
    is_committing = False

    def show(state: LoadState) -> None:
        nonlocal is_committing
        is_committing = state.is_ready
        meter.update(activity=state.activity)

    try:
        with meter.shown():
            return await dumps.load(pod, arguments, _metered(content, meter), show)
    except asyncio.CancelledError:
        output.note(f"interrupted: {'either all or nothing' if is_committing else 'nothing'} was loaded")
        raise


async def _metered(content: AsyncIterator[bytes], meter: Meter) -> AsyncIterator[bytes]:
    async for piece in content:
        meter.update(len(piece))
        yield piece


def _show_notes(cluster: Object, database: str, result: LoadState) -> None:
    if role := result.stands_in_for:
        output.note(f"the file ran without the privileges of {role}, which is now a member of {result.owner}")
    for reason, count in result.skipped.items():
        output.note(f"skipped {quantity(count, 'statement')}: {reason}")
    if result.unsearched:
        schemas = ", ".join(result.unsearched)
        output.note(f"the search_path lacks {schemas}, so queries must name the schema", style="yellow")
        if (prepared := (cluster["spec"].get("preparedDatabases") or {}).get(database)) is not None:
            # Without a list of schemas, the database has the schema data. A list must name it.
            added: dict[str, object] = {} if prepared.get("schemas") else {"data": {}}
            added |= {unquoted(schema): {"defaultRoles": False} for schema in result.unsearched}
            fields = [f"preparedDatabases.{database}.schemas.{key}={json.dumps(value)}" for key, value in added.items()]
            output.note(f"To fix: pgherd set {cluster['metadata']['name']} {shlex.join(fields)}")

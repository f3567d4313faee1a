"""``pgherd rehearse``: runs a migration tool on a temporary clone, and reports what each statement would block.

Invariant: the tool gets a login that exists only in a temporary clone.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import secrets
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial

import msgspec

from pgdiagnosis.migration.holds import ROWS
from pgdiagnosis.migration.measurements import Measurements, Record
from pgdiagnosis.migration.verdicts import JudgedStatement, Lock, Verdict, judge_statements
from pgdiagnosis.units import quantity
from pgherd.api.manifest.names import name_of_copy
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.migration.program import urls_in
from pgherd.cli.migration.retries import never_connected
from pgherd.cli.migration.tunnel import Tool, open_tunnel
from pgherd.cli.output import Format
from pgherd.cli.polling import cancel_at_sigterm
from pgherd.cli.psql import primary
from pgherd.cli.recovery.clone import NewClone, create_clone, plan_clone
from pgherd.client.recovery.expiry import require_temporary
from pgherd.client.recovery.temporary_clone import is_writable
from pgherd.client.results.diagnosis import Rehearsal
from pgherd.client.session import Session
from pgherd.client.views.members import read_members, readable
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError
from pgherd.kube.conversation import Conversation, conversation
from pgherd.kube.resources import PODS, POSTGRESQLS
from pgjobs import REHEARSE, Request
from pgjobs.migration import POLL, READ, STOP, MigrationSettings
from pgjobs.sort_order import CHECK_FIRST

STALLS, FAILED = 1, 2
"""Exit statuses."""
LIFETIME = timedelta(hours=12)
"""After this time, the operator deletes the clone of a command line that was killed."""

INDENT = " " * 19
MAX_STATEMENT_LENGTH = 160


@dataclass(frozen=True)
class RehearseOptions:
    """The options of the command. ``clone`` names an existing writable clone, which is kept."""

    settings: MigrationSettings
    clone: str = ""
    form: Format = Format.TABLE


async def rehearse(invocation: Invocation, name: str, options: RehearseOptions, tool: Tool) -> int:
    """Print the report, and return the exit status."""
    cancel_at_sigterm()
    if withheld := urls_in(os.environ):
        output.note(f"the tool does not get the database URLs in {', '.join(withheld)}", style="yellow")
    async with invocation.session() as session, _writable_clone(session, name, options.clone) as clone:
        rehearsal = await _measure(session, clone, options.settings, tool)
        output.result(rehearsal, options.form, partial(_print, everything=options.form is Format.WIDE))
    if not rehearsal.statements:
        raise PgherdError(never_connected(rehearsal.status).message)
    if rehearsal.status:
        raise PgherdError(f"the migration failed on the clone, with exit status {rehearsal.status}")
    return STALLS if any(one.verdict is Verdict.STALLS for one in rehearsal.statements) else 0


@contextlib.asynccontextmanager
async def _writable_clone(session: Session, name: str, existing: str) -> AsyncIterator[str]:
    """Yield the name of the ``existing`` clone, or of a new one that is deleted after the block."""
    if existing:
        resource = await find(session, existing)
        require_temporary(resource)
        if (source := resource["spec"]["clone"]["cluster"]) != name or not is_writable(resource):
            fix = f"pgherd clone {name} --writable"
            raise PgherdError(f"{existing} is not a writable clone of {name}; its source is {source}. To fix: {fix}")
        yield existing
        return
    new = name_of_copy(name, f"-rehearsal-{secrets.token_hex(2)}")
    manifest = await plan_clone(session, name, NewClone(new, datetime.now(UTC) + LIFETIME, is_writable=True))
    # A check in the background would block the migration, and distort its times.
    manifest["spec"]["env"] = [*(manifest["spec"].get("env") or ()), {"name": CHECK_FIRST, "value": "true"}]
    try:
        await create_clone(session, manifest)
        yield new
    finally:
        try:
            await session.kube.delete(POSTGRESQLS.at(session.namespace, new))
        except PgherdError as error:
            output.note(f"{new} was not deleted: {error}", style="yellow")


async def _measure(session: Session, clone: str, settings: MigrationSettings, tool: Tool) -> Rehearsal:
    """Run the tool once while the clone's primary observes it."""
    members = await read_members(session, clone)
    pod = PODS.at(session.namespace, await primary(session, clone, members))
    first = Request(kind=REHEARSE, id=secrets.token_hex(8))
    async with (
        conversation(session.kube, pod) as observer,
        open_tunnel(session, pod, observer, first, settings) as tunnel,
    ):
        running = asyncio.create_task(tool.run(tunnel))
        try:
            while not (await asyncio.wait([running], timeout=5))[0]:
                await observer.ask(Request(kind=POLL))
        finally:
            running.cancel()
            await asyncio.wait([running])
        stopped = await observer.ask(Request(kind=STOP))
        measured = msgspec.convert(stopped, Measurements, str_keys=True)
        records = await _records(observer)
    return Rehearsal(
        running.result(), settings.max_wait, judge_statements(records, measured, settings.max_wait), measured.unseen
    )


async def _records(observer: Conversation) -> list[Record]:
    records: list[Record] = []
    while batch := await observer.ask(Request(kind=READ), timeout=600):
        records += msgspec.convert(batch, list[Record])
    return records


def _print(rehearsal: Rehearsal, *, everything: bool) -> None:
    styles = {Verdict.STALLS: "red", Verdict.PROLONGS: "yellow", Verdict.UNKNOWN: "yellow"}
    for one in rehearsal.statements:
        if everything or one.verdict is not Verdict.HARMLESS or one.error or one.seconds >= rehearsal.max_wait:
            text = (
                one.statement
                if everything or len(one.statement) <= MAX_STATEMENT_LENGTH
                else f"{one.statement[:MAX_STATEMENT_LENGTH]}…"
            )
            output.verbatim(f"{one.verdict:8}{one.seconds:7.2f} s  {text}", styles.get(one.verdict, ""))
            for line in _details(one):
                output.verbatim(INDENT + line)
    for sentence in rehearsal.not_seen:
        output.not_seen(sentence)
    output.say(_summary(rehearsal.statements))


def _details(judged: JudgedStatement) -> Iterator[str]:
    if judged.calls > 1:
        yield f"in {judged.calls:,} calls"
    yield from map(_describe_lock, judged.locks)
    yield from (f"rewrites {table}" for table in judged.rewrites)
    yield from (f"scans {table}" for table in judged.scans)
    if max(judged.wal, judged.disk) >= 2**20:
        yield f"{readable(judged.wal)} of WAL, {readable(judged.disk)} of extra disk"
    if judged.error:
        yield f"error: {judged.error}"
    if judged.advice:
        yield f"advice: {judged.advice}"


def _describe_lock(lock: Lock) -> str:
    if lock.blocks == ROWS:
        rows = quantity(lock.rows, "row") if lock.rows else "rows"
        return f"locks {rows} of {lock.table} for {lock.seconds:.2f} s"
    return f"blocks {lock.blocks} on {lock.table} for {lock.seconds:.2f} s ({lock.mode})"


def _summary(statements: Sequence[JudgedStatement]) -> str:
    counts = Counter[Verdict]()
    for one in statements:
        counts[one.verdict] += one.calls
    listed = ", ".join(f"{counts[verdict]:,} {verdict}" for verdict in Verdict)
    return f"{quantity(counts.total(), 'statement')}: {listed}"

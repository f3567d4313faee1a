"""Chooses what the command does."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.transfer import queries
from pgherd.cli.transfer.move import Move
from pgherd.cli.transfer.options import Obstructed, TransferOptions, with_password
from pgherd.client.results.transfers import TransferStatus
from pgherd.client.session import Session
from pgherd.client.transfers.decisions import refusal
from pgherd.client.transfers.state import read_state
from pgherd.errors import PgherdError
from pgherd.facts.secret import Secret
from pgherd.kube.resources import POSTGRESQLS
from pgjobs.transfer import ComparedTable


async def transfer(invocation: Invocation, name: str, options: TransferOptions) -> None:
    """Start, advance or show the transfer. Raises PgherdError if it needs a fix."""
    url = with_password(options.url) if options.url else None
    async with invocation.session() as session:
        status = TransferStatus(session.namespace, name, options.direction)
        try:
            status = replace(status, compared=tuple(await _run(session, name, options, url)))
        except PgherdError as error:
            status = replace(status, obstacles=error.obstacles if isinstance(error, Obstructed) else ())
            with suppress(PgherdError):
                await _print_result(session, status, options.form)
            raise
        await _print_result(session, status, options.form)
    queries.require_equal(status.compared)


async def _print_result(session: Session, status: TransferStatus, form: output.Format) -> None:
    """Read the state again for programs. Users have already seen each change of it."""
    if not form.for_programs:
        return
    if await session.kube.find(POSTGRESQLS.at(session.namespace, status.cluster)) is not None:
        status = status.observed(await read_state(session, status.cluster, status.direction))
    output.result(status, form)


async def _run(session: Session, name: str, options: TransferOptions, url: Secret | None) -> list[ComparedTable]:
    """Return the tables that were compared."""
    may_create = url is not None and options.direction == "import" and options.mode in ("", "check")
    is_new = may_create and await session.kube.find(POSTGRESQLS.at(session.namespace, name)) is None
    said: list[str] | None = []
    if url is not None and is_new:
        from pgherd.cli.transfer import new_cluster

        if (said := await new_cluster.create(session, name, options, url)) is None:
            return []
        options = replace(options, yes=True)
    elif options.edit.values.get("method") == "standby":
        fix = "pgherd import NEW_NAME --from URL --method standby"
        raise PgherdError(f"--method standby only imports into a cluster that does not exist yet. To fix: {fix}")
    state = await read_state(session, name, options.direction)
    move = Move(session, state, options, said or ())
    is_running = state.section is not None and not state.is_complete and not state.is_ending
    if options.mode in ("check", "compare") and not is_running and (url is None or options.mode == "compare"):
        raise PgherdError(refusal(state, "switch"))
    if options.mode == "check":
        await move.check(url)
        output.say("no obstacles to the copy")
    elif options.mode == "compare":
        return await queries.compare(session, state)
    elif options.mode:
        await move.decide(url)
    else:
        await move.start(url)
    return []

"""Chooses what the command does."""

from __future__ import annotations

from dataclasses import replace

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.transfer.move import Move
from pgherd.cli.transfer.options import TransferOptions, with_password
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError
from pgherd.kube.resources import POSTGRESQLS


async def transfer(invocation: Invocation, name: str, options: TransferOptions) -> None:
    """Start, advance or show the transfer. Raises PgherdError if it needs a fix."""
    url = with_password(options.url) if options.url else None
    async with invocation.session() as session:
        may_create = url is not None and options.direction == "import" and options.mode in ("", "check")
        is_new = may_create and await session.kube.find(POSTGRESQLS.at(session.namespace, name)) is None
        said: list[str] | None = []
        if url is not None and is_new:
            from pgherd.cli.transfer import new_cluster

            if (said := await new_cluster.create(session, name, options, url)) is None:
                return
            options = replace(options, yes=True)
        elif options.edit.values.get("method") == "standby":
            fix = "pgherd import NEW_NAME --from URL --method standby"
            raise PgherdError(f"--method standby only imports into a cluster that does not exist yet. To fix: {fix}")
        move = Move(session, await find(session, name), options, said or ())
        if move.section is None and options.mode in ("", "cancel") and url is None and await move.operation():
            await move.finish()  # the section is gone, but the cleanup has not ended
        elif move.section is None and (url is None or options.mode not in ("", "check")):
            option = "--from" if options.direction == "import" else "--to"
            raise PgherdError(f"{name} has no {options.direction}. To start one: {move.command} {option} URL")
        elif options.mode == "check":
            await move.check(url)
            output.say("no obstacles")
        elif options.mode == "compare":
            await move.compare()
        elif options.mode:
            if url is not None:
                raise PgherdError(f"--{options.mode} takes no URL. To change it: {move.command} with only the URL")
            await move.advance()
        else:
            await move.start(url)

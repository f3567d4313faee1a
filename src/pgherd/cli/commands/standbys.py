"""Commands for standby clusters."""

from __future__ import annotations

from typing import Annotated

import typer

from pgherd.cli.arguments import (
    Name,
    OpenTimeout,
    Output,
    Yes,
    invocation_of,
)
from pgherd.cli.invocation import run
from pgherd.cli.output import Format
from pgherd.cli.results import prints


@prints("results.operations:RoleChange")
def promote(
    context: typer.Context,
    name: Name,
    force: Annotated[
        bool,
        typer.Option(
            "--force", help="Promote even if the source may still accept writes, or has commits that are then lost."
        ),
    ] = False,
    yes: Yes = False,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Promote a standby cluster once its source no longer accepts writes."""
    from pgherd.cli.actions import promote as promote_

    run(promote_.promote(invocation_of(context), name, promote_.RoleOptions(yes, force, output, timeout)))


@prints("results.operations:RoleChange")
def demote(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    source: Annotated[str, typer.Option("--follow", help="Cluster or host to replicate from.", show_default=False)],
    force: Annotated[bool, typer.Option("--force", help="Discard data that the new source does not have.")] = False,
    yes: Yes = False,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Turn a cluster into a standby of another cluster that has all its data."""
    from pgherd.cli.actions import promote as promote_

    run(promote_.demote(invocation_of(context), name, source, promote_.RoleOptions(yes, force, output, timeout)))


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    for command in (promote, demote):
        app.command()(command)

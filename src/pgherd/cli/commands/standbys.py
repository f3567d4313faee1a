"""Commands about which of two clusters takes writes."""

from __future__ import annotations

from typing import Annotated

import typer

from pgherd.cli.arguments import Name, Yes, invocation_of
from pgherd.cli.invocation import run


def promote(
    context: typer.Context,
    name: Name,
    force: Annotated[bool, typer.Option("--force", help="Do not ask its source whether it takes writes.")] = False,
    yes: Yes = False,
) -> None:
    """Let a standby cluster take writes, once its source takes none any more."""
    from pgherd.cli import promote as promote_

    run(promote_.promote(invocation_of(context), name, force=force, yes=yes))


def demote(
    context: typer.Context,
    name: Name,
    source: Annotated[str, typer.Option("--follow", help="The cluster or host that it follows.", show_default=False)],
    force: Annotated[bool, typer.Option("--force", help="Give up what the other lacks.")] = False,
    yes: Yes = False,
) -> None:
    """Make a cluster a standby of another one that has all its rows."""
    from pgherd.cli import promote as promote_

    run(promote_.demote(invocation_of(context), name, source, force=force, yes=yes))


def add_to(app: typer.Typer) -> None:
    """Register the commands, in the order of ``--help``."""
    for command in (promote, demote):
        app.command(rich_help_panel="Operations on a cluster")(command)

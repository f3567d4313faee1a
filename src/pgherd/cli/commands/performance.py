"""Commands that find and fix the causes of slowness."""

from __future__ import annotations

from typing import Annotated

import typer

from pgherd.cli.arguments import (
    THE_ONLY_ONE,
    Everywhere,
    Labels,
    Name,
    OptionalName,
    Output,
    Yes,
    invocation_of,
    one_or_many,
)
from pgherd.cli.invocation import run
from pgherd.cli.output import Format
from pgherd.cli.results import prints

Pid = Annotated[int, typer.Argument(help="Process ID of the session.", metavar="PID", min=1, max=2**31 - 1)]
OnMember = Annotated[str, typer.Option("--member", "-m", help="Member number or name. Default: the primary.")]


@prints("results.diagnosis:Slowness")
def slow(
    context: typer.Context,
    name: OptionalName = THE_ONLY_ONE,
    at: Annotated[str, typer.Option(help="Explain this time instead of now: 14:05 or 2026-12-31T14:05.")] = "",
    member: Annotated[str, typer.Option("--member", "-m", help="Default: a slow member, or else the primary.")] = "",
    statements: Annotated[bool, typer.Option("--statements", help="Also list the heaviest statements.")] = False,
    output: Output = Format.TABLE,
) -> None:
    """Explain why the database is slow, and how to fix it."""
    from pgherd.cli.inspection import slow as slow_

    run(slow_.show(invocation_of(context), name, slow_.SlowOptions(at, member, statements, output)))


@prints("views.care:Care", "views.care:Care[]")
def advise(
    context: typer.Context,
    name: OptionalName = THE_ONLY_ONE,
    output: Output = Format.TABLE,
    everywhere: Everywhere = False,
    labels: Labels = None,
) -> None:
    """Check vacuum, transaction IDs, slots, sequences, indexes and memory. Nothing is changed."""
    from pgherd.cli.inspection import advise as advise_

    run(advise_.show(invocation_of(context), one_or_many(name, everywhere, labels), output))


@prints("views.sessions:ClusterSessions")
def sessions(
    context: typer.Context,
    name: OptionalName = THE_ONLY_ONE,
    member: Annotated[str, typer.Option("--member", "-m", help="Member number or name. Default: all.")] = "",
    output: Output = Format.TABLE,
) -> None:
    """List the client sessions of all members."""
    from pgherd.cli.inspection import sessions as sessions_

    run(sessions_.show(invocation_of(context), name, member, output))


@prints("operations.sessions:SentSignal")
def cancel(
    context: typer.Context, name: Name, pid: Pid, member: OnMember = "", yes: Yes = False, output: Output = Format.TABLE
) -> None:
    """Cancel the running statement of a session."""
    from pgherd.cli.actions.sessions import Signal, signal

    run(signal(invocation_of(context), name, (member, pid), Signal.CANCEL, yes=yes, form=output))


@prints("operations.sessions:SentSignal")
def terminate(
    context: typer.Context, name: Name, pid: Pid, member: OnMember = "", yes: Yes = False, output: Output = Format.TABLE
) -> None:
    """Disconnect a session and roll its transaction back."""
    from pgherd.cli.actions.sessions import Signal, signal

    run(signal(invocation_of(context), name, (member, pid), Signal.TERMINATE, yes=yes, form=output))


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    for command in (slow, sessions, advise, cancel, terminate):
        app.command()(command)

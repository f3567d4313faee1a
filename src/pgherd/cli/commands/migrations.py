"""Commands that run schema migrations."""

from __future__ import annotations

import signal
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from pgherd.cli.arguments import Name, Output, invocation_of
from pgherd.cli.invocation import run
from pgherd.cli.output import Format, note
from pgherd.cli.results import prints
from pgherd.errors import PgherdError

if TYPE_CHECKING:
    from pgherd.cli.migration.tunnel import Tool

MIN_SECONDS, MAX_SECONDS = 0.1, 7 * 24 * 3600.0
"""Limits of the durations, in seconds."""

Words = Annotated[
    list[str] | None, typer.Argument(metavar="[-- COMMAND]", help="The migration tool.", show_default=False)
]
Database = Annotated[str, typer.Option("--dbname", "-d", help="Database to migrate.", show_default=False)]
File = Annotated[str, typer.Option("--file", "-f", help="Run this file of SQL instead of a command.")]
FromLine = Annotated[
    int, typer.Option(min=0, show_default=False, help="With --file: continue at this line, after a failure.")
]
Atomic = Annotated[bool, typer.Option("--single-transaction", "-1", help="With --file: commit all statements or none.")]
Role = Annotated[str, typer.Option(help="Act as this role. Default: the database's owner.")]
MaxWait = Annotated[str, typer.Option(help="How long a client may wait for the migration.")]


def migrate(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    database: Database,
    words: Words = None,
    file: File = "",
    is_atomic: Atomic = False,
    from_line: FromLine = 0,
    role: Role = "",
    max_wait: MaxWait = "1s",
    timeout: Annotated[str, typer.Option(help="How long to wait for locks and to retry.")] = "10m",
    retry: Annotated[
        bool | None,
        typer.Option(help="Repeat the command after a cancellation. Default: only if that changes nothing twice."),
    ] = None,
    before_retry: Annotated[str, typer.Option(help="Shell command to run before each retry. Implies --retry.")] = "",
    serve: Annotated[
        Path | None, typer.Option(metavar="FOLDER", help="In a pod: guard the commands of containers with this folder.")
    ] = None,
) -> None:
    """Run a schema migration, and limit how long clients wait for it.

    The command gets its database in DATABASE_URL, PG* and FLYWAY_*. Try it first with pgherd rehearse.
    """
    import asyncio

    from pgherd.cli.migration import migrate as migrate_
    from pgjobs.migration import MigrationSettings

    if sum(map(bool, (words, file, serve))) != 1:
        raise typer.BadParameter("pass exactly one of: a command after --, --file and --serve")
    script = _sql_file(file, from_line, is_atomic=is_atomic)
    limits = {"max_wait": _seconds("--max-wait", max_wait), "timeout": _seconds("--timeout", timeout)}
    options = migrate_.MigrateOptions(
        MigrationSettings(database=_require_database(database), role=role, **limits), retry, before_retry
    )
    if serve:
        run(migrate_.serve(invocation_of(context), name, options, serve))
        return
    try:
        outcome = run(migrate_.migrate(invocation_of(context), name, options, script or _program(words)))
    except asyncio.CancelledError:
        raise typer.Exit(128 + signal.SIGTERM) from None
    note(f"pgherd: {outcome.message}", style="red" if outcome.status else "")
    raise typer.Exit(outcome.status)


@prints("results.diagnosis:Rehearsal")
def rehearse(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    database: Database,
    words: Words = None,
    file: File = "",
    is_atomic: Atomic = False,
    from_line: FromLine = 0,
    role: Role = "",
    max_wait: MaxWait = "1s",
    clone: Annotated[str, typer.Option("--on", help="Use this clone of pgherd clone --writable, and keep it.")] = "",
    allow_network: Annotated[
        bool, typer.Option("--allow-network", help="Let the command reach other servers than the clone.")
    ] = False,
    output: Output = Format.TABLE,
) -> None:
    """Run a schema migration on a temporary clone, and report what it would block.

    The exit status is 1 if a statement would stall clients, and 2 if the migration or the rehearsal fails.
    """
    import asyncio

    from pgherd.cli.migration import rehearse as rehearse_
    from pgjobs.migration import MigrationSettings

    if bool(words) == bool(file):
        raise typer.BadParameter("pass either a command after --, or --file")
    settings = MigrationSettings(
        database=_require_database(database), role=role, max_wait=_seconds("--max-wait", max_wait)
    )
    try:
        script = _sql_file(file, from_line, is_atomic=is_atomic)
        tool = script or _program(words, is_rehearsed=True, is_isolated=not allow_network)
        status = run(
            rehearse_.rehearse(invocation_of(context), name, rehearse_.RehearseOptions(settings, clone, output), tool)
        )
    except (PgherdError, asyncio.CancelledError) as error:
        note(f"pgherd: {str(error) or 'stopped'}")
        status = rehearse_.FAILED
    raise typer.Exit(status)


def _sql_file(file: str, from_line: int, *, is_atomic: bool) -> Tool | None:
    from pgherd.cli.migration.sql_file import SqlFile

    if file:
        return SqlFile(file, from_line=from_line, is_atomic=is_atomic)
    if from_line or is_atomic:
        raise typer.BadParameter("--single-transaction and --from-line need --file")
    return None


def _program(words: list[str] | None, **precautions: bool) -> Tool:
    from pgherd.cli.migration.program import Program

    program = Program(words or (), **precautions)
    run(program.check())
    return program


def _require_database(database: str) -> str:
    if not database:
        raise typer.BadParameter("name the database", param_hint="--dbname")
    return database


def _seconds(option: str, text: str) -> float:
    from pgherd.api.duration import parse_duration

    try:
        seconds = parse_duration(text).total_seconds()
    except ValueError as error:
        raise typer.BadParameter(str(error), param_hint=option) from None
    if not MIN_SECONDS <= seconds <= MAX_SECONDS:
        raise typer.BadParameter("use a duration from 100ms to 168h", param_hint=option)
    return seconds


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    for command in (rehearse, migrate):
        app.command()(command)

"""``pgherd import`` and ``pgherd export``. They differ only in the direction."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

import typer

from pgherd.cli.arguments import Name, Yes, invocation_of
from pgherd.cli.invocation import run

URL = "postgresql://USER@HOST:PORT/DATABASE. The password comes from $PGPASSWORD or a prompt."
Databases = Annotated[
    list[str] | None,
    typer.Option("--database", "-d", help="Database to move, as NAME or SOURCE=TARGET. Can be repeated."),
]
Address = Annotated[str, typer.Option(help="HOST:PORT at which the other server reaches this cluster.")]
MaxWal = Annotated[str, typer.Option(help="Pause if the source retains more WAL than this. Default: 10Gi.")]
WayBack = Annotated[bool, typer.Option("--way-back", help="Replicate to the source after the switch.")]
Check = Annotated[bool, typer.Option("--check", help="Only list obstacles and their fixes.")]
Compare = Annotated[bool, typer.Option("--compare", help="Compare the rows of both sides now.")]
Switch = Annotated[bool, typer.Option("--switch", help="Move the writes to the target.")]
Back = Annotated[bool, typer.Option("--back", help="Return the writes to the source.")]
Confirm = Annotated[bool, typer.Option("--confirm", help="Finish after the switch, and end the way back.")]
Cancel = Annotated[bool, typer.Option("--cancel", help="Stop before the switch, and drop the copy.")]


class Method(StrEnum):
    LOGICAL = "logical"
    DUMP = "dump"


MethodOption = Annotated[
    Method | None, typer.Option(help="dump needs no logical replication, but stops writes for the whole copy.")
]


def import_(  # noqa: PLR0913
    context: typer.Context,
    name: Name,
    url: Annotated[str, typer.Option("--from", help=f"The source, as {URL}", show_default=False)] = "",
    database: Databases = None,
    method: MethodOption = None,
    max_retained_wal: MaxWal = "",
    way_back: WayBack = False,
    address: Address = "",
    check: Check = False,
    compare: Compare = False,
    switch: Switch = False,
    back: Back = False,
    confirm: Confirm = False,
    cancel: Cancel = False,
    yes: Yes = False,
) -> None:
    """Move databases from any running PostgreSQL into a cluster. Without options, show the progress."""
    modes = {"check": check, "compare": compare, "switch": switch, "back": back, "confirm": confirm, "cancel": cancel}
    fields = {"databases": database, "method": method, "maxRetainedWal": max_retained_wal, "wayBack": way_back}
    _run(context, name, url, modes, {**fields, "address": address}, yes=yes)


def export(  # noqa: PLR0913
    context: typer.Context,
    name: Name,
    url: Annotated[str, typer.Option("--to", help=f"The target, as {URL}", show_default=False)] = "",
    database: Databases = None,
    method: MethodOption = None,
    max_retained_wal: MaxWal = "",
    way_back: WayBack = False,
    address: Address = "",
    check: Check = False,
    compare: Compare = False,
    switch: Switch = False,
    back: Back = False,
    confirm: Confirm = False,
    cancel: Cancel = False,
    yes: Yes = False,
) -> None:
    """Move a cluster's databases to any other PostgreSQL. Without options, show the progress."""
    modes = {"check": check, "compare": compare, "switch": switch, "back": back, "confirm": confirm, "cancel": cancel}
    fields = {"databases": database, "method": method, "maxRetainedWal": max_retained_wal, "wayBack": way_back}
    _run(context, name, url, modes, {**fields, "address": address}, yes=yes)


def _run(
    context: typer.Context, name: str, url: str, modes: dict[str, bool], fields: dict[str, object], *, yes: bool
) -> None:
    from pgherd.cli import transfer

    chosen = [mode for mode, is_set in modes.items() if is_set]
    if len(chosen) > 1:
        raise typer.BadParameter(f"--{chosen[0]} conflicts with --{chosen[1]}. Pass only one")
    given = {key: str(value) if isinstance(value, Method) else value for key, value in fields.items() if value}
    options = transfer.TransferOptions(str(context.info_name), "".join(chosen), url, given, yes)
    run(transfer.transfer(invocation_of(context), name, options))


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    app.command("import", rich_help_panel="Migration")(import_)
    app.command("export", rich_help_panel="Migration")(export)

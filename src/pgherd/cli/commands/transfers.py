"""``pgherd import`` and ``pgherd export``. They differ only in the direction."""

from __future__ import annotations

from collections.abc import Callable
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
AppSecrets = Annotated[
    list[str] | None,
    typer.Option("--app-secret", help="An application's Secret to point at the target in the switch. Can be repeated."),
]
Address = Annotated[str, typer.Option(help="HOST:PORT at which the other server reaches this cluster.")]
MaxRate = Annotated[str, typer.Option(help="Bytes per second to read from the source, such as 20Mi.")]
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
    STANDBY = "standby"


MethodOption = Annotated[
    Method | None,
    typer.Option(
        help="dump needs no logical replication, but stops writes for the whole copy. "
        "standby prints the steps to import a whole server by physical replication."
    ),
]


def _command(direction: str, url_option: object) -> Callable[..., None]:
    """Return the command for one direction. ``url_option`` is the annotation of the only option that differs."""

    def command(  # noqa: PLR0913
        context: typer.Context,
        name: Name,
        url: str = "",
        database: Databases = None,
        app_secret: AppSecrets = None,
        method: MethodOption = None,
        max_rate: MaxRate = "",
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
        from pgherd.cli.transfer.command import transfer
        from pgherd.cli.transfer.options import TransferOptions

        modes = {"check": check, "compare": compare, "switch": switch, "back": back, "confirm": confirm}
        chosen = [mode for mode, is_set in {**modes, "cancel": cancel}.items() if is_set]
        if len(chosen) > 1:
            raise typer.BadParameter(f"--{chosen[0]} conflicts with --{chosen[1]}. Pass only one")
        limits = {"maxRate": max_rate, "maxRetainedWal": max_retained_wal}
        fields = {"databases": database, "method": method and str(method), "wayBack": way_back, "address": address}
        given = {key: value for key, value in {**fields, **limits}.items() if value}
        options = TransferOptions(direction, "".join(chosen), url, given, tuple(app_secret or ()), yes)
        run(transfer(invocation_of(context), name, options))

    command.__annotations__["url"] = url_option
    return command


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    for direction, flag, side, purpose in (
        ("import", "--from", "source", "Move databases from any running PostgreSQL into a new or existing cluster."),
        ("export", "--to", "target", "Move a cluster's databases to any other PostgreSQL."),
    ):
        url = Annotated[str, typer.Option(flag, help=f"The {side}, as {URL}", show_default=False)]
        text = f"{purpose} Without options, show the progress."
        app.command(direction, help=text, rich_help_panel="Migration")(_command(direction, url))

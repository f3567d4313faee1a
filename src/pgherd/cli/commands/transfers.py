"""``pgherd import`` and ``pgherd export``. They differ only in the direction."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from enum import StrEnum
from inspect import Parameter, Signature
from typing import Annotated, Any, NamedTuple

import typer

from pgherd.cli.arguments import Name, OpenTimeout, Output, Yes, invocation_of
from pgherd.cli.invocation import run
from pgherd.cli.output import Format
from pgherd.cli.results import prints
from pgherd.client.transfers.section import Edit

URL = "postgresql://USER@HOST:PORT/DATABASE. The password comes from $PGPASSWORD or a prompt."
MODES = {
    "check": "Only list obstacles and their fixes.",
    "compare": "Compare the rows of both sides now.",
    "switch": "Move the writes to the target.",
    "back": "Return the writes to the source.",
    "confirm": "Finish after the switch, and end the way back.",
    "cancel": "Stop before the switch, and drop the copy.",
    "abandon": "End a cleanup that fails because the other server is gone.",
}


class Method(StrEnum):
    LOGICAL = "logical"
    DUMP = "dump"
    STANDBY = "standby"


class Setting(NamedTuple):
    """A flag whose effect outlasts the command. ``--no-FLAG`` withdraws it. ``field`` is in the manifest's section."""

    flag: str
    field: str
    kind: type
    help: str
    opposite: str


APP_SECRETS = "appSecrets"
"""Not a field: these Secrets get a label."""
SETTINGS = (
    Setting("database", "databases", list, "Database to move, as NAME or SOURCE=TARGET.", "Do not move this database."),
    Setting(
        "app-secret",
        APP_SECRETS,
        list,
        "An application's Secret to point at the target in the switch, as NAME or NAME=DATABASE.",
        "Leave this Secret alone.",
    ),
    Setting("exclude-schema", "excludeSchemas", list, "Schema that stays behind.", "Move this schema."),
    Setting("exclude-table", "excludeTables", list, "Table that stays behind, as SCHEMA.TABLE.", "Move this table."),
    Setting(
        "accept", "accepted", list, "ID of a difference between source and target to accept.", "Refuse this difference."
    ),
    Setting(
        "method",
        "method",
        Method,
        "dump needs no logical replication, but stops writes for the whole copy. "
        "For an import, standby prints the steps to move a whole server by physical replication.",
        "Use logical replication.",
    ),
    Setting("max-rate", "maxRate", str, "Bytes per second to read from the source, such as 20Mi.", "Remove the limit."),
    Setting(
        "max-retained-wal",
        "maxRetainedWal",
        str,
        "Pause if the source retains more WAL than this. Default: 10Gi.",
        "Use the default.",
    ),
    Setting("way-back", "wayBack", bool, "Replicate to the source after the switch.", "Switch without a way back."),
    Setting(
        "address", "address", str, "HOST:PORT at which the other server reaches this cluster.", "Remove the address."
    ),
)


def _parameters(url: object) -> Iterator[tuple[str, Any, object]]:
    """Yield the name, the annotation and the default of each parameter. ``url`` is the only option that differs."""
    yield "context", typer.Context, Parameter.empty
    yield "name", Name, Parameter.empty
    yield "url", Annotated[str, url], ""
    for one in SETTINGS:
        kind: Any = {list: list[str] | None, bool: bool}.get(one.kind, one.kind | None)
        text = f"{one.help} Can be repeated." if one.kind is list else one.help
        option = typer.Option(f"--{one.flag}", *(["-d"] if one.flag == "database" else []), help=text)
        yield one.field, Annotated[kind, option], False if one.kind is bool else None
    for mode, text in MODES.items():
        yield mode, Annotated[bool, typer.Option(f"--{mode}", help=text)], False
    yield "yes", Yes, False
    yield "timeout", OpenTimeout, None
    yield "output", Output, Format.TABLE
    for one in SETTINGS:
        kind, default = (list[str] | None, None) if one.kind is list else (bool, False)
        option = typer.Option(f"--no-{one.flag}", help=one.opposite, rich_help_panel="Withdraw an option")
        yield f"no_{one.field}", Annotated[kind, option], default


def edit_of(given: Mapping[str, Any]) -> Edit:
    """Return what the flags change in the section. Raises BadParameter if a flag comes with its opposite."""
    values, added, removed = {}, {}, {}
    for one in SETTINGS:
        value, opposite = given[one.field], given[f"no_{one.field}"]
        if value and opposite and (one.kind is not list or set(value) & set(opposite)):
            raise typer.BadParameter(f"--{one.flag} conflicts with --no-{one.flag}. Pass only one")
        if one.field == APP_SECRETS:
            continue
        if one.kind is list and opposite:
            removed[one.field] = opposite
        if one.kind is list and value and one.field != "databases":
            added[one.field] = value
        elif value or opposite is True:
            values[one.field] = str(value) if isinstance(value, Method) else value or None
    return Edit(values, added, removed)


def _command(direction: str, url: object) -> Callable[..., None]:
    @prints("results.transfers:TransferStatus")
    def command(**given: Any) -> None:
        from pgherd.cli.transfer.command import transfer
        from pgherd.cli.transfer.options import TransferOptions

        chosen = [mode for mode in MODES if given[mode]]
        if len(chosen) > 1:
            raise typer.BadParameter(f"--{chosen[0]} conflicts with --{chosen[1]}. Pass only one")
        labelled, released = (tuple(given[key] or ()) for key in (APP_SECRETS, f"no_{APP_SECRETS}"))
        mode, edit = "".join(chosen), edit_of(given)
        options = TransferOptions(
            direction, mode, given["url"], edit, labelled, released, given["yes"], given["output"], given["timeout"]
        )
        run(transfer(invocation_of(given["context"]), given["name"], options))

    listed = [
        Parameter(name, Parameter.KEYWORD_ONLY, annotation=annotation, default=default)
        for name, annotation, default in _parameters(url)
    ]
    vars(command)["__signature__"] = Signature(listed)
    command.__annotations__ = {one.name: one.annotation for one in listed}
    return command


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    for direction, flag, side, purpose in (
        ("import", "--from", "source", "Move databases from any running PostgreSQL into a new or existing cluster."),
        ("export", "--to", "target", "Move a cluster's databases to any other PostgreSQL."),
    ):
        url = typer.Option(flag, help=f"The {side}, as {URL}", show_default=False)
        text = f"{purpose} Without options, show the progress."
        app.command(direction, help=text)(_command(direction, url))

"""Commands that save a database in a local file, and load such files."""

from __future__ import annotations

from typing import Annotated, Literal

import typer

from pgherd.cli.arguments import Name, Yes, invocation_of
from pgherd.cli.invocation import run

Database = Annotated[str, typer.Option("--dbname", "-d", help="Name of the database.", show_default=False)]


def dump(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    database: Database,
    file: Annotated[str, typer.Option("--file", "-f", help="Local file, or - for standard output.")] = "-",
    form: Annotated[
        Literal["plain", "gzip", "custom"] | None,
        typer.Option("--format", help="Default: gzip for FILE.gz, custom for FILE.dump, otherwise plain SQL."),
    ] = None,
    tables: Annotated[
        list[str] | None, typer.Option("--table", "-t", help="Only this table, such as data.orders. Repeatable.")
    ] = None,
    schema_only: Annotated[bool, typer.Option("--schema-only", help="Omit the rows.")] = False,
    grants: Annotated[bool, typer.Option("--grants", help="Include GRANT and REVOKE, which name roles.")] = False,
    owners: Annotated[bool, typer.Option("--owners", help="Include the owners, for a load as the superuser.")] = False,
    yes: Yes = False,
) -> None:
    """Save a database in a local file that any PostgreSQL can load."""
    from pgherd.cli.dumps import dump as dump_
    from pgjobs.dumps.protocol import DumpArguments, DumpFormat

    arguments = DumpArguments(
        database=database,
        format=DumpFormat(form or dump_.format_of(file)),
        tables=tuple(tables or ()),
        schema_only=schema_only,
        grants=grants,
        owners=owners,
    )
    run(dump_.dump(invocation_of(context), name, file, arguments, yes=yes))


def load(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    database: Database,
    file: Annotated[str, typer.Option("--file", "-f", help="Local file or directory, or - for standard input.")] = "-",
    replace: Annotated[
        bool, typer.Option("--replace", help="Drop all tables, views, functions and types of the database first.")
    ] = False,
    role: Annotated[str, typer.Option(help="Owner of the new objects. Default: the owner of the database.")] = "",
    encoding: Annotated[str, typer.Option(help="Encoding of plain SQL, such as windows-1252.")] = "",
    skip: Annotated[list[str] | None, typer.Option(help="Omit statements that contain this text. Repeatable.")] = None,
    yes: Yes = False,
) -> None:
    """Load a local dump of any format into a database, in one transaction.

    Without --replace, existing tables and rows are never overwritten.
    """
    from pgherd.cli.dumps import load as load_
    from pgjobs.dumps.protocol import LoadArguments

    arguments = LoadArguments(database=database, role=role, replace=replace, encoding=encoding, skip=tuple(skip or ()))
    run(load_.load(invocation_of(context), name, file, arguments, yes=yes))


def add_to(app: typer.Typer) -> None:
    for command in (dump, load):
        app.command()(command)

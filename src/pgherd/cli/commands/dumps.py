"""Commands that save a database in a local file, load such files, and check the rules of masked copies."""

from __future__ import annotations

from typing import Annotated, Literal

import typer

from pgherd.cli.arguments import Name, Output, Yes, invocation_of
from pgherd.cli.invocation import run
from pgherd.cli.output import Format
from pgherd.cli.results import prints

Database = Annotated[str, typer.Option("--dbname", "-d", help="Name of the database.", show_default=False)]


@prints("dumps:Dumped")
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
    masked: Annotated[
        bool, typer.Option("--masked", help="Replace personal data by the rules of spec.masking.")
    ] = False,
    yes: Yes = False,
    output: Output = Format.TABLE,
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
    run(dump_.dump(invocation_of(context), name, arguments, dump_.DumpOptions(file, masked, yes, output)))


@prints("dumps:Loaded")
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
    output: Output = Format.TABLE,
) -> None:
    """Load a local dump of any format into a database, in one transaction.

    Without --replace, existing tables and rows are never overwritten.
    """
    from pgherd.cli.dumps import load as load_
    from pgjobs.dumps.protocol import LoadArguments

    arguments = LoadArguments(database=database, role=role, replace=replace, encoding=encoding, skip=tuple(skip or ()))
    run(load_.load(invocation_of(context), name, file, arguments, yes=yes, form=output))


@prints("masking:MaskingReview")
def masking(context: typer.Context, name: Name, database: Database, output: Output = Format.TABLE) -> None:
    """Check the masking rules of a database, and draft the missing ones.

    It reads only catalogs, and exits with 1 if a refresh or a masked dump would stop.
    """
    from pgherd.cli.dumps import masking as masking_

    run(masking_.masking(invocation_of(context), name, database, output))


def add_to(app: typer.Typer) -> None:
    for command in (dump, load, masking):
        app.command()(command)

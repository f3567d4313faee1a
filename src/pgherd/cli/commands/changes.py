"""Commands that create a cluster, or change single fields of its manifest."""

from __future__ import annotations

from typing import Annotated, Any

import typer

from pgherd.cli.arguments import DryRun, Name, Yes, invocation_of
from pgherd.cli.invocation import run


def create(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    assignments: Annotated[
        list[str] | None,
        typer.Argument(metavar="[FIELD=VALUE]...", help="Any other field, for example postgresql.version=17."),
    ] = None,
    size: Annotated[str | None, typer.Option(help="Volume of each member. Default: 10Gi.")] = None,
    memory: Annotated[str | None, typer.Option(help="Memory of each member. Default: 1Gi.")] = None,
    bucket: Annotated[str | None, typer.Option(help="Bucket for backups, such as s3://backups.")] = None,
    secret: Annotated[str | None, typer.Option(help="Secret with the bucket's keys.")] = None,
    members: Annotated[int | None, typer.Option(min=1, help="Number of members. Default: 3.")] = None,
    database: Annotated[str, typer.Option(help="The application's database. Default: shop for acid-shop.")] = "",
    extensions: Annotated[str, typer.Option(help="Extensions of that database, such as vector,pg_trgm.")] = "",
    locale: Annotated[str, typer.Option(help="Locale of that database, such as C.")] = "",
    password_secret: Annotated[
        str, typer.Option(metavar="SECRET[/KEY]", help="Your Secret with the owner's password. Default key: password.")
    ] = "",
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Ask nothing, and use the defaults.")] = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only print the manifest. Works offline.")] = False,
) -> None:
    """Create a cluster with the recommended settings, or print its manifest."""
    from pgherd.cli.changes import create as create_
    from pgherd.client.manifests.assignments import patch_of
    from pgherd.client.manifests.new_manifest import extension_names

    invocation = invocation_of(context)
    asked = {"size": size, "memory": memory, "bucket": bucket, "secret": secret}
    others = {"members": members, "database": database, "fields": patch_of(assignments or ())["spec"]}
    options = {"extensions": extension_names(extensions), "locale": locale, "password_secret": password_secret}
    choices = create_.choose({**asked, **others, **options}, may_ask=not yes)
    if dry_run:
        create_.show(name, invocation.namespace or "", choices)
    else:
        run(create_.create(invocation, name, choices, yes=yes))


def set_fields(
    context: typer.Context,
    name: Name,
    assignments: Annotated[
        list[str],
        typer.Argument(metavar="FIELD=VALUE...", help="For example volume.size=10Gi. FIELD- removes a field."),
    ],
    yes: Yes = False,
    dry_run: DryRun = False,
) -> None:
    """Change fields of a cluster: pgherd set NAME postgresql.parameters.work_mem=64MB."""
    from pgherd.client.manifests.assignments import patch_of

    change(context, name, patch_of(assignments), yes=yes, dry_run=dry_run)


def scale(
    context: typer.Context,
    name: Name,
    members: Annotated[int, typer.Argument(min=0, metavar="MEMBERS", help="Desired number of members.")],
    yes: Yes = False,
    dry_run: DryRun = False,
) -> None:
    """Change the number of members."""
    change(context, name, {"spec": {"numberOfInstances": members}}, yes=yes, dry_run=dry_run)


def hibernate(context: typer.Context, name: Name, yes: Yes = False, dry_run: DryRun = False) -> None:
    """Stop all pods of a cluster. Volumes, Secrets and the archive are kept."""
    from pgherd.cli.changes import set_fields as set_fields_

    run(set_fields_.sleep(invocation_of(context), name, set_fields_.ChangeOptions(yes, dry_run), asleep=True))


def wake(context: typer.Context, name: Name, yes: Yes = False, dry_run: DryRun = False) -> None:
    """Start a hibernated cluster."""
    from pgherd.cli.changes import set_fields as set_fields_

    run(set_fields_.sleep(invocation_of(context), name, set_fields_.ChangeOptions(yes, dry_run), asleep=False))


def change(context: typer.Context, name: str, patch: dict[str, Any], *, yes: bool, dry_run: bool) -> None:
    """Preview a merge patch, ask for confirmation, and send it."""
    from pgherd.cli.changes import set_fields as set_fields_

    run(set_fields_.change(invocation_of(context), name, patch, set_fields_.ChangeOptions(yes, dry_run)))


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    app.command()(create)
    app.command("set")(set_fields)
    for command in (scale, hibernate, wake):
        app.command()(command)

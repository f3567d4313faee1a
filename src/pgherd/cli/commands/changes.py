"""Commands that create a cluster, change single fields of its manifest, or wait for a change."""

from __future__ import annotations

from typing import Annotated, Any

import typer

from pgherd.cli.arguments import (
    TIMEOUT,
    DryRun,
    Everywhere,
    Labels,
    Name,
    Names,
    Output,
    Timeout,
    Wait,
    Yes,
    invocation_of,
    selection_of,
)
from pgherd.cli.invocation import run
from pgherd.cli.output import Format
from pgherd.cli.results import prints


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


def set_fields(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    assignments: Annotated[
        list[str] | None,
        typer.Argument(metavar="FIELD=VALUE...", help="For example volume.size=10Gi. FIELD- removes a field."),
    ] = None,
    labels: Labels = None,
    everywhere: Everywhere = False,
    yes: Yes = False,
    dry_run: DryRun = False,
    wait: Wait = False,
    timeout: Timeout = TIMEOUT,
) -> None:
    """Change fields of a cluster: pgherd set NAME postgresql.parameters.work_mem=64MB.

    With -l or -A, omit the name. The clusters then change by rollout group, and each must succeed before the next.
    """
    from pgherd.client.manifests.assignments import patch_of

    if labels or everywhere:
        from pgherd.cli.changes import set_fleet
        from pgherd.cli.changes.set_fields import ChangeOptions

        selection, patch = selection_of(None, everywhere, labels), patch_of([name, *(assignments or ())])
        run(set_fleet.change(invocation_of(context), selection, patch, ChangeOptions(yes, dry_run), timeout))
        return
    if not assignments:
        raise typer.BadParameter("give a name and at least one FIELD=VALUE")
    change(context, name, patch_of(assignments), yes=yes, dry_run=dry_run)
    if wait and not dry_run:
        _await_patch(context, name, patch_of(assignments), timeout)


def scale(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    members: Annotated[int, typer.Argument(min=0, metavar="MEMBERS", help="Desired number of members.")],
    yes: Yes = False,
    dry_run: DryRun = False,
    wait: Wait = False,
    timeout: Timeout = TIMEOUT,
) -> None:
    """Change the number of members."""
    patch = {"spec": {"numberOfInstances": members}}
    change(context, name, patch, yes=yes, dry_run=dry_run)
    if wait and not dry_run:
        _await_patch(context, name, patch, timeout)


def hibernate(
    context: typer.Context,
    name: Name,
    yes: Yes = False,
    dry_run: DryRun = False,
    wait: Wait = False,
    timeout: Timeout = TIMEOUT,
) -> None:
    """Stop all pods of a cluster. Volumes, Secrets and the archive are kept."""
    from pgherd.cli.changes import set_fields as set_fields_

    run(set_fields_.sleep(invocation_of(context), name, set_fields_.ChangeOptions(yes, dry_run), asleep=True))
    if wait and not dry_run:
        _await_patch(context, name, {"spec": {"hibernated": True}}, timeout)


def wake(
    context: typer.Context,
    name: Name,
    yes: Yes = False,
    dry_run: DryRun = False,
    wait: Wait = False,
    timeout: Timeout = TIMEOUT,
) -> None:
    """Start a hibernated cluster."""
    from pgherd.cli.changes import set_fields as set_fields_

    run(set_fields_.sleep(invocation_of(context), name, set_fields_.ChangeOptions(yes, dry_run), asleep=False))
    if wait and not dry_run:
        wait_for(context, [name], timeout=timeout)


@prints("views.rollouts:Rollout[]")
def wait_for(
    context: typer.Context,
    names: Names = None,
    everywhere: Everywhere = False,
    labels: Labels = None,
    timeout: Timeout = TIMEOUT,
    output: Output = Format.TABLE,
) -> None:
    """Wait until all changes of clusters are in effect, and the clusters are healthy.

    The exit code is 1 as soon as a change has failed or is held back, for example until a maintenance window.
    """
    from pgherd.cli.changes import wait

    selection = selection_of(names, everywhere, labels)
    run(wait.wait(invocation_of(context), selection, wait.WaitOptions(timeout, output)))


def _await_patch(context: typer.Context, name: str, patch: dict[str, Any], timeout: int) -> None:
    from pgherd.cli.changes import wait

    run(
        wait.wait(
            invocation_of(context), selection_of([name], everywhere=False), wait.WaitOptions(timeout, patch=patch)
        )
    )


def change(context: typer.Context, name: str, patch: dict[str, Any], *, yes: bool, dry_run: bool) -> None:
    """Preview a merge patch, ask for confirmation, and send it."""
    from pgherd.cli.changes import set_fields as set_fields_

    run(set_fields_.change(invocation_of(context), name, patch, set_fields_.ChangeOptions(yes, dry_run)))


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    app.command()(create)
    app.command("set")(set_fields)
    app.command("wait")(wait_for)
    for command in (scale, hibernate, wake):
        app.command()(command)

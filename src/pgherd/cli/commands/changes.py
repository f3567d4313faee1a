"""Commands that create a cluster, change single fields of its manifest, or wait for a change."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import typer

from pgherd.cli.arguments import (
    TIMEOUT,
    DryRun,
    Everywhere,
    Labels,
    Name,
    NameOrMany,
    Names,
    Output,
    Timeout,
    Wait,
    Yes,
    invocation_of,
    one_or_many,
    selection_of,
)
from pgherd.cli.invocation import run
from pgherd.cli.output import Format
from pgherd.cli.results import prints

if TYPE_CHECKING:
    from pgherd.cli.changes.set_fields import ChangeOptions
    from pgherd.cli.selection import ClusterSelection

CHANGE = "results.changes:ObjectChange"


@prints("results.changes:Creation")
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
    wait: Wait = False,
    timeout: Timeout = TIMEOUT,
    output: Output = Format.TABLE,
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
        create_.preview(name, invocation.namespace or "", choices, output)
    else:
        run(create_.create(invocation, name, choices, _options(yes, dry_run, wait, timeout, output)))


@prints(CHANGE, f"{CHANGE}[]")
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
    output: Output = Format.TABLE,
) -> None:
    """Change fields of a cluster: pgherd set NAME postgresql.parameters.work_mem=64MB.

    With -l or -A, omit the name. The clusters then change by rollout group, and each must succeed before the next.
    """
    from pgherd.client.manifests.assignments import patch_of

    options = _options(yes, dry_run, wait, timeout, output)
    if labels or everywhere:
        _change(context, selection_of(None, everywhere, labels), patch_of([name, *(assignments or ())]), options)
    elif assignments:
        _change(context, selection_of([name], everywhere=False), patch_of(assignments), options)
    else:
        raise typer.BadParameter("give a name and at least one FIELD=VALUE")


@prints(CHANGE)
def scale(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    members: Annotated[int, typer.Argument(min=0, metavar="MEMBERS", help="Desired number of members.")],
    yes: Yes = False,
    dry_run: DryRun = False,
    wait: Wait = False,
    timeout: Timeout = TIMEOUT,
    output: Output = Format.TABLE,
) -> None:
    """Change the number of members."""
    patch = {"spec": {"numberOfInstances": members}}
    _change(context, selection_of([name], everywhere=False), patch, _options(yes, dry_run, wait, timeout, output))


@prints(CHANGE, f"{CHANGE}[]")
def hibernate(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: NameOrMany = "",
    labels: Labels = None,
    everywhere: Everywhere = False,
    yes: Yes = False,
    dry_run: DryRun = False,
    wait: Wait = False,
    timeout: Timeout = TIMEOUT,
    output: Output = Format.TABLE,
) -> None:
    """Stop all pods of a cluster. Volumes, Secrets and the archive are kept."""
    _sleep(context, one_or_many(name, everywhere, labels), _options(yes, dry_run, wait, timeout, output), asleep=True)


@prints(CHANGE, f"{CHANGE}[]")
def wake(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: NameOrMany = "",
    labels: Labels = None,
    everywhere: Everywhere = False,
    yes: Yes = False,
    dry_run: DryRun = False,
    wait: Wait = False,
    timeout: Timeout = TIMEOUT,
    output: Output = Format.TABLE,
) -> None:
    """Start a hibernated cluster."""
    _sleep(context, one_or_many(name, everywhere, labels), _options(yes, dry_run, wait, timeout, output), asleep=False)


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

    if everywhere and any("/" not in name for name in names or ()):
        raise typer.BadParameter("give either names or -A. A name may have the form NAMESPACE/NAME")
    selection = selection_of(names, everywhere, labels)
    run(wait.wait(invocation_of(context), selection, wait.WaitOptions(timeout, output)))


def _options(yes: bool, dry_run: bool, wait: bool, timeout: int, form: Format) -> ChangeOptions:
    from pgherd.cli.changes.set_fields import ChangeOptions

    return ChangeOptions(yes, dry_run, wait, timeout, form)


def _change(context: typer.Context, clusters: ClusterSelection, patch: dict[str, Any], options: ChangeOptions) -> None:
    """Preview a merge patch, ask for confirmation, and send it."""
    from pgherd.cli.changes import set_fields as set_fields_
    from pgherd.cli.changes import set_fleet

    if clusters.names:
        run(set_fields_.change(invocation_of(context), clusters.names[0], patch, options))
    else:
        run(set_fleet.change(invocation_of(context), clusters, patch, options))


def _sleep(context: typer.Context, clusters: ClusterSelection, options: ChangeOptions, *, asleep: bool) -> None:
    from pgherd.cli.changes import set_fields as set_fields_

    if clusters.names:
        run(set_fields_.sleep(invocation_of(context), clusters.names[0], options, asleep=asleep))
    else:
        _change(context, clusters, set_fields_.hibernation(asleep=asleep), options)


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    app.command()(create)
    app.command("set")(set_fields)
    app.command("wait")(wait_for)
    for command in (scale, hibernate, wake):
        app.command()(command)

"""Commands that list backups and restore data."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated

import typer

from pgherd.cli.arguments import (
    THE_ONLY_ONE,
    ArchiveUid,
    Everywhere,
    Labels,
    Name,
    OpenTimeout,
    OptionalName,
    Output,
    Yes,
    invocation_of,
    one_or_many,
)
from pgherd.cli.invocation import run
from pgherd.cli.output import Format
from pgherd.cli.results import prints

Backup = Annotated[str, typer.Option(help="With --at: start from this backup instead of the newest undamaged one.")]
At = Annotated[
    str,
    typer.Option(
        help="Point in time: latest, 14:05 or 2026-12-31T14:05. "
        "Local time, unless followed by +01:00, Z or Europe/Berlin."
    ),
]


@prints("results.copies:ClusterCopy", "results.operations:OperationResult")
def restore(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    at: At = "",
    backup: Annotated[
        str,
        typer.Option(help="Start from this backup instead of the newest undamaged one. Without --at, stop at its end."),
    ] = "",
    uid: ArchiveUid = "",
    dump: Annotated[
        str, typer.Option("--from-dump", help="Restore a logical backup: latest, or the backup's number.")
    ] = "",
    new: Annotated[
        str, typer.Option("--as", help="Name of the new cluster. Default: NAME-then, or NAME-dump with --from-dump.")
    ] = "",
    in_place: Annotated[
        bool,
        typer.Option("--in-place", help="Restore this cluster itself. Its current data is kept until --confirm."),
    ] = False,
    back: Annotated[
        bool, typer.Option("--back", help="Return to the data that the last upgrade, restore or rollback set aside.")
    ] = False,
    keep: Annotated[
        bool, typer.Option("--confirm", help="Delete the data that the last upgrade, restore or rollback set aside.")
    ] = False,
    diverged: Annotated[
        str, typer.Option(help="With --confirm: delete this copy of diverged commits instead. pgherd status names it.")
    ] = "",
    wait: Annotated[bool, typer.Option(help="With --at: wait until the new cluster accepts writes.")] = True,
    yes: Yes = False,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Print the new manifest, or check an in-place restore.")
    ] = False,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Restore a point in time or a logical backup, into a new cluster by default.

    A deleted cluster returns under its own name, with the manifest in its archive.
    """
    if sum(map(bool, (at or backup, dump, back, keep))) != 1 or (in_place and not at):
        raise typer.BadParameter("pass exactly one of --at, --from-dump, --back and --confirm; --in-place needs --at")
    if uid and (in_place or not (at or backup)):
        raise typer.BadParameter("--uid selects an archive for a new cluster, so it needs --at and no --in-place")
    if diverged and not keep:
        raise typer.BadParameter("--diverged needs --confirm")
    from pgherd.cli.actions import operations

    action = "Revert" if back else "Confirm" if keep else "Restore"
    request = operations.OperationRequest(action, yes=yes, dry_run=dry_run, form=output, timeout=timeout)
    if back:
        from pgherd.cli.actions import upgrade

        run(upgrade.roll_back(invocation_of(context), name, request))
        return
    if keep:
        if diverged:
            loss = f"The commits in {diverged} are deleted for good. The data that the cluster serves stays."
            request = replace(request, preconditions={"diverged": diverged}, consequence=loss)
        run(operations.ask(invocation_of(context), name, request))
        return
    if in_place:
        from pgherd.cli.recovery import restore_in_place

        run(restore_in_place.restore(invocation_of(context), name, at, request, backup))
        return
    if dump:
        from pgherd.cli.recovery import restore_from_dump

        options = restore_from_dump.DumpRestore(dump, new, yes, dry_run, output, timeout)
        run(restore_from_dump.restore(invocation_of(context), name, options))
        return
    from pgherd.cli.recovery import restore as restore_

    choices = restore_.Restore(at, new, wait, yes, dry_run, backup, uid, timeout, output)
    run(restore_.restore(invocation_of(context), name, choices))


@prints("results.copies:ClusterCopy")
def clone(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    at: At = "",
    backup: Backup = "",
    ttl: Annotated[str, typer.Option(help="Delete the clone this long from now, such as 30m or 2h.")] = "2h",
    new: Annotated[str, typer.Option("--as", help="Name of the clone. Default: NAME-look.")] = "",
    writable: Annotated[
        bool, typer.Option("--writable", help="Allow writes, with new passwords. Without --at, clone the latest data.")
    ] = False,
    refresh: Annotated[
        bool, typer.Option("--refresh", help="Like --writable, but replace such a clone's data. Its Secrets stay.")
    ] = False,
    wait: Annotated[bool, typer.Option(help="Wait until the clone accepts connections.")] = True,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Print the cost and the manifest; create nothing.")
    ] = False,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Accepted for scripts. This command never prompts.")] = False,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Create a temporary clone of a cluster at a point in time. It is read-only by default.

    The clone is deleted when it expires. To extend its life, pass --ttl without --at, --writable and --refresh.
    """
    from pgherd.cli.recovery import clone as clone_

    writable = writable or refresh
    if dry_run and not at and not writable:
        raise typer.BadParameter("--dry-run needs --at; extending a clone has no preview")
    options = clone_.CloneOptions(at, ttl, new, wait, dry_run, writable, backup, refresh, output, timeout)
    run(clone_.clone(invocation_of(context), name, options))


@prints("results.copies:Recovery")
def recover(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    table: Annotated[
        str, typer.Option("--table", "-t", help="Table, such as public.orders. Default: the whole database.")
    ] = "",
    database: Annotated[str, typer.Option("--dbname", "-d", help="Database. Default with --table: postgres.")] = "",
    source: Annotated[str, typer.Option("--from", help="Clone to copy from. Default: NAME-look.")] = "",
    yes: Yes = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Show what would be copied and change nothing.")] = False,
    output: Output = Format.TABLE,
) -> None:
    """Copy a table or database from a temporary clone back into the cluster.

    First create the clone: pgherd clone NAME --at TIME. Existing data is never overwritten.
    """
    from pgherd.cli.recovery import recover as recover_

    if not (table or database):
        raise typer.BadParameter("name a table with --table, or a whole database with --dbname")
    options = recover_.RecoverOptions(table, database, source, yes, dry_run, output)
    run(recover_.recover(invocation_of(context), name, options))


@prints("recovery.backups:ClusterBackups", "recovery.backups:ClusterBackups[]", "recovery.deleted:DeletedArchive[]")
def backups(
    context: typer.Context,
    name: OptionalName = THE_ONLY_ONE,
    deleted: Annotated[
        bool, typer.Option("--deleted", help="List the archives of deleted clusters: with this name, or else all.")
    ] = False,
    everywhere: Everywhere = False,
    labels: Labels = None,
    output: Output = Format.TABLE,
) -> None:
    """List base backups and the time ranges that can be restored."""
    from pgherd.cli.recovery import backups as backups_

    invocation = invocation_of(context)
    if deleted and labels:
        raise typer.BadParameter("--selector selects existing clusters, so it does not go with --deleted")
    if deleted:
        run(backups_.show_deleted(invocation, name, output, everywhere=everywhere))
    elif everywhere or labels:
        run(backups_.show_fleet(invocation, one_or_many(name, everywhere, labels), output))
    else:
        run(backups_.show(invocation, name, output))


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    for command in (backups, restore, clone, recover):
        app.command()(command)

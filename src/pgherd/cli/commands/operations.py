"""Commands that ask the operator for an operation: each creates one ``PostgresOperation``."""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING, Annotated, Any

import typer

from pgherd.cli.arguments import (
    DryRun,
    Everywhere,
    Labels,
    MemberOption,
    Name,
    NameOrMany,
    OpenTimeout,
    Output,
    Yes,
    invocation_of,
    one_member,
    one_or_many,
    selection_of,
)
from pgherd.cli.invocation import run
from pgherd.cli.output import Format
from pgherd.cli.results import prints

if TYPE_CHECKING:
    from pgherd.cli.selection import ClusterSelection

OPERATION = "results.operations:OperationResult"
Member = Annotated[str, typer.Argument(help="Member number or name. Default: all.")]
Wait = Annotated[bool, typer.Option(help="Wait until the operation finishes.")]


class Strategy(StrEnum):
    """Method of a major version upgrade."""

    IN_PLACE = "in-place"
    LOGICAL = "logical"


@prints(OPERATION, "results.operations:RoleChange")
def switchover(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    to: Annotated[str, typer.Option(help="Number or name of the member to promote.")] = "",
    to_cluster: Annotated[str, typer.Option(help="Promote this standby cluster instead of a member.")] = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Switch over to a replica or a standby cluster without losing data."""
    if to_cluster:
        from pgherd.cli.actions import promote

        if dry_run:
            raise typer.BadParameter("--to-cluster has no preview. Without --dry-run, it asks for confirmation")
        run(
            promote.exchange(
                invocation_of(context), name, to_cluster, promote.RoleOptions(yes, form=output, timeout=timeout)
            )
        )
        return
    _operate(
        context,
        selection_of([name], everywhere=False),
        "Switchover",
        to=to,
        yes=yes,
        wait=wait,
        dry_run=dry_run,
        form=output,
        timeout=timeout,
    )


@prints(OPERATION)
def failover(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    to: Annotated[str, typer.Option(help="Number or name of the member to promote.", show_default=False)],
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Promote a member of a cluster that has no primary. Shows the possible data loss first."""
    _operate(
        context,
        selection_of([name], everywhere=False),
        "Failover",
        to=to,
        yes=yes,
        wait=wait,
        dry_run=dry_run,
        form=output,
        timeout=timeout,
    )


@prints(OPERATION, f"{OPERATION}[]")
def restart(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: NameOrMany = "",
    member: Member = "",
    as_option: MemberOption = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
    everywhere: Everywhere = False,
    labels: Labels = None,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Restart PostgreSQL on one or all members, replicas first."""
    clusters = one_or_many(name, everywhere, labels)
    _operate(
        context,
        clusters,
        "Restart",
        member=one_member(member, as_option),
        yes=yes,
        wait=wait,
        dry_run=dry_run,
        form=output,
        timeout=timeout,
    )


@prints(OPERATION, f"{OPERATION}[]")
def reload(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: NameOrMany = "",
    member: Member = "",
    as_option: MemberOption = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
    everywhere: Everywhere = False,
    labels: Labels = None,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Reload the configuration on one or all members."""
    clusters = one_or_many(name, everywhere, labels)
    _operate(
        context,
        clusters,
        "Reload",
        member=one_member(member, as_option),
        yes=yes,
        wait=wait,
        dry_run=dry_run,
        form=output,
        timeout=timeout,
    )


@prints(OPERATION)
def rebuild(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    member: Annotated[str, typer.Argument(help="Number or name of the replica.")] = "",
    as_option: MemberOption = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Reinitialize a replica from the primary."""
    if not (desired := one_member(member, as_option)):
        raise typer.BadParameter("pass the number or name of the replica to reinitialize", param_hint="MEMBER")
    _operate(
        context,
        selection_of([name], everywhere=False),
        "Rebuild",
        member=desired,
        yes=yes,
        wait=wait,
        dry_run=dry_run,
        form=output,
        timeout=timeout,
    )


@prints(OPERATION, f"{OPERATION}[]")
def pause(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: NameOrMany = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
    everywhere: Everywhere = False,
    labels: Labels = None,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Disable Patroni's automatic failover."""
    clusters = one_or_many(name, everywhere, labels)
    _operate(context, clusters, "Pause", yes=yes, wait=wait, dry_run=dry_run, form=output, timeout=timeout)


@prints(OPERATION, f"{OPERATION}[]")
def resume(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: NameOrMany = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
    everywhere: Everywhere = False,
    labels: Labels = None,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Enable Patroni's automatic failover again."""
    clusters = one_or_many(name, everywhere, labels)
    _operate(context, clusters, "Resume", yes=yes, wait=wait, dry_run=dry_run, form=output, timeout=timeout)


@prints(OPERATION, f"{OPERATION}[]")
def upgrade(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Annotated[
        str, typer.Argument(help="Name of the cluster. Omit it with --all, -A or -l.", show_default=False)
    ] = "",
    to: Annotated[str, typer.Option(help="Target major version, such as 18.")] = "",
    check: Annotated[bool, typer.Option("--check", help="Only run the checks and report problems.")] = False,
    everything: Annotated[
        bool, typer.Option("--all", help="Upgrade the namespace's clusters one by one. Stops at the first failure.")
    ] = False,
    strategy: Annotated[
        Strategy,
        typer.Option(help="in-place uses pg_upgrade. logical replicates to the new version, then switches in seconds."),
    ] = Strategy.IN_PLACE,
    back: Annotated[
        bool, typer.Option("--back", help="Return to the data that the last upgrade, restore or rollback set aside.")
    ] = False,
    confirm: Annotated[
        bool, typer.Option("--confirm", help="Delete the data that the last upgrade, restore or rollback set aside.")
    ] = False,
    yes: Yes = False,
    everywhere: Everywhere = False,
    labels: Labels = None,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Upgrade to a new major version of PostgreSQL, or roll an upgrade back."""
    from pgherd.cli.actions import upgrade as upgrade_
    from pgherd.cli.actions.operations import OperationRequest

    everything = everything or everywhere or bool(labels)
    if sum((bool(to), back, confirm)) != 1 or bool(name) == everything:
        raise typer.BadParameter("name a cluster or --all, and one of --to, --back and --confirm")
    if (everything or check) and not to:
        raise typer.BadParameter("--all, -A, -l and --check need --to")
    if to and not to.isdecimal():
        raise typer.BadParameter("a major version is a number, such as 18", param_hint="--to")
    invocation, clusters = invocation_of(context), selection_of([name] if name else None, everywhere, labels)
    if to:
        target = upgrade_.Target(to, check, yes, strategy is Strategy.LOGICAL, output, timeout)
        run(upgrade_.upgrade(invocation, clusters, target))
    elif back:
        run(upgrade_.roll_back(invocation, name, OperationRequest("Revert", yes=yes, form=output, timeout=timeout)))
    else:
        _operate(context, clusters, "Confirm", yes=yes, form=output, timeout=timeout)


@prints(OPERATION, f"{OPERATION}[]")
def rotate(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: NameOrMany = "",
    role: Annotated[str, typer.Argument(help="Role. Default: all roles with password rotation.")] = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
    everywhere: Everywhere = False,
    labels: Labels = None,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Rotate passwords now. The database is updated before the Secret."""
    clusters = one_or_many(name, everywhere, labels)
    _operate(context, clusters, "Rotate", role=role, yes=yes, wait=wait, dry_run=dry_run, form=output, timeout=timeout)


@prints(OPERATION, f"{OPERATION}[]", "recovery.kept_backups:ReleasedBackup")
def backup(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: NameOrMany = "",
    keep: Annotated[bool, typer.Option("--keep", help="Exempt the backup from the retention.")] = False,
    release: Annotated[
        str | None, typer.Option(metavar="BACKUP", help="Take no backup, but let this one of --keep expire.")
    ] = None,
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
    everywhere: Everywhere = False,
    labels: Labels = None,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Take a full base backup now, or let one expire that was taken with --keep."""
    clusters = one_or_many(name, everywhere, labels)
    if release is not None:
        from pgherd.cli.recovery import backups

        if keep or dry_run or not (name and release):
            raise typer.BadParameter("--release needs one cluster and its backup, and neither --keep nor --dry-run")
        run(backups.release(invocation_of(context), name, release, output, yes=yes))
        return
    _operate(context, clusters, "Backup", keep=keep, yes=yes, wait=wait, dry_run=dry_run, form=output, timeout=timeout)


@prints(OPERATION)
def move(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
    timeout: OpenTimeout = None,
    output: Output = Format.TABLE,
) -> None:
    """Move all members to new volumes with the manifest's storage class and size. Can shrink volumes."""
    from pgherd.cli.actions import move as move_
    from pgherd.cli.actions import operations

    request = operations.OperationRequest("Move", yes=yes, wait=wait, dry_run=dry_run, form=output, timeout=timeout)
    run(move_.move(invocation_of(context), name, request))


def _operate(context: typer.Context, clusters: ClusterSelection, action: str, **options: Any) -> None:
    from pgherd.cli.actions import operations, operations_fleet

    request = operations.OperationRequest(action, **options)
    if clusters.names:
        run(operations.ask(invocation_of(context), clusters.names[0], request))
    else:
        run(operations_fleet.ask_each(invocation_of(context), clusters, request))


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    for operation in (switchover, failover, restart, reload, rebuild, pause, resume, upgrade, rotate, backup, move):
        app.command()(operation)

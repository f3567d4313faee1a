"""Commands that ask the operator for an operation: each creates one ``PostgresOperation``."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, Any

import typer

from pgherd.cli.arguments import DryRun, MemberOption, Name, Yes, invocation_of, one_member
from pgherd.cli.invocation import run

Member = Annotated[str, typer.Argument(help="Member number or name. Default: all.")]
Wait = Annotated[bool, typer.Option(help="Wait until the operation finishes.")]


class Strategy(StrEnum):
    """Method of a major version upgrade."""

    IN_PLACE = "in-place"
    LOGICAL = "logical"


def switchover(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    to: Annotated[str, typer.Option(help="Number or name of the member to promote.")] = "",
    to_cluster: Annotated[str, typer.Option(help="Promote this standby cluster instead of a member.")] = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
) -> None:
    """Switch over to a replica or a standby cluster without losing data."""
    if to_cluster:
        from pgherd.cli.actions import promote

        if dry_run:
            raise typer.BadParameter("--to-cluster has no preview. Without --dry-run, it asks for confirmation")
        run(promote.exchange(invocation_of(context), name, to_cluster, yes=yes))
        return
    _operate(context, name, "Switchover", to=to, yes=yes, wait=wait, dry_run=dry_run)


def failover(
    context: typer.Context,
    name: Name,
    to: Annotated[str, typer.Option(help="Number or name of the member to promote.", show_default=False)],
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
) -> None:
    """Promote a member of a cluster that has no primary. Shows the possible data loss first."""
    _operate(context, name, "Failover", to=to, yes=yes, wait=wait, dry_run=dry_run)


def restart(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    member: Member = "",
    as_option: MemberOption = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
) -> None:
    """Restart PostgreSQL on one or all members, replicas first."""
    _operate(context, name, "Restart", member=one_member(member, as_option), yes=yes, wait=wait, dry_run=dry_run)


def reload(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    member: Member = "",
    as_option: MemberOption = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
) -> None:
    """Reload the configuration on one or all members."""
    _operate(context, name, "Reload", member=one_member(member, as_option), yes=yes, wait=wait, dry_run=dry_run)


def rebuild(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    member: Annotated[str, typer.Argument(help="Number or name of the replica.")] = "",
    as_option: MemberOption = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
) -> None:
    """Reinitialize a replica from the primary."""
    if not (desired := one_member(member, as_option)):
        raise typer.BadParameter("pass the number or name of the replica to reinitialize", param_hint="MEMBER")
    _operate(context, name, "Rebuild", member=desired, yes=yes, wait=wait, dry_run=dry_run)


def pause(context: typer.Context, name: Name, yes: Yes = False, wait: Wait = True, dry_run: DryRun = False) -> None:
    """Disable Patroni's automatic failover."""
    _operate(context, name, "Pause", yes=yes, wait=wait, dry_run=dry_run)


def resume(context: typer.Context, name: Name, yes: Yes = False, wait: Wait = True, dry_run: DryRun = False) -> None:
    """Enable Patroni's automatic failover again."""
    _operate(context, name, "Resume", yes=yes, wait=wait, dry_run=dry_run)


def upgrade(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Annotated[str, typer.Argument(help="Name of the cluster. Omit it with --all.", show_default=False)] = "",
    to: Annotated[str, typer.Option(help="Target major version, such as 18.")] = "",
    check: Annotated[bool, typer.Option("--check", help="Only run the checks and report problems.")] = False,
    everything: Annotated[
        bool, typer.Option("--all", help="Upgrade the namespace's clusters one by one. Stops at the first failure.")
    ] = False,
    strategy: Annotated[
        Strategy,
        typer.Option(help="in-place uses pg_upgrade. logical replicates to the new version, then switches in seconds."),
    ] = Strategy.IN_PLACE,
    back: Annotated[bool, typer.Option("--back", help="Roll back to the data from before the last upgrade.")] = False,
    confirm: Annotated[bool, typer.Option("--confirm", help="Delete the data from before the last upgrade.")] = False,
    yes: Yes = False,
) -> None:
    """Upgrade to a new major version of PostgreSQL, or roll an upgrade back."""
    from pgherd.cli.actions import upgrade as upgrade_

    if sum((bool(to), back, confirm)) != 1 or bool(name) == everything:
        raise typer.BadParameter("name a cluster or --all, and one of --to, --back and --confirm")
    if (everything or check) and not to:
        raise typer.BadParameter("--all and --check need --to")
    if to and not to.isdecimal():
        raise typer.BadParameter("a major version is a number, such as 18", param_hint="--to")
    invocation = invocation_of(context)
    if to:
        run(
            upgrade_.upgrade(
                invocation, name, upgrade_.Target(to, only_check=check, yes=yes, logical=strategy is Strategy.LOGICAL)
            )
        )
    elif back:
        run(upgrade_.roll_back(invocation, name, yes=yes))
    else:
        _operate(context, name, "Confirm", yes=yes)


def rotate(
    context: typer.Context,
    name: Name,
    role: Annotated[str, typer.Argument(help="Role. Default: all roles with password rotation.")] = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
) -> None:
    """Rotate passwords now. The database is updated before the Secret."""
    _operate(context, name, "Rotate", role=role, yes=yes, wait=wait, dry_run=dry_run)


def backup(context: typer.Context, name: Name, yes: Yes = False, wait: Wait = True, dry_run: DryRun = False) -> None:
    """Take a full base backup now."""
    _operate(context, name, "Backup", yes=yes, wait=wait, dry_run=dry_run)


def move(context: typer.Context, name: Name, yes: Yes = False, wait: Wait = True, dry_run: DryRun = False) -> None:
    """Move all members to new volumes with the manifest's storage class and size. Can shrink volumes."""
    from pgherd.cli.actions import move as move_
    from pgherd.cli.actions import operations

    request = operations.OperationRequest("Move", yes=yes, wait=wait, dry_run=dry_run)
    run(move_.move(invocation_of(context), name, request))


def _operate(context: typer.Context, name: str, action: str, **options: Any) -> None:
    from pgherd.cli.actions import operations

    run(operations.ask(invocation_of(context), name, operations.OperationRequest(action, **options)))


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    for operation in (switchover, failover, restart, reload, rebuild, pause, resume, upgrade, rotate, backup, move):
        app.command()(operation)

"""Commands that ask the operator for an operation: each creates one ``PostgresOperation``."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, Any

import typer

from pgherd.cli.arguments import DryRun, MemberOption, Name, Yes, invocation_of, one_member
from pgherd.cli.invocation import run

Member = Annotated[str, typer.Argument(help="Number or name of a member; all when not given.")]
Wait = Annotated[bool, typer.Option(help="Wait until it is over.")]


class Strategy(StrEnum):
    """How PostgreSQL gets to another major version."""

    IN_PLACE = "in-place"
    LOGICAL = "logical"


def switchover(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    to: Annotated[str, typer.Option(help="Number or name of the member that shall lead.")] = "",
    to_cluster: Annotated[str, typer.Option(help="A standby cluster that shall take the writes instead.")] = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
) -> None:
    """Hand the leadership to a replica that has every row, or the writes to a standby cluster."""
    if to_cluster:
        from pgherd.cli import promote

        if dry_run:
            raise typer.BadParameter("nothing foretells what --to-cluster brings. Without --dry-run it asks first")
        run(promote.exchange(invocation_of(context), name, to_cluster, yes=yes))
        return
    _operate(context, name, "Switchover", to=to, yes=yes, wait=wait, dry_run=dry_run)


def failover(
    context: typer.Context,
    name: Name,
    to: Annotated[str, typer.Option(help="Number or name of the member that shall lead.", show_default=False)],
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
) -> None:
    """Give a cluster that nobody leads to one member; says what would be lost."""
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
    """Restart PostgreSQL in one member or all, replicas first."""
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
    """Have one member or all read their configuration again."""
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
    """Copy the data of a replica anew from the primary."""
    if not (wanted := one_member(member, as_option)):
        raise typer.BadParameter("name the replica that is copied anew, by its number or name", param_hint="MEMBER")
    _operate(context, name, "Rebuild", member=wanted, yes=yes, wait=wait, dry_run=dry_run)


def pause(context: typer.Context, name: Name, yes: Yes = False, wait: Wait = True, dry_run: DryRun = False) -> None:
    """Switch Patroni's automatic failover off."""
    _operate(context, name, "Pause", yes=yes, wait=wait, dry_run=dry_run)


def resume(context: typer.Context, name: Name, yes: Yes = False, wait: Wait = True, dry_run: DryRun = False) -> None:
    """Switch Patroni's automatic failover on again."""
    _operate(context, name, "Resume", yes=yes, wait=wait, dry_run=dry_run)


def upgrade(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Annotated[str, typer.Argument(help="Name of the cluster; none with --all.", show_default=False)] = "",
    to: Annotated[str, typer.Option(help="The major version.")] = "",
    check: Annotated[bool, typer.Option("--check", help="Only say what would be in the way, and its cure.")] = False,
    everything: Annotated[
        bool, typer.Option("--all", help="One cluster after another; the first failure ends it.")
    ] = False,
    strategy: Annotated[
        Strategy,
        typer.Option(help="logical: the new version follows beside the old one, and takes over within some seconds."),
    ] = Strategy.IN_PLACE,
    back: Annotated[bool, typer.Option("--back", help="Return to the data from before the last upgrade.")] = False,
    confirm: Annotated[bool, typer.Option("--confirm", help="Remove the data from before the last upgrade.")] = False,
    yes: Yes = False,
) -> None:
    """Upgrade PostgreSQL to a new major version, or return from it."""
    from pgherd.cli import upgrade as upgrade_

    if sum((bool(to), back, confirm)) != 1 or bool(name) == everything:
        raise typer.BadParameter("name a cluster or --all, and one of --to, --back and --confirm")
    if (everything or check) and not to:
        raise typer.BadParameter("--all and --check go with --to")
    if to and not to.isdecimal():
        raise typer.BadParameter("a major version is a number, as 18", param_hint="--to")
    invocation = invocation_of(context)
    if to:
        run(
            upgrade_.upgrade(
                invocation, name, upgrade_.Target(to, only_check=check, yes=yes, logical=strategy is Strategy.LOGICAL)
            )
        )
    elif back:
        run(upgrade_.go_back(invocation, name, yes=yes))
    else:
        _operate(context, name, "Confirm", yes=yes)


def rotate(
    context: typer.Context,
    name: Name,
    role: Annotated[str, typer.Argument(help="Role; all that rotate by themselves when not given.")] = "",
    yes: Yes = False,
    wait: Wait = True,
    dry_run: DryRun = False,
) -> None:
    """Give a role, or all that rotate, a new password now; the database learns it before the Secret names it."""
    _operate(context, name, "Rotate", role=role, yes=yes, wait=wait, dry_run=dry_run)


def backup(context: typer.Context, name: Name, yes: Yes = False, wait: Wait = True, dry_run: DryRun = False) -> None:
    """Make a full base backup now."""
    _operate(context, name, "Backup", yes=yes, wait=wait, dry_run=dry_run)


def move(context: typer.Context, name: Name, yes: Yes = False, wait: Wait = True, dry_run: DryRun = False) -> None:
    """Give all members new volumes, of the storage class and size in the manifest: also a smaller one."""
    from pgherd.cli import move as move_
    from pgherd.cli import operations

    request = operations.OperationRequest("Move", yes=yes, wait=wait, dry_run=dry_run)
    run(move_.move(invocation_of(context), name, request))


def _operate(context: typer.Context, name: str, action: str, **wish: Any) -> None:
    from pgherd.cli import operations

    run(operations.ask(invocation_of(context), name, operations.OperationRequest(action, **wish)))


def add_to(app: typer.Typer) -> None:
    """Register the commands, in the order of ``--help``."""
    panel = {"rich_help_panel": "Operations on a cluster"}
    for operation in (switchover, failover, restart, reload, rebuild, pause, resume, upgrade, rotate, backup, move):
        app.command(**panel)(operation)  # type: ignore[arg-type]

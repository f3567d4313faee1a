"""Commands about one cluster or all of them; they work on any Kubernetes."""

from __future__ import annotations

from typing import Annotated

import typer

from pgherd.cli.arguments import MemberOption, Name, Output, Yes, invocation_of, one_member
from pgherd.cli.invocation import run
from pgherd.cli.output import Format

WOULD_ACT = 2
"""Exit code of a preview that holds steps, for pipelines."""
Now = Annotated[bool, typer.Option("--now", help="Let nothing wait for a maintenance window, for one hour.")]
At = Annotated[str, typer.Option(help="The moment: 14:05, or 2026-12-31T14:05, with +01:00, Z or Europe/Berlin.")]


def get(
    context: typer.Context,
    names: Annotated[list[str] | None, typer.Argument(help="Names; all when none is given.")] = None,
    output: Output = Format.TABLE,
    everywhere: Annotated[bool, typer.Option("--all-namespaces", "-A", help="In all namespaces.")] = False,
) -> None:
    """List clusters, with the columns that kubectl shows."""
    from pgherd.cli import get as get_

    run(get_.show(invocation_of(context), names or [], everywhere, output))


def status(context: typer.Context, name: Name, output: Output = Format.TABLE) -> None:
    """Show conditions, members, versions, addresses and what is held back."""
    from pgherd.cli import status as status_

    run(status_.show(invocation_of(context), name, output))


def apply(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    files: Annotated[list[str], typer.Option("--filename", "-f", help="Manifest; - reads standard input.")],
    force_conflicts: Annotated[
        bool, typer.Option("--force-conflicts", help="Take over fields that other managers own.")
    ] = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Let the API server check; change nothing.")] = False,
    anyway: Annotated[bool, typer.Option("--anyway", help="Send it in spite of faults that were found.")] = False,
    yes: Yes = False,
    now: Now = False,
) -> None:
    """Check manifests, show what they bring, then create or change what they describe."""
    from pgherd.cli import apply as apply_

    options = apply_.ApplyOptions(force_conflicts, dry_run, anyway, yes, now)
    run(apply_.apply(invocation_of(context), files, options))


def go_on(
    context: typer.Context,
    name: Name,
    yes: Yes = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Say what it would bring; change nothing.")] = False,
) -> None:
    """Do now what waits for a maintenance window, or for somebody's word."""
    from pgherd.cli import now as now_

    run(now_.let_go_on(invocation_of(context), name, yes=yes, dry_run=dry_run))


def delete(
    context: typer.Context,
    name: Name,
    yes: Yes = False,
    wait: Annotated[bool, typer.Option(help="Wait until its pods are gone.")] = True,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Say what would go and what would stay.")] = False,
) -> None:
    """Delete a cluster, after asking."""
    from pgherd.cli import delete as delete_

    run(delete_.delete(invocation_of(context), name, delete_.DeletionOptions(yes, wait, dry_run)))


def logs(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    member: Annotated[str, typer.Argument(help="Number or name of a member; the primary when not given.")] = "",
    as_option: MemberOption = "",
    everything: Annotated[
        bool, typer.Option("--all", "-a", help="Of all members and poolers, in one order of time.")
    ] = False,
    follow: Annotated[bool, typer.Option("--follow", "-f", help="Go on with new lines.")] = False,
    tail: Annotated[int | None, typer.Option(help="Only so many lines from the end.")] = None,
    previous: Annotated[bool, typer.Option(help="Of the container before its last restart.")] = False,
    postgres: Annotated[
        bool, typer.Option("--postgres", help="PostgreSQL's own log, from the member's volume. It need not run.")
    ] = False,
) -> None:
    """Print what a member writes, or all of them in one order of time."""
    from pgherd.cli import logs as logs_
    from pgherd.client.views.members import CONTAINER
    from pgherd.kube.client import LogOptions

    member = one_member(member, as_option)
    options = LogOptions(container=CONTAINER, follow=follow, tail=tail, previous=previous)
    if everything and (member or previous):
        raise typer.BadParameter("--all goes with neither --member nor --previous")
    if postgres and (everything or previous or follow):
        raise typer.BadParameter("--postgres goes with --member and --tail only")
    if postgres:
        run(logs_.show_postgres(invocation_of(context), name, member, tail))
    elif everything:
        run(logs_.show_all(invocation_of(context), name, options))
    else:
        run(logs_.show(invocation_of(context), name, member, options))


def psql(
    context: typer.Context,
    name: Name,
    command: Annotated[
        list[str] | None, typer.Option("--command", "-c", help="Run this instead of reading input. Repeatable.")
    ] = None,
    database: Annotated[str, typer.Option("--dbname", "-d", help="Database; postgres if not given.")] = "",
    user: Annotated[str, typer.Option("--username", "-U", help="Role; the superuser if not given.")] = "",
    arguments: Annotated[
        list[str] | None, typer.Argument(help="The database and all further options of psql, as psql takes them.")
    ] = None,
) -> None:
    """Open psql in the primary's pod. It takes the options of psql; -f names a file of this machine."""
    from pgherd.cli import psql as psql_

    before = [word for text in command or () for word in ("-c", text)]
    before += ["-d", database] if database else []
    before += ["-U", user] if user else []
    after = list(arguments or ())
    call = psql_.psql_call([*before, *after])
    raise typer.Exit(run(psql_.run(invocation_of(context), name, call)))


def connect(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    port: Annotated[int, typer.Option(help="Open a tunnel at this port of 127.0.0.1.", min=0, max=65535)] = 0,
    user: Annotated[str, typer.Option("--username", "-U", help="Role; the superuser when not given.")] = "",
    database: Annotated[str, typer.Option("--dbname", "-d", help="Database.")] = "postgres",
    replica: Annotated[bool, typer.Option("--replica", help="To a member that only reads.")] = False,
    output: Output = Format.TABLE,
) -> None:
    """Say how to reach the database from here; opens a tunnel where there is no direct way."""
    from pgherd.cli import connect as connect_

    options = connect_.ConnectOptions(port, user, database, replica, output)
    run(connect_.connect(invocation_of(context), name, options))


def report(
    context: typer.Context,
    name: Name,
    file: Annotated[str, typer.Option("--file", help="Where to write it; NAME-TIME.tar.gz when not given.")] = "",
) -> None:
    """Write all that helps to understand a cluster into one file, without secrets, to be sent to others."""
    from pgherd.cli import report as report_

    run(report_.report(invocation_of(context), name, file))


def restore(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    at: At = "",
    dump: Annotated[
        str, typer.Option("--from-dump", help="Instead of a moment: latest, or the number that names a logical backup.")
    ] = "",
    new: Annotated[str, typer.Option("--as", help="Name of the new cluster; NAME-then when not given.")] = "",
    in_place: Annotated[
        bool,
        typer.Option("--in-place", help="No new cluster: this one returns to the moment, and keeps its data aside."),
    ] = False,
    back: Annotated[bool, typer.Option("--back", help="Return to the data from before --in-place.")] = False,
    keep: Annotated[bool, typer.Option("--confirm", help="Remove the data from before --in-place.")] = False,
    wait: Annotated[bool, typer.Option(help="With --at: wait until the new cluster takes writes.")] = True,
    yes: Yes = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Say what it takes, or print a manifest.")] = False,
) -> None:
    """Make a new cluster with the data that this one had at a moment, or from a logical backup; or turn it back."""
    if sum(map(bool, (at, dump, back, keep))) != 1 or (in_place and not at):
        raise typer.BadParameter(
            "name a moment with --at, or a logical backup with --from-dump; or --back or --confirm"
        )
    if back:
        from pgherd.cli import upgrade

        run(upgrade.go_back(invocation_of(context), name, yes=yes, dry_run=dry_run))
        return
    if keep:
        from pgherd.cli import operations

        request = operations.OperationRequest("Confirm", yes=yes, dry_run=dry_run)
        run(operations.ask(invocation_of(context), name, request))
        return
    if in_place:
        from pgherd.cli import restore_in_place

        run(restore_in_place.turn_back(invocation_of(context), name, at, yes=yes, dry_run=dry_run))
        return
    if dump:
        from pgherd.cli import restore_from_dump

        wish = restore_from_dump.DumpRestore(dump, new, yes, dry_run)
        run(restore_from_dump.restore(invocation_of(context), name, wish))
        return
    from pgherd.cli import restore as restore_

    run(restore_.restore(invocation_of(context), name, restore_.Restore(at, new, wait, yes, dry_run)))


def look(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    at: At = "",
    length: Annotated[str, typer.Option("--for", help="How long the copy stays from now on: 30m, 2h.")] = "2h",
    new: Annotated[str, typer.Option("--as", help="Name of the copy; NAME-look when not given.")] = "",
    wait: Annotated[bool, typer.Option(help="Wait until it can be read.")] = True,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Say what it takes and print its manifest.")] = False,
    yes: Annotated[
        bool, typer.Option("--yes", "-y", help="For scripts; a look harms nothing, so nobody is asked.")
    ] = False,
) -> None:
    """Make a copy of a cluster as it was at a moment, to read; it goes by itself. Without --at it stays longer."""
    from pgherd.cli import clone

    if dry_run and not at:
        raise typer.BadParameter("nothing is foretold of more time. Name a moment with --at, or leave --dry-run out")
    run(clone.look(invocation_of(context), name, clone.Look(at, length, new, wait, dry_run)))


def bring_back(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    table: Annotated[str, typer.Option("--table", "-t", help="The table, as in SQL; else the whole database.")] = "",
    database: Annotated[str, typer.Option("--dbname", "-d", help="Database; of a table postgres by default.")] = "",
    source: Annotated[str, typer.Option("--from", help="What pgherd look made; NAME-look when not given.")] = "",
    yes: Yes = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Say what would come where; change nothing.")] = False,
) -> None:
    """Bring one table or one database back from a look into the past. Nothing that is there is overwritten."""
    from pgherd.cli import recover

    if not (table or database):
        raise typer.BadParameter("name a table with --table, or a whole database with --dbname")
    lost = recover.Lost(table, database, source, yes, dry_run)
    run(recover.bring_back(invocation_of(context), name, lost))


def backups(
    context: typer.Context,
    name: Name,
    deleted: Annotated[
        bool, typer.Option("--deleted", help="Show what deleted clusters of this name left in the archive.")
    ] = False,
    output: Output = Format.TABLE,
) -> None:
    """List base backups, and the moments that can be restored."""
    from pgherd.cli import backups as backups_

    show = backups_.show_deleted if deleted else backups_.show
    run(show(invocation_of(context), name, output))


def password(
    context: typer.Context,
    name: Name,
    user: Annotated[str, typer.Option("--username", "-U", help="Role; the superuser when not given.")] = "",
) -> None:
    """Print the password of a role: PGPASSWORD=$(pgherd password NAME)."""
    from pgherd.cli import password as password_

    run(password_.show(invocation_of(context), name, user))


def login(
    context: typer.Context,
    name: Name,
    database: Annotated[str, typer.Option("--dbname", "-d", help="Database of the connection string.")] = "postgres",
) -> None:
    """Get a login of your own for an hour: psql "$(pgherd login NAME)"."""
    from pgherd.cli import login as login_

    run(login_.login(invocation_of(context), name, database))


def plan(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Annotated[str, typer.Argument(help="Name of the cluster; with --config all.", show_default=False)] = "",
    reasons: Annotated[bool, typer.Option("--why", help="Say the reason of each step and what differs.")] = False,
    output: Output = Format.TABLE,
    configuration: Annotated[
        str, typer.Option(help="The OperatorConfiguration, as NAMESPACE/NAME; found when there is one.")
    ] = "",
    config: Annotated[
        str, typer.Option("--config", help="File with a new configuration: what would each cluster undergo?")
    ] = "",
    against: Annotated[
        str, typer.Option(help="With --config: file with the present one, instead of the cluster's.")
    ] = "",
    files: Annotated[
        list[str] | None,
        typer.Option("--filename", "-f", help="Edited or new manifests: what would an apply of them bring?"),
    ] = None,
    now: Now = False,
) -> None:
    """Show all steps that the operator would take: now, after an apply, or after a change of its configuration.

    Nothing is changed. With -f the exit code is 2 when something would happen, and 1 when it would be refused.
    """
    if config:
        from pgherd.cli import plan_config

        change = plan_config.ConfigurationChange(config, against, files or (), name, configuration)
        run(plan_config.show(invocation_of(context), change, output, reasons=reasons))
        return
    from pgherd.cli import plan as plan_

    options = plan_.PlanOptions(reasons, output, configuration, now)
    if files:
        raise typer.Exit(WOULD_ACT if run(plan_.preview(invocation_of(context), name, files, options)) else 0)
    if not name:
        raise typer.BadParameter("name a cluster, or an edited manifest with -f, or a configuration with --config")
    run(plan_.show(invocation_of(context), name, options))


def console(
    context: typer.Context,
    port: Annotated[int | None, typer.Option(help="On 127.0.0.1; 8081 when not given.", min=1, max=65535)] = None,
    browser: Annotated[bool, typer.Option(help="Open it.")] = True,
    read_only: Annotated[bool, typer.Option("--read-only", help="Refuse every change.")] = False,
    shared: Annotated[
        bool,
        typer.Option("--shared", help="For several people, who sign in; the environment says how (docs/console.md)."),
    ] = False,
) -> None:
    """Look at clusters and change them in a browser, with your own rights."""
    from pgherd.cli import console as console_

    console_.start(invocation_of(context), console_.ConsoleOptions(port, browser, read_only, shared))


def history(
    context: typer.Context,
    name: Name,
    most: Annotated[int, typer.Option("--limit", help="So many changes, the newest ones; 0 shows all.", min=0)] = 20,
    output: Output = Format.TABLE,
) -> None:
    """List what was done to a cluster, why, and for how long nobody could write."""
    from pgherd.cli import history as history_

    run(history_.show(invocation_of(context), name, history_.HistoryOptions(most, output)))


def why(
    context: typer.Context,
    name: Name,
    at: Annotated[str, typer.Option(help="What went on then: 14:05, or 2026-12-31T14:05.")] = "",
    output: Output = Format.TABLE,
) -> None:
    """Tell the last changes from their cause to their effect, and what is held back now."""
    from pgherd.cli import history as history_

    run(history_.explain(invocation_of(context), name, at, output))


def add_to(app: typer.Typer) -> None:
    """Register the commands, in the order of ``--help``."""
    panel = {"rich_help_panel": "Clusters"}
    for command in (
        get,
        status,
        apply,
        delete,
        logs,
        psql,
        connect,
        backups,
        look,
        restore,
        password,
        login,
        plan,
        history,
        why,
        report,
        console,
    ):
        # psql reads what stands after the cluster's name, in its order.
        settings = {"ignore_unknown_options": True, "allow_interspersed_args": False} if command is psql else None
        app.command(context_settings=settings, **panel)(command)  # type: ignore[arg-type]
    app.command("now", **panel)(go_on)  # type: ignore[arg-type]
    app.command("bring-back", **panel)(bring_back)  # type: ignore[arg-type]

"""Commands that inspect, apply and connect to clusters."""

from __future__ import annotations

import sys
from typing import Annotated, Literal

import typer

from pgherd.cli.arguments import (
    THE_ONLY_ONE,
    TIMEOUT,
    ArchiveUid,
    Everywhere,
    Labels,
    MemberOption,
    Name,
    Names,
    OptionalName,
    Output,
    Timeout,
    Wait,
    Yes,
    invocation_of,
    one_member,
    one_or_many,
    only_cluster,
    selection_of,
)
from pgherd.cli.invocation import run
from pgherd.cli.output import Format
from pgherd.cli.results import prints

WOULD_ACT = 2
"""Exit code of ``plan -f`` if the plan has steps, for pipelines."""
Now = Annotated[bool, typer.Option("--now", help="Ignore maintenance windows for one hour.")]


@prints(
    "results.resources:Resource",
    "results.resources:ResourceList",
    "views.audit:ClusterAudit",
    "views.audit:ClusterAudit[]",
)
def get(
    context: typer.Context,
    names: Names = None,
    output: Output = Format.TABLE,
    everywhere: Everywhere = False,
    labels: Labels = None,
    audit: Annotated[
        bool, typer.Option("--audit", help="Show versions, backups, expiries, undeclared superusers and usage.")
    ] = False,
) -> None:
    """List clusters."""
    from pgherd.cli.inspection import get as get_

    show = get_.show_audit if audit else get_.show
    run(show(invocation_of(context), selection_of(names, everywhere, labels), output))


@prints("results.status:ClusterStatus", "results.status:ClusterStatus[]")
def status(
    context: typer.Context,
    name: OptionalName = THE_ONLY_ONE,
    output: Output = Format.TABLE,
    everywhere: Everywhere = False,
    labels: Labels = None,
) -> None:
    """Show a cluster's conditions, members, addresses and recent events."""
    from pgherd.cli.inspection import status as status_

    run(status_.show(invocation_of(context), one_or_many(name, everywhere, labels), output))


@prints("results.changes:ObjectChange[]")
def apply(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    files: Annotated[
        list[str], typer.Option("--filename", "-f", help="Manifest file or directory; - reads standard input.")
    ],
    force_conflicts: Annotated[
        bool, typer.Option("--force-conflicts", help="Take over fields that other managers own.")
    ] = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Validate on the API server and change nothing.")] = False,
    anyway: Annotated[bool, typer.Option("--anyway", help="Apply even if validation finds errors.")] = False,
    yes: Yes = False,
    now: Now = False,
    wait: Wait = False,
    timeout: Timeout = TIMEOUT,
    output: Output = Format.TABLE,
) -> None:
    """Validate, preview and apply manifests."""
    from pgherd.cli.changes import apply as apply_

    options = apply_.ApplyOptions(force_conflicts, dry_run, anyway, yes, now, wait, timeout, output)
    run(apply_.apply(invocation_of(context), files, options))


@prints("results.changes:ObjectChange")
def run_now(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    yes: Yes = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Preview the steps and change nothing.")] = False,
    wait: Wait = False,
    timeout: Timeout = TIMEOUT,
    output: Output = Format.TABLE,
) -> None:
    """Run pending changes now, without waiting for a maintenance window or for approval."""
    from pgherd.cli.changes import now as now_
    from pgherd.cli.changes.set_fields import ChangeOptions

    run(now_.run_pending(invocation_of(context), name, ChangeOptions(yes, dry_run, wait, timeout, output)))


@prints("deletion:ClusterDeletion", "recovery.archive_deletion:ArchiveDeletion")
def delete(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Name,
    archive: Annotated[
        bool, typer.Option("--archive", help="Delete the archive of a cluster that is deleted already.")
    ] = False,
    uid: ArchiveUid = "",
    yes: Yes = False,
    wait: Annotated[bool, typer.Option(help="Wait until the pods are deleted.")] = True,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="List the objects that would be deleted or kept.")] = False,
    timeout: Annotated[
        int | None, typer.Option(min=0, metavar="SECONDS", help="Stop waiting after this time. Default: 600 for pods.")
    ] = None,
    output: Output = Format.TABLE,
) -> None:
    """Delete a cluster with its data, or the volumes or the archive that it has left."""
    from pgherd.cli import delete as delete_

    if not name:
        raise typer.BadParameter("the name of the cluster is empty", param_hint="NAME")
    if uid and not archive:
        raise typer.BadParameter("--uid needs --archive")
    options = delete_.DeletionOptions(yes, wait, dry_run, timeout=timeout, form=output)
    if archive:
        run(delete_.delete_archive(invocation_of(context), name, uid, options))
    else:
        run(delete_.delete(invocation_of(context), name, options))


@prints("views.log_search:LogSearch", "views.log_search:LogExcerpt")
def logs(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: OptionalName = THE_ONLY_ONE,
    member: Annotated[str, typer.Argument(help="Member number or name. Default: the primary.")] = "",
    as_option: MemberOption = "",
    everything: Annotated[
        bool, typer.Option("--all", "-a", help="Merge the logs of all members and poolers by time.")
    ] = False,
    follow: Annotated[bool, typer.Option("--follow", "-f", help="Stream new lines.")] = False,
    tail: Annotated[int | None, typer.Option(help="Number of recent lines to show, after filtering.", min=0)] = None,
    previous: Annotated[bool, typer.Option(help="Show the log from before the container's last restart.")] = False,
    postgres: Annotated[
        bool, typer.Option("--postgres", help="Read PostgreSQL's log file. Works even if PostgreSQL is down.")
    ] = False,
    since: Annotated[str, typer.Option(help="Only lines since a time, or of the last 90m, 2h or 3d.")] = "",
    role: Annotated[str, typer.Option(help="Only records of sessions that logged in as this role.")] = "",
    severity: Annotated[
        Literal["warning", "error", "fatal", "panic"] | None,
        typer.Option(case_sensitive=False, help="Only lines of this severity or a higher one."),
    ] = None,
    raw: Annotated[bool, typer.Option("--raw", help="Include routine lines. For one member, keep the JSON.")] = False,
    output: Output = Format.TABLE,
) -> None:
    """Print the log of one member, or of all members."""
    from pgherd.cli.inspection import logs as logs_
    from pgherd.client.views.log_search import LogFilter, read_since
    from pgherd.client.views.members import CONTAINER
    from pgherd.errors import PgherdError
    from pgherd.kube.client import LogOptions

    member = one_member(member, as_option)
    options = LogOptions(container=CONTAINER, follow=follow, tail=tail, previous=previous)
    if everything and (member or previous):
        raise typer.BadParameter("--all cannot be combined with --member or --previous")
    if postgres and (everything or previous or follow):
        raise typer.BadParameter("--postgres cannot be combined with --all, --previous or --follow")
    if follow and output.for_programs:
        raise typer.BadParameter("--follow prints no single document. For JSON lines, pass --raw instead of --output")

    try:
        only = LogFilter(read_since(since) if since else None, role=role, severity=severity or "", with_routine=raw)
    except PgherdError as error:
        raise typer.BadParameter(str(error)) from None

    async def show() -> None:
        if postgres:
            await logs_.show_postgres(invocation_of(context), name, member, tail, only, output)
        elif everything:
            await logs_.show_all(invocation_of(context), name, options, only, output)
        else:
            await logs_.show(invocation_of(context), name, member, options, only, output)

    run(show())


def psql(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: OptionalName = THE_ONLY_ONE,
    command: Annotated[
        list[str] | None, typer.Option("--command", "-c", help="Run this SQL and exit. Repeatable.")
    ] = None,
    database: Annotated[str, typer.Option("--dbname", "-d", help="Database. Default: postgres.")] = "",
    user: Annotated[str, typer.Option("--username", "-U", help="Role. Default: the superuser.")] = "",
    member: Annotated[str, typer.Option("--member", "-m", help="Member number or name. Default: the primary.")] = "",
    replica: Annotated[bool, typer.Option("--replica", help="Use the ready replica with the least lag.")] = False,
    arguments: Annotated[list[str] | None, typer.Argument(help="Further arguments, passed to psql.")] = None,
) -> None:
    """Run psql in a member's pod. Accepts psql's options; -f reads a local file."""
    from pgherd.cli import psql as psql_

    before = [word for text in command or () for word in ("-c", text)]
    before += ["-d", database] if database else []
    before += ["-U", user] if user else []
    before += ["--member", member] if member else []
    before += ["--replica"] if replica else []
    after = list(arguments or ())
    if name.startswith("-"):  # Without a name, psql's first option takes its place.
        name, after = only_cluster(context), [name, *after]
    call = psql_.psql_call([*before, *after])
    raise typer.Exit(run(psql_.run(invocation_of(context), name, call)))


@prints("connection:Connection")
def connect(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: OptionalName = THE_ONLY_ONE,
    port: Annotated[
        int, typer.Option(help="Open a tunnel on this port of 127.0.0.1. With 0, only if needed.", min=0, max=65535)
    ] = 0,
    user: Annotated[
        str, typer.Option("--username", "-U", help="Role. Default: the database's owner, or else the superuser.")
    ] = "",
    database: Annotated[
        str, typer.Option("--dbname", "-d", help="Database. Default: the application's, or else postgres.")
    ] = "",
    replica: Annotated[bool, typer.Option("--replica", help="Connect to a replica.")] = False,
    pooler: Annotated[bool, typer.Option("--pooler", help="Connect through the pooler.")] = False,
    driver: Annotated[
        Literal["libpq", "jdbc", "node", "asyncpg", "pgx"] | None, typer.Option(help="Form of the URI. Default: libpq.")
    ] = None,
    value: Annotated[
        Literal["uri", "host", "port", "database", "user", "secret"] | None,
        typer.Option("--print", help="Print only this value."),
    ] = None,
    with_password: Annotated[bool, typer.Option("--with-password", help="Put the password into the URI.")] = False,
    everything: Annotated[
        bool, typer.Option("--all", help="List all connection strings. That is the default if the output is piped.")
    ] = False,
    output: Output = Format.TABLE,
) -> None:
    """Print connection settings, and open a tunnel if the database is not directly reachable."""
    from pgherd.cli import connect as connect_

    asks_for_one = bool(pooler or driver or value or with_password)
    asks_for_all = everything or output is not Format.TABLE
    if asks_for_one and asks_for_all:
        raise typer.BadParameter("--all and --output exclude --pooler, --driver, --print and --with-password")
    options = connect_.ConnectOptions(port, user, database, replica, output)
    if asks_for_one or (sys.stdout.isatty() and not asks_for_all):
        choice = connect_.Choice(driver or "libpq", value or "", pooler, with_password)
        run(connect_.show_one(invocation_of(context), name, options, choice))
    else:
        run(connect_.show_all(invocation_of(context), name, options))


@prints("results.setup:SupportBundle")
def report(
    context: typer.Context,
    name: OptionalName = THE_ONLY_ONE,
    file: Annotated[str, typer.Option("--file", help="Output file. Default: NAME-TIME.tar.gz.")] = "",
    output: Output = Format.TABLE,
) -> None:
    """Write a support bundle with objects, status and logs. Secrets are removed."""
    from pgherd.cli.inspection import report as report_

    run(report_.report(invocation_of(context), name, file, output))


def password(
    context: typer.Context,
    name: OptionalName = THE_ONLY_ONE,
    user: Annotated[str, typer.Option("--username", "-U", help="Role. Default: the superuser.")] = "",
) -> None:
    """Print the password of a role: PGPASSWORD=$(pgherd password NAME)."""
    from pgherd.cli import password as password_

    run(password_.show(invocation_of(context), name, user))


def login(
    context: typer.Context,
    name: Name,
    database: Annotated[str, typer.Option("--dbname", "-d", help="Database to connect to.")] = "postgres",
) -> None:
    """Get a personal login for one hour: psql "$(pgherd login NAME)"."""
    from pgherd.cli import login as login_

    run(login_.login(invocation_of(context), name, database))


@prints(
    "results.plans:ClusterPlan",
    "results.plans:FilePlan[]",
    "results.plans:FleetPlan[]",
    "results.plans:ConfigurationPlan",
)
def plan(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    name: Annotated[
        str,
        typer.Argument(help="Name of the cluster. Optional with -f, --config or only one cluster.", show_default=False),
    ] = "",
    reasons: Annotated[bool, typer.Option("--why", help="Show each step's reason and changed fields.")] = False,
    output: Output = Format.TABLE,
    configuration: Annotated[
        str, typer.Option(help="OperatorConfiguration in use, as NAMESPACE/NAME. Default: detected.")
    ] = "",
    config: Annotated[str, typer.Option("--config", help="Preview the operator configuration in this file.")] = "",
    against: Annotated[
        str, typer.Option(help="With --config: compare with this file instead of the live configuration.")
    ] = "",
    files: Annotated[
        list[str] | None,
        typer.Option("--filename", "-f", help="Preview applying these manifests."),
    ] = None,
    now: Now = False,
    everywhere: Annotated[
        bool, typer.Option("--all-namespaces", "-A", help="Preview all clusters, and what each needs of a new image.")
    ] = False,
    labels: Labels = None,
    prune: Annotated[
        bool, typer.Option("--prune", help="With -f: also preview the deletion of clusters that are in no file.")
    ] = False,
) -> None:
    """Preview the operator's steps for a cluster, a manifest or a new configuration.

    Nothing is changed. With -f, the exit code is 2 if there are steps and 1 if a manifest is rejected or held back.
    """
    if prune and (name or config or not files):
        raise typer.BadParameter("--prune needs -f, without a name and without --config")
    if labels and (config or files):
        raise typer.BadParameter("-l cannot be combined with -f or --config")
    if config:
        from pgherd.cli.changes import plan_config

        change = plan_config.ConfigurationChange(config, against, files or (), name, configuration)
        run(plan_config.show(invocation_of(context), change, output, reasons=reasons))
        return
    from pgherd.cli.changes import plan as plan_

    options = plan_.PlanOptions(reasons, output, configuration, now)
    if everywhere and files:
        raise typer.BadParameter("give either -A or -f")
    if everywhere or labels:
        from pgherd.cli.changes import plan_fleet

        run(plan_fleet.show(invocation_of(context), selection_of(None, everywhere, labels), name, options))
        return
    if files:
        from pgherd.cli.changes import plan_files

        would_act = run(plan_files.preview(invocation_of(context), name, files, options, prune=prune))
        raise typer.Exit(WOULD_ACT if would_act else 0)
    run(plan_.show(invocation_of(context), name or only_cluster(context), options))


def console(
    context: typer.Context,
    port: Annotated[int | None, typer.Option(help="Port on 127.0.0.1. Default: 8081.", min=1, max=65535)] = None,
    browser: Annotated[bool, typer.Option(help="Open the console in a browser.")] = True,
    read_only: Annotated[bool, typer.Option("--read-only", help="Disable all changes.")] = False,
    shared: Annotated[
        bool,
        typer.Option("--shared", help="Serve several users with sign-in. See docs/console.md for the setup."),
    ] = False,
) -> None:
    """Open the web console, with your Kubernetes permissions."""
    from pgherd.cli import console as console_

    console_.start(invocation_of(context), console_.ConsoleOptions(port, browser, read_only, shared))


@prints("results.diagnosis:History", "results.diagnosis:History[]")
def history(
    context: typer.Context,
    name: OptionalName = THE_ONLY_ONE,
    most: Annotated[int, typer.Option("--limit", help="Number of recent changes; 0 shows all.", min=0)] = 20,
    output: Output = Format.TABLE,
    everywhere: Everywhere = False,
    labels: Labels = None,
) -> None:
    """List past changes with their reasons and write pauses."""
    from pgherd.cli.inspection import history as history_

    run(
        history_.show(
            invocation_of(context), one_or_many(name, everywhere, labels), history_.HistoryOptions(most, output)
        )
    )


@prints("results.diagnosis:Reasons", "results.diagnosis:Reasons[]")
def why(
    context: typer.Context,
    name: OptionalName = THE_ONLY_ONE,
    at: Annotated[str, typer.Option(help="Explain the change at this time: 14:05 or 2026-12-31T14:05.")] = "",
    output: Output = Format.TABLE,
    everywhere: Everywhere = False,
    labels: Labels = None,
) -> None:
    """Explain recent changes, and why a change in the manifest is not applied yet."""
    from pgherd.cli.inspection import history as history_

    run(history_.explain(invocation_of(context), one_or_many(name, everywhere, labels), at, output))


def add_to(app: typer.Typer) -> None:
    """Register the commands."""
    for command in (
        get,
        status,
        apply,
        delete,
        logs,
        psql,
        connect,
        password,
        login,
        plan,
        history,
        why,
        report,
        console,
    ):
        # Everything after the cluster name goes to psql, in order.
        settings = {"ignore_unknown_options": True, "allow_interspersed_args": False} if command is psql else None
        app.command(context_settings=settings)(command)
    app.command("now")(run_now)

"""``kubectl pg``: the Zalando plugin's verbs and flags, in addition to pgherd's commands (spec deployment 3).

If both define a name, ``kubectl pg`` uses the Zalando meaning. ``pgherd`` and ``kubectl pgherd`` use pgherd's.
"""

from __future__ import annotations

from typing import Annotated

import typer

from pgherd.cli.arguments import Yes, invocation_of, selection_of
from pgherd.cli.completion import cluster_names
from pgherd.cli.invocation import run
from pgherd.cli.output import Format

Cluster = Annotated[
    str, typer.Option("--cluster", "-c", help="Name of the cluster.", show_default=False, autocompletion=cluster_names)
]
Everywhere = Annotated[bool, typer.Option("--all-namespaces", "-A", help="List clusters in all namespaces.")]
File = Annotated[str, typer.Option("--file", "-f", help="Manifest.")]
Primary = Annotated[bool, typer.Option("--master", "-m", help="The primary.")]
Replica = Annotated[str, typer.Option("--replica", "-r", help="Number of a replica.")]


def check(context: typer.Context) -> None:
    """Check that the postgresql CRD is installed."""
    from pgherd.cli.kubectl_pg import verbs

    run(verbs.check(invocation_of(context)))


def create(context: typer.Context, file: File) -> None:
    """Create a cluster."""
    from pgherd.cli.kubectl_pg import verbs

    run(verbs.send(invocation_of(context), file, exists=False))


def update(context: typer.Context, file: File, yes: Yes = False) -> None:
    """Update a cluster from its manifest."""
    from pgherd.cli.kubectl_pg import verbs

    run(verbs.send(invocation_of(context), file, exists=True, yes=yes))


def delete(
    context: typer.Context,
    name: Annotated[str, typer.Argument(help="Name of the cluster.", autocompletion=cluster_names)] = "",
    file: File = "",
    yes: Yes = False,
) -> None:
    """Delete a cluster by name or manifest."""
    from pgherd.cli.kubectl_pg import verbs

    if bool(name) == bool(file):
        raise typer.BadParameter("name a cluster, or its manifest with -f")
    run(verbs.delete(invocation_of(context), name, file, yes=yes))


def list_clusters(context: typer.Context, everywhere: Everywhere = False) -> None:
    """List clusters."""
    from pgherd.cli.inspection import get

    run(get.show(invocation_of(context), selection_of(None, everywhere), Format.TABLE))


def scale(
    context: typer.Context,
    members: Annotated[int, typer.Argument(metavar="NUMBER", min=0)],
    cluster: Cluster,
    yes: Yes = False,
) -> None:
    """Change the number of members."""
    from pgherd.cli.kubectl_pg import verbs

    run(verbs.scale(invocation_of(context), cluster, members, yes=yes))


def add_user(
    context: typer.Context,
    name: Annotated[str, typer.Argument(metavar="ROLE")],
    cluster: Cluster,
    privileges: Annotated[str, typer.Option("--privileges", "-p", help="For example CREATEDB,CREATEROLE.")] = "",
) -> None:
    """Add a role, or give it further flags."""
    from pgherd.cli.kubectl_pg import verbs

    run(verbs.add_user(invocation_of(context), cluster, name, privileges))


def add_db(
    context: typer.Context,
    name: Annotated[str, typer.Argument(metavar="DATABASE")],
    owner: Annotated[str, typer.Option("--owner", "-o", help="A role of the manifest.")],
    cluster: Cluster,
) -> None:
    """Add a database."""
    from pgherd.cli.kubectl_pg import verbs

    run(verbs.add_database(invocation_of(context), cluster, name, owner))


def ext_volume(
    context: typer.Context,
    size: Annotated[str, typer.Argument(metavar="SIZE", help="New size, such as 10Gi.")],
    cluster: Cluster,
) -> None:
    """Enlarge the volumes."""
    from pgherd.cli.kubectl_pg import verbs

    run(verbs.enlarge(invocation_of(context), cluster, size))


def connect(  # noqa: PLR0913 - the parameters of a command are its options
    context: typer.Context,
    cluster: Cluster,
    master: Primary = False,
    replica: Replica = "",
    psql: Annotated[bool, typer.Option("--psql", "-p", help="Run psql instead of a shell.")] = False,
    user: Annotated[str, typer.Option("--user", "-u", help="Role. Default: your user name.")] = "",
    database: Annotated[str, typer.Option("--database", "-d", help="Database. Default: the role's name.")] = "",
) -> None:
    """Open a shell or psql in a pod: the primary's, or a replica's."""
    from pgherd.cli.kubectl_pg import verbs

    place = verbs.Place(cluster, primary=master, replica=replica)
    argv = verbs.psql(user, database) if psql else verbs.SHELL
    raise typer.Exit(run(verbs.enter(invocation_of(context), place, argv)))


def logs(
    context: typer.Context,
    cluster: Cluster = "",
    master: Primary = False,
    replica: Replica = "",
    operator: Annotated[bool, typer.Option("--operator", "-o", help="Show the operator's log.")] = False,
) -> None:
    """Follow the log of a member or of the operator."""
    from pgherd.cli.kubectl_pg import verbs

    if bool(cluster) == operator:
        raise typer.BadParameter("name a cluster with -c, or the operator with -o")
    place = verbs.Place(cluster, primary=master, replica=replica)
    run(verbs.follow(invocation_of(context), None if operator else place))


def add_to(app: typer.Typer) -> None:
    """Register the commands, replacing pgherd's commands of the same name."""
    panel = {"rich_help_panel": "Commands of the Zalando plugin"}
    for command in (check, create, update, delete, scale, connect, logs):
        app.command(**panel)(command)  # type: ignore[arg-type]
    app.command("list", **panel)(list_clusters)  # type: ignore[arg-type]
    app.command("add-user", **panel)(add_user)  # type: ignore[arg-type]
    app.command("add-db", **panel)(add_db)  # type: ignore[arg-type]
    app.command("ext-volume", **panel)(ext_volume)  # type: ignore[arg-type]

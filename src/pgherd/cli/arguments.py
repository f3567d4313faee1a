"""Arguments and options shared by several commands."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Annotated

import typer

from pgherd.cli.completion import cluster_names, clusters_in_namespace
from pgherd.cli.failures import USAGE
from pgherd.cli.invocation import Invocation, run
from pgherd.cli.output import Format, note, reserved_for_document

if TYPE_CHECKING:
    from pgherd.cli.selection import ClusterSelection

THE_ONLY_ONE = "the only one"
"""Default of :data:`OptionalName`. It is not empty, so that a script's empty variable selects no cluster."""
NAMES_LISTED = 10


def _in_its_namespace(context: typer.Context, name: str) -> str:
    """Accept NAMESPACE/NAME, the form used in output. Selects the namespace and returns the name."""
    namespace, slash, alone = name.partition("/")
    is_assignment = context.params.get("labels") or context.params.get("everywhere")  # `set -l` takes no name
    if not slash or is_assignment or not isinstance(context.obj, Invocation):
        return name
    if context.obj.namespace not in (None, namespace):
        raise typer.BadParameter(f"namespace {namespace} conflicts with -n {context.obj.namespace}. Pass only one")
    context.obj = replace(context.obj, namespace=namespace)
    context.obj.complete_printed_commands([alone])
    return alone


def only_cluster(context: typer.Context) -> str:
    """Return the name of the namespace's only cluster. With none or several, exit with a usage error."""
    invocation = invocation_of(context)
    namespace, names = run(clusters_in_namespace(invocation))
    if len(names) == 1:
        invocation.complete_printed_commands(names)
        return names[0]
    if names:
        listed = ", ".join(names[:NAMES_LISTED]) + (", …" if names[NAMES_LISTED:] else "")
        note(f"pgherd: namespace {namespace} has {len(names)} clusters. Name one: {listed}")
    else:
        note(f"pgherd: namespace {namespace} has no cluster. To list all clusters: pgherd get -A")
    raise typer.Exit(USAGE)


def _or_the_only_one(context: typer.Context, name: str) -> str:
    if name == THE_ONLY_ONE and not context.resilient_parsing:
        return "" if any(map(context.params.get, ("labels", "everywhere", "deleted"))) else only_cluster(context)
    return name if name.startswith("-") else _in_its_namespace(context, name)


def _not_empty(labels: str | None) -> str | None:
    """A script's empty variable must not select all clusters."""
    if labels is not None and not labels.strip():
        raise typer.BadParameter("the selector is empty")
    return labels


def _keeping_one_document(context: typer.Context, form: Format) -> Format:
    if Format(form).for_programs:
        context.with_resource(reserved_for_document())
    return form


Name = Annotated[
    str,
    typer.Argument(
        help="Name of the cluster.",
        metavar="NAME",
        show_default=False,
        autocompletion=cluster_names,
        callback=_in_its_namespace,
    ),
]
OptionalName = Annotated[
    str,
    typer.Argument(
        help="Name of the cluster. Default: the only one in the namespace.",
        metavar="[NAME]",
        show_default=False,
        autocompletion=cluster_names,
        callback=_or_the_only_one,
    ),
]
"""For commands that read or connect. A command that changes a cluster always needs its name."""
NameOrMany = Annotated[
    str,
    typer.Argument(
        help="Name of the cluster. Omit it with -A or -l.",
        metavar="[NAME]",
        show_default=False,
        autocompletion=cluster_names,
        callback=_in_its_namespace,
    ),
]
Output = Annotated[Format, typer.Option("--output", "-o", help="Output format.", callback=_keeping_one_document)]
Yes = Annotated[bool, typer.Option("--yes", "-y", help="Skip the confirmation.")]
ArchiveUid = Annotated[str, typer.Option("--uid", help="Uid of a deleted cluster's archive, from backups --deleted.")]
MemberOption = Annotated[str, typer.Option("--member", "-m", help="Alternative to the member argument.")]
DryRun = Annotated[bool, typer.Option("--dry-run", help="Preview the steps and change nothing.")]
Names = Annotated[list[str] | None, typer.Argument(help="Cluster names. Default: all.")]
Everywhere = Annotated[bool, typer.Option("--all-namespaces", "-A", help="Select clusters in all namespaces.")]
Labels = Annotated[
    str | None,
    typer.Option("--selector", "-l", help="Select clusters by label, for example stage=canary.", callback=_not_empty),
]
Wait = Annotated[bool, typer.Option("--wait", help="Wait until the change is in effect, as pgherd wait does.")]
Timeout = Annotated[int, typer.Option(min=0, metavar="SECONDS", help="Stop waiting after this time.")]
TIMEOUT = 1800
OpenTimeout = Annotated[
    int | None, typer.Option(min=0, metavar="SECONDS", help="Stop waiting after this time. Default: no limit.")
]
"""For work whose duration grows with the data."""


def selection_of(names: list[str] | None, everywhere: bool, labels: str | None = None) -> ClusterSelection:
    """Raises BadParameter if both names and labels are given."""
    from pgherd.cli.selection import ClusterSelection

    if names and labels:
        raise typer.BadParameter("give either names or --selector")
    return ClusterSelection(names or (), everywhere, labels or "")


def one_or_many(name: str, everywhere: bool, labels: str | None) -> ClusterSelection:
    """Select the named cluster, or those of ``-A`` and ``-l``. Raises BadParameter unless exactly one way is used."""
    if bool(name) == bool(everywhere or labels):
        raise typer.BadParameter("give either the name of a cluster, or -A or -l", param_hint="NAME")
    return selection_of([name] if name else None, everywhere, labels)


def one_member(argument: str, option: str) -> str:
    """Return the member given as argument or option. Raises BadParameter if they differ."""
    if argument and option and argument != option:
        raise typer.BadParameter(f"{option} conflicts with MEMBER {argument}. Pass only one", param_hint="--member")
    return argument or option


def invocation_of(context: typer.Context) -> Invocation:
    """The global options."""
    invocation = context.obj
    assert isinstance(invocation, Invocation)
    return invocation

"""Arguments and options shared by several commands."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated

import typer

from pgherd.cli.completion import cluster_names
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format


def _in_its_namespace(context: typer.Context, name: str) -> str:
    """Accept NAMESPACE/NAME, the form used in output. Selects the namespace and returns the name."""
    namespace, slash, alone = name.partition("/")
    if not slash or not isinstance(context.obj, Invocation):
        return name
    if context.obj.namespace not in (None, namespace):
        raise typer.BadParameter(f"namespace {namespace} conflicts with -n {context.obj.namespace}. Pass only one")
    context.obj = replace(context.obj, namespace=namespace)
    return alone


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
Output = Annotated[Format, typer.Option("--output", "-o", help="Output format.")]
Yes = Annotated[bool, typer.Option("--yes", "-y", help="Skip the confirmation.")]
MemberOption = Annotated[str, typer.Option("--member", "-m", help="Alternative to the member argument.")]
DryRun = Annotated[bool, typer.Option("--dry-run", help="Preview the steps and change nothing.")]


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

"""The command tree. As with kubectl, global options may come before or after the command.

The program has three names: ``pgherd``, ``kubectl pgherd``, and ``kubectl pg`` with the Zalando plugin's verbs.
"""

from __future__ import annotations

import copy
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from pgherd import __version__
from pgherd.cli.command_map import GROUP_OF, GROUPS
from pgherd.cli.commands import (
    changes,
    clusters,
    dumps,
    local,
    manifests,
    migrations,
    operations,
    operator,
    performance,
    recovery,
    standbys,
    transfers,
)
from pgherd.cli.failures import USAGE
from pgherd.cli.invocation import Invocation
from pgherd.cli.results import name_of
from pgherd.client.go_flags import unix_flags

TYPER_USAGE = 2


class GroupedCommands(TyperGroup):
    """The root command. Commands with a group of their own, as those of the Zalando plugin, come last."""

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings)
        commands: dict[str, Any] = dict(self.commands)
        grouped = {name: commands[name] for name in GROUP_OF if name in commands and not commands[name].rich_help_panel}
        for name, command in grouped.items():
            command.rich_help_panel = GROUP_OF[name]
            command.short_help = GROUPS[GROUP_OF[name]][name]
        self.commands = grouped | commands

    def overview(self, program: str) -> str:
        """Return the everyday commands, for one screen."""
        lines = [f"  {name:<9} {self.commands[name].get_short_help_str(88)}" for name in next(iter(GROUPS.values()))]
        more = f"{program} --help lists all commands, and {program} COMMAND --help describes one."
        return "\n".join([self.help or "", "", *lines, "", more])

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        if not args and not ctx.resilient_parsing:
            typer.echo(self.overview(ctx.info_name))
            ctx.exit(USAGE)
        with _own_usage_code():
            return super().parse_args(ctx, args)

    def invoke(self, ctx: Any) -> Any:
        with _own_usage_code():
            return super().invoke(ctx)


@contextmanager
def _own_usage_code() -> Iterator[None]:
    """Replace Typer's exit code for usage errors, which is also ours for pending steps."""
    try:
        yield
    except typer.TyperException as error:
        if error.exit_code == TYPER_USAGE:
            error.exit_code = USAGE
        raise


GLOBAL_OPTIONS = {"--kubeconfig": "--kubeconfig", "--context": "--context", "--namespace": "--namespace", "-n": "-n"}

SYNONYMS = {"list": "get", "ls": "get"}

COMPLETES = "kubectl_complete-"
"""Prefix of the program that kubectl runs to complete a plugin's arguments."""

app = typer.Typer(
    name="pgherd",
    help="Manage highly available PostgreSQL clusters on Kubernetes.",
    cls=GroupedCommands,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)


def _print_version(is_asked: bool) -> None:
    if is_asked:
        typer.echo(f"pgherd {__version__}")
        raise typer.Exit


@app.callback()
def options(
    context: typer.Context,
    kubeconfig: Annotated[Path | None, typer.Option(help="Path of the kubeconfig file.")] = None,
    kube_context: Annotated[str | None, typer.Option("--context", help="Kubeconfig context to use.")] = None,
    namespace: Annotated[str | None, typer.Option("--namespace", "-n", help="Namespace of the clusters.")] = None,
    _version: Annotated[
        bool, typer.Option("--version", help="Print the version and exit.", callback=_print_version, is_eager=True)
    ] = False,
) -> None:
    """Read the global options."""
    context.obj = Invocation(kubeconfig, kube_context, namespace)
    context.obj.complete_printed_commands(sys.argv[1:])


@app.command()
def schema(
    subject: Annotated[
        list[str],
        typer.Argument(metavar="KIND|COMMAND", help="A kind such as postgresql, or a command such as status."),
    ],
) -> None:
    """Print the JSON Schema of a resource, or of what a command prints with -o json."""
    from pgherd.cli.inspection import schema as schema_

    schema_.show(app, " ".join(subject))


clusters.add_to(app)
standbys.add_to(app)
performance.add_to(app)
changes.add_to(app)
operations.add_to(app)
migrations.add_to(app)
dumps.add_to(app)
recovery.add_to(app)
transfers.add_to(app)
manifests.add_to(app)
operator.add_to(app)
local.add_to(app)


def hoisted(words: Sequence[str]) -> list[str]:
    """Move the global options to the front. Arguments after ``--`` stay in place."""
    first: list[str] = []
    others: list[str] = []
    remaining = iter(words)
    for word in remaining:
        if word == "--":
            others += [word, *remaining]
        elif word in GLOBAL_OPTIONS:
            first += [word, *([value] if (value := next(remaining, None)) is not None else [])]
        elif word.partition("=")[0] in GLOBAL_OPTIONS and word.startswith("--"):
            first.append(word)
        else:
            others.append(word)
    return first + others


def without_synonyms(words: Sequence[str]) -> list[str]:
    """Translate ``help`` and the :data:`SYNONYMS`, unless the program has a command of that name."""
    match words:
        case [option, value, *rest] if option in GLOBAL_OPTIONS:
            return [option, value, *without_synonyms(rest)]
        case [option, *rest] if option.partition("=")[0] in GLOBAL_OPTIONS:
            return [option, *without_synonyms(rest)]
        case ["help", *rest]:
            return [*without_synonyms(rest), "--help"]
        case [word, *rest] if all(command.name != word for command in app.registered_commands):
            return [SYNONYMS.get(word, word), *rest]
    return list(words)


def narrowed(words: Sequence[str]) -> typer.Typer:
    """Return the program with only the command that these words call. Typer would build the options of all."""
    match words:
        case [option, _, *rest] if option in GLOBAL_OPTIONS:
            return narrowed(rest)
        case [option, *rest] if option.partition("=")[0] in GLOBAL_OPTIONS:
            return narrowed(rest)
        case [word, *_] if called := [command for command in app.registered_commands if name_of(command) == word]:
            program = copy.copy(app)
            program.registered_commands, program.registered_groups = called, []
            return program
    return app


def application() -> None:
    """Run the command. The program's name determines which commands exist."""
    program = Path(sys.argv[0]).name
    if program.removeprefix(COMPLETES).removeprefix("kubectl-") == "pg":
        from pgherd.cli.kubectl_pg import commands

        commands.add_to(app)
    if program.startswith(COMPLETES):
        from pgherd.cli.completion import answer_kubectl

        answer_kubectl(app, sys.argv[1:])
        return
    words = without_synonyms(hoisted(unix_flags(sys.argv[1:])))
    narrowed(words)(words, prog_name=program.replace("-", " ") if "-" in program else "pgherd")

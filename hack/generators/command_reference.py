"""Render the page "Commands" from the command line's declarations, for ``reference_docs.py``."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Any

from typer.main import get_command

from pgherd.cli.application import app

# Typer does not export the base classes of its commands and parameters.
Command = Any
Parameter = Any

INTRODUCTION = """\
# Commands

<!-- Generated from cli/commands by reference_docs.py. Do not edit. -->

`pgherd COMMAND --help` prints the same descriptions. `kubectl pgherd` has the same commands."""
GLOBAL_OPTIONS = """\
## Global options

`--kubeconfig`, `--context` and `--namespace` may come before or after the command."""


def commands_page() -> str:
    """Return the page. It groups the commands as ``pgherd --help`` does."""
    root = get_command(app)
    topics: dict[str, dict[str, Command]] = {}
    for name, command in _children(root):
        topics.setdefault(command.rich_help_panel, {}).update(_runnable(name, command))
    index = [(topic, ", ".join(map(_link, commands))) for topic, commands in topics.items()]
    blocks = [INTRODUCTION, _table(("Topic", "Commands"), index), GLOBAL_OPTIONS, _parameters(root)]
    for topic, commands in topics.items():
        blocks.append(f"## {topic}")
        for name, command in commands.items():
            blocks += [f"### pgherd {name}", _markdown(command.help), _usage(name, command), _parameters(command)]
    return "\n\n".join(filter(None, blocks)) + "\n"


def _children(command: Command) -> list[tuple[str, Command]]:
    return [(name, child) for name, child in getattr(command, "commands", {}).items() if not child.hidden]


def _runnable(name: str, command: Command) -> Iterator[tuple[str, Command]]:
    """Yield the command, or the subcommands of a group, with their full names."""
    children = _children(command)
    if not children:
        yield name, command
    for child_name, child in children:
        yield from _runnable(f"{name} {child_name}", child)


def _link(name: str) -> str:
    return f"[{name}](#pgherd-{name.replace(' ', '-')})"


def _usage(name: str, command: Command) -> str:
    words = ["pgherd", name]
    visible = [parameter for parameter in command.params if not parameter.hidden]
    if not all(map(_is_argument, visible)):
        words.append("[OPTIONS]")
    words += map(_argument, filter(_is_argument, visible))
    return f"```text\n{' '.join(words)}\n```"


def _parameters(command: Command) -> str:
    rows = [(_spelling(one), _description(one)) for one in command.params if not one.hidden]
    return _table(("Argument or option", "Description"), rows) if rows else ""


def _is_argument(parameter: Parameter) -> bool:
    return parameter.param_type_name == "argument"


def _argument(parameter: Parameter) -> str:
    text = parameter.metavar or parameter.name.upper()
    if parameter.nargs == -1 and "..." not in text:
        text += "..."
    return text if parameter.required or text.startswith("[") else f"[{text}]"


def _spelling(parameter: Parameter) -> str:
    if _is_argument(parameter):
        return f"`{_argument(parameter)}`"
    names = [*sorted(parameter.opts, key=len), *parameter.secondary_opts]
    if not parameter.is_flag:
        names[-1] += f" {parameter.metavar or 'VALUE'}"
    return ", ".join(f"`{name}`" for name in names)


def _description(parameter: Parameter) -> str:
    sentences = [_markdown(parameter.help or "")]
    if choices := getattr(parameter.type, "choices", ()):
        sentences.append(f"One of {', '.join(f'`{choice}`' for choice in choices)}.")
    if parameter.required and not _is_argument(parameter):
        sentences.append("Required.")
    if parameter.show_default and parameter.default:
        default = parameter.opts[0] if parameter.default is True else parameter.default
        sentences.append(f"Default: `{default}`.")
    if parameter.envvar:
        sentences.append(f"Variable: `{parameter.envvar}`.")
    return " ".join(filter(None, sentences))


def _markdown(help_text: str) -> str:
    """Set options as code, and escape the characters that Markdown would interpret outside code."""
    parts = re.split(r"(`[^`]*`)", help_text)
    for index in range(0, len(parts), 2):
        escaped = re.sub(r"[*\[\]]", r"\\\g<0>", parts[index]).replace("<", "&lt;")
        parts[index] = re.sub(r"(?<![\w-])--?[a-zA-Z][\w-]*", r"`\g<0>`", escaped)
    return "".join(parts)


def _table(headings: tuple[str, str], rows: Iterable[tuple[str, str]]) -> str:
    return "\n".join([_row(headings), "|---|---|", *map(_row, rows)])


def _row(cells: Iterable[str]) -> str:
    return "| " + " | ".join(" ".join(cell.split()).replace("|", r"\|") for cell in cells) + " |"

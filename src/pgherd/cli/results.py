"""Declares the result of each command, for ``pgherd schema``.

A result is named by a string, because the modules with the commands load at every start, and their results must not.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import reduce
from operator import or_
from typing import Any, TypeVar

import typer

Command = TypeVar("Command", bound=Callable[..., object])

_declared: dict[object, tuple[str, ...]] = {}


def prints(*results: str) -> Callable[[Command], Command]:
    """Declare what a command prints with ``-o json``: ``MODULE:TYPE``, or ``MODULE:TYPE[]`` for an array.

    The module is relative to ``pgherd.client``. Several results are alternatives, between which the options choose.
    """

    def declare(command: Command) -> Command:
        _declared[command] = results
        return command

    return declare


def declared_results(app: typer.Typer) -> dict[str, tuple[str, ...]]:
    """Map the name of each command with a result to its declaration."""
    return {name: _declared[callback] for name, callback in commands_of(app) if callback in _declared}


def result_type(results: tuple[str, ...]) -> Any:
    """Import the type that a declaration names."""
    return reduce(or_, map(_imported, results))


def commands_of(app: typer.Typer) -> Iterator[tuple[str, object]]:
    """Yield the name and the function of each command. A subcommand has a name such as ``config show``."""
    for command in app.registered_commands:
        yield name_of(command), command.callback
    for group in app.registered_groups:
        assert group.typer_instance is not None
        yield from ((f"{group.name} {name}", callback) for name, callback in commands_of(group.typer_instance))


def name_of(command: typer.models.CommandInfo) -> str:
    return command.name or getattr(command.callback, "__name__", "").replace("_", "-")


def _imported(result: str) -> Any:
    from pkgutil import resolve_name
    from types import GenericAlias

    kind = resolve_name(f"pgherd.client.{result.removesuffix('[]')}")
    return GenericAlias(list, kind) if result.endswith("[]") else kind

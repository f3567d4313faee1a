"""What scripts may expect of every command. A new command must comply, or state here why it cannot."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import jsonschema_rs
import pytest
from typer.main import get_command
from typer.testing import CliRunner

from pgherd.cli.application import app
from pgherd.cli.results import declared_results
from tests.support.host.results import schema_of


def _options(group: Any, prefix: str = "") -> Iterator[tuple[str, set[str]]]:
    for name, command in group.commands.items():
        if hasattr(command, "commands"):
            yield from _options(command, f"{name} ")
        else:
            yield f"{prefix}{name}", {flag for parameter in command.params for flag in parameter.opts}


OPTIONS = dict(_options(get_command(app)))
RESULTS = declared_results(app)


def _each(reasons: dict[str, str]) -> set[str]:
    return {command for commands in reasons.values() for command in commands.split(", ")}


WITHOUT_RESULT = {
    "standard output belongs to the program that it runs": "psql, migrate",
    "it prints input for kubectl, Helm or an editor": "render, crd, schema, helm-values, config convert",
    "it prints one secret, for $(...)": "password, login",
    "it runs until it is stopped": "run, console",
    "local status describes the outcome": "up, down, local reset",
}
WITHOUT_TIMEOUT = {
    "it does the work itself, so a limit would abort the work instead of a wait": "recover, dump, load",
    "it sends one signal, and waits for nothing": "cancel, terminate",
    "it changes no cluster of an API server": "local reset",
}
FOR_FLEETS = (
    "get status plan history why advise wait set hibernate wake restart reload pause resume rotate backup upgrade"
)


def test_each_command_prints_a_result_or_has_a_reason() -> None:
    assert OPTIONS.keys() - RESULTS.keys() == _each(WITHOUT_RESULT)
    assert [command for command in RESULTS if "--output" not in OPTIONS[command]] == []


def test_each_command_that_changes_something_has_a_timeout_or_a_reason() -> None:
    changing = {command for command, options in OPTIONS.items() if {"--yes", "--dry-run", "--wait"} & options}
    assert {command for command in changing if "--timeout" not in OPTIONS[command]} == _each(WITHOUT_TIMEOUT)


@pytest.mark.parametrize("command", RESULTS)
def test_a_schema_is_valid_and_has_names_in_camel_case(command: str) -> None:
    schema = schema_of(command)
    jsonschema_rs.meta.validate(schema)
    names = [name for definition in schema["$defs"].values() for name in definition["properties"]]
    assert names
    assert [name for name in names if not re.fullmatch(r"[a-z][a-zA-Z0-9]*", name)] == []


@pytest.mark.parametrize("command", OPTIONS)
def test_a_usage_error_never_looks_like_pending_steps(command: str) -> None:
    words = ["--no-such-option", command] if command == "psql" else [*command.split(), "--no-such-option"]
    ended = CliRunner().invoke(app, ["--kubeconfig", "/nowhere", *words])
    assert (ended.exit_code, ended.stdout) == (64, "")


@pytest.mark.parametrize("command", FOR_FLEETS.split())
def test_an_empty_selector_selects_no_fleet(command: str) -> None:
    assert {"-A", "-l"} <= OPTIONS[command]
    ended = CliRunner().invoke(app, ["--kubeconfig", "/nowhere", command, "-A", "-l", ""])
    assert (ended.exit_code, "the selector is empty" in ended.stderr) == (64, True)


@pytest.mark.parametrize(
    "words", ["restart", "restart acid-a -A", "hibernate", "backup acid-a -l a=b", "status acid-a -A"]
)
def test_a_command_takes_either_a_name_or_a_selector(words: str) -> None:
    ended = CliRunner().invoke(app, ["--kubeconfig", "/nowhere", *words.split()])
    assert (ended.exit_code, "give either the name" in ended.stderr) == (64, True)


@pytest.mark.parametrize("words", ["wait acid-a -A", "logs acid-a --since yesterday"])
def test_a_wrong_value_is_a_usage_error(words: str) -> None:
    assert CliRunner().invoke(app, ["--kubeconfig", "/nowhere", *words.split()]).exit_code == 64

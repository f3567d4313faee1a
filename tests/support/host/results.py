"""Checks what a command prints with ``-o json`` against ``pgherd schema``."""

from __future__ import annotations

import json
from functools import cache
from typing import Any

import jsonschema_rs
from typer.testing import CliRunner

from pgherd.cli.application import app


@cache
def schema_of(command: str) -> dict[str, Any]:
    printed = CliRunner().invoke(app, ["schema", *command.split()], catch_exceptions=False)
    schema: dict[str, Any] = json.loads(printed.stdout)
    return schema


def valid_result(command: str, stdout: str) -> Any:
    """Return the only document of the output. Fails if there is anything else, or if it does not fit the schema."""
    result = json.loads(stdout)
    jsonschema_rs.validator_for(schema_of(command), validate_formats=True).validate(result)
    return result

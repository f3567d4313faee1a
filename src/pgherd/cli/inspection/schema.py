"""``pgherd schema``: the JSON Schema of a resource, for editors, or of a command's result, for scripts."""

from __future__ import annotations

from typing import Any

import typer

from pgherd.cli import output
from pgherd.cli.results import declared_results, result_type
from pgherd.client.results.schema import schema_of
from pgherd.errors import PgherdError


def show(app: typer.Typer, subject: str) -> None:
    """Raises PgherdError if ``subject`` is neither a kind nor a command with a result."""
    output.data(_schema(app, subject), output.Format.JSON)


def _schema(app: typer.Typer, subject: str) -> dict[str, Any]:
    results = declared_results(app)
    if subject in results:
        return schema_of(result_type(results[subject]), f"pgherd {subject} -o json")
    from pgherd.api.reference.docs import json_schema
    from pgherd.api.reference.fields import schemas

    for kind, (_, names) in schemas().items():
        if subject.lower() in names:
            return json_schema(kind)
    raise PgherdError(
        f"unknown resource or result {subject}. Use one of {', '.join(schemas())}, "
        f"or a command with -o json: {', '.join(sorted(results))}"
    )

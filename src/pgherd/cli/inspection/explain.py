"""``pgherd explain``: documentation of fields and options."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.results.setup import FieldExplanation
from pgherd.errors import PgherdError
from pgherd.fields.explanation import Explanation, explain


def show(path: str, config: str, form: Format) -> None:
    """Print one explanation. Raises PgherdError for a path that does not exist."""
    output.result(_result(_explanation(path, _defaults(config) if config else None)), form, _print)


async def show_in_cluster(invocation: Invocation, name: str, path: str, form: Format) -> None:
    """Print one explanation with the defaults and the value of a live cluster."""
    from pgherd.client.views.configuration_table import setting_of
    from pgherd.client.views.defaults import read_defaults
    from pgherd.client.views.overview import find

    async with invocation.session() as session:
        resource = await find(session, name)
        explanation = _explanation(path, (await read_defaults(session, resource)).values)
    kind, _, field = explanation.path.partition(".")
    value: Any = resource if kind == "postgresql" else None
    for key in field.split("."):
        value = value.get(key) if isinstance(value, Mapping) else value  # a field of a list's items shows the list
    setting = setting_of(field, value, explanation)
    output.result(replace(_result(explanation), value=setting.value, value_origin=setting.origin), form, _print)


def _explanation(path: str, defaults: Mapping[str, tuple[str, str]] | None) -> Explanation:
    try:
        return explain(path, defaults)
    except KeyError as error:
        raise PgherdError(str(error.args[0])) from None


def _print(explanation: FieldExplanation) -> None:
    output.heading(
        explanation.path,
        {
            "type": f"{explanation.type}{', required' if explanation.required else ''}",
            "rule": "; ".join(explanation.rules),
            "default": f"{explanation.default} ({explanation.origin})" if not explanation.required else "",
            "value": "" if explanation.value is None else f"{explanation.value} ({explanation.value_origin})",
            "a change": explanation.cost,
        },
    )
    if explanation.description:
        output.say()
        output.say(explanation.description)
    if explanation.fields:
        output.say()
        output.table(["FIELD", "TYPE"], list(explanation.fields.items()))


def _defaults(config: str) -> dict[str, tuple[str, str]]:
    """Read defaults from a configuration file. Only this needs the models, which are slow to import."""
    from pgherd.api.reference.fields import option_defaults
    from pgherd.client.settings import of_file

    return option_defaults(of_file(config).config)


def _result(explanation: Explanation) -> FieldExplanation:
    fields: dict[str, Any] = vars(explanation) | {"cost": explanation.cost.value}
    return FieldExplanation(**fields)

"""``pgherd explain``: documentation of fields and options."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.errors import PgherdError
from pgherd.fields.explanation import Explanation, explain


def show(path: str, config: str, form: Format) -> None:
    """Print one explanation. Raises PgherdError for a path that does not exist."""
    _print(_explanation(path, _defaults(config) if config else None), form, {})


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
    _print(explanation, form, {"value": setting.value, "valueOrigin": setting.origin})


def _explanation(path: str, defaults: Mapping[str, tuple[str, str]] | None) -> Explanation:
    try:
        return explain(path, defaults)
    except KeyError as error:
        raise PgherdError(str(error.args[0])) from None


def _print(explanation: Explanation, form: Format, live: Mapping[str, str]) -> None:
    if form.for_programs:
        output.data({**_facts(explanation), **live}, form)
        return
    output.heading(
        explanation.path,
        {
            "type": f"{explanation.type}{', required' if explanation.required else ''}",
            "rule": "; ".join(explanation.rules),
            "default": f"{explanation.default} ({explanation.origin})" if not explanation.required else "",
            "value": "{value} ({valueOrigin})".format_map(live) if live else "",
            "a change": explanation.cost.value,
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


def _facts(explanation: Explanation) -> dict[str, Any]:
    return {
        "path": explanation.path,
        "type": explanation.type,
        "required": explanation.required,
        "rules": list(explanation.rules),
        "default": explanation.default,
        "origin": explanation.origin,
        "cost": explanation.cost.value,
        "description": explanation.description,
        "fields": dict(explanation.fields),
    }

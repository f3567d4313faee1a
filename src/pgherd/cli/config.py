"""``pgherd config``: shows effective options and converts between the two configuration formats."""

from __future__ import annotations

import sys
from typing import Any

from pgherd.api.configuration.compat import displayed, option_warnings, to_configmap, to_crd
from pgherd.api.configuration.operator_configuration import Origin
from pgherd.api.configuration.options import all_options
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.manifests.yaml_text import dump
from pgherd.client.results.setup import Configuration, OptionValue
from pgherd.client.settings import CONFIG_MAP, Settings, of_cluster, of_file
from pgherd.errors import PgherdError

DECIDED = (Origin.GIVEN, Origin.RAISED, Origin.EMPTY_REPLACED, Origin.OVERRIDDEN)


async def of_invocation(invocation: Invocation, file: str, name: str) -> Settings:
    """Load the settings from the file, or from Kubernetes if no file is given."""
    if file:
        return of_file(file)
    async with invocation.light_session() as session:
        return await of_cluster(session, name)


def show(settings: Settings, form: Format, *, only_decided: bool) -> None:
    """Print all options, or only those that were set. Credentials are never shown."""
    config = settings.config
    origins = {path: config.origins.get(path, Origin.BUILT_IN) for path in all_options()}
    paths = [path for path, origin in origins.items() if not only_decided or origin in DECIDED]
    warnings = [*map(str, option_warnings(config, settings.content)), *settings.warnings]
    options = {path: OptionValue(displayed(config, path), origins[path].value) for path in paths}
    output.result(Configuration(settings.source, options, warnings), form, _print)


def _print(shown: Configuration) -> None:
    rows = [[path, _text(option.value), option.origin] for path, option in shown.options.items()]
    output.table(["OPTION", "VALUE", "ORIGIN"], rows)
    output.note(f"settings: {shown.source}")
    for warning in shown.remarks:
        output.note(f"warning: {warning}", style="yellow")


def _text(value: Any) -> str | None:
    if value is None or value in ("", [], {}):
        return None
    if isinstance(value, bool):
        return "true" if value else "false"
    return (
        value
        if isinstance(value, str)
        else str(dump(value, default_flow_style=True, width=10**6)).strip().removesuffix("\n...")
    )


def convert(settings: Settings, to: str, name: str, *, anyway: bool) -> None:
    """Print the configuration in the other format, including any credentials that the original contains.

    Unless ``anyway`` is set, raises PgherdError and prints no result if settings would be lost.
    """
    if settings.is_published:
        raise PgherdError(
            f"only the settings without credentials can be read ({settings.source}). To fix: pass the configuration "
            "as a file, or ask an administrator to name it with --configuration"
        )
    source = settings.obj or {}
    target = to or ("crd" if source.get("kind") == CONFIG_MAP else "configmap")
    metadata = source.get("metadata") or {}
    name = name or str(metadata.get("name") or "postgres-operator")
    place = {"name": name} | ({"namespace": metadata["namespace"]} if metadata.get("namespace") else {})
    if target == "crd":
        obj, losses = to_crd(settings.config, name, str(metadata.get("namespace") or ""))
    else:
        data, losses = to_configmap(settings.config)
        obj = {"apiVersion": "v1", "kind": CONFIG_MAP, "metadata": place, "data": data}
    for loss in losses:
        output.note(f"loss: {loss}", style="yellow")
    if losses and not anyway:
        raise PgherdError(f"{settings.source}: the conversion would lose settings. Change them, or pass --anyway")
    sys.stdout.write(dump(obj, width=10**6))

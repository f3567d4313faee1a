"""Schemas, names and defaults of all fields and options, taken from the models.

``hack/generators/reference_docs.py`` writes them to a file, from which :mod:`pgherd.fields.explanation` explains
without models.
"""

from __future__ import annotations

from typing import Any

from pgherd.api.configuration.compat import displayed
from pgherd.api.configuration.crd_form import default_configuration, parse_operator_configuration
from pgherd.api.configuration.operator_configuration import OperatorConfiguration, Origin
from pgherd.api.configuration.options import all_options
from pgherd.api.crd import crds
from pgherd.api.manifest.inherited import MEANINGS, OPTIONS
from pgherd.fields.paths import shown


def schemas() -> dict[str, tuple[dict[str, Any], tuple[str, ...]]]:
    """Kind to its whole schema and to the names a user may use for it, all lower case."""
    return {
        crd["spec"]["names"]["kind"]: (
            crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"],
            (
                crd["spec"]["names"]["kind"].lower(),
                crd["spec"]["names"]["plural"],
                *crd["spec"]["names"]["shortNames"],
            ),
        )
        for crd in crds()
    }


def fields() -> dict[str, Any]:
    """The content of ``fields.json``, see :class:`pgherd.fields.explanation.Fields`."""
    return {
        "kinds": {kind: {"names": list(names), "schema": schema} for kind, (schema, names) in schemas().items()},
        "options": _built_in_defaults(),
        "inherited": dict(OPTIONS),
        "meanings": dict(MEANINGS),
    }


def _built_in_defaults() -> dict[str, tuple[str, str]]:
    """Like :func:`option_defaults`. Names the value of an OperatorConfiguration without the section, if it differs."""
    defaults = option_defaults(default_configuration())
    empty = parse_operator_configuration({"metadata": {"name": "empty"}, "configuration": {}})
    for path, option in all_options().items():
        (value, origin), without = defaults[path], _default(empty, path)
        if option.section and without != value:
            defaults[path] = value, f"{origin}; {without} if the OperatorConfiguration has no section {option.section}"
    return defaults


def option_defaults(config: OperatorConfiguration) -> dict[str, tuple[str, str]]:
    """Path of each option → how its effective value reads, and where that comes from."""
    return {path: (_default(config, path), config.origins.get(path, Origin.BUILT_IN).value) for path in all_options()}


def _default(config: OperatorConfiguration, path: str) -> str:
    value = displayed(config, path)
    return "none" if value in ("", None, [], {}) else _readable(value)


def _readable(value: Any) -> str:
    if isinstance(value, dict):
        return ", ".join(f"{key}: {_readable(item)}" for key, item in value.items())
    if isinstance(value, list):
        return ", ".join(_readable(item) for item in value)
    return value if isinstance(value, str) else shown(value)

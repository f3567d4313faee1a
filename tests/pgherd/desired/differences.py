"""The objects that a variation changes, as its golden file has them."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from pgherd.desired.children import desired_children
from pgherd.desired.context import Context
from tests.pgherd.desired.contexts import context, manifest
from tests.pgherd.desired.golden.files import ROOT, identity
from tests.pgherd.desired.golden.normalise import normalised
from tests.pgherd.desired.variations import Variation

FOLDER = ROOT / "variations"
GONE = "(gone)"


def contexts(variation: Variation) -> tuple[Context, Context]:
    """Return the context without and with the variation."""
    before = context(manifest(**variation.base))
    after = context(manifest(**{**variation.base, **variation.spec}), variation.options, **variation.facts)
    return before, after


def described(ctx: Context) -> dict[str, dict[str, Any]]:
    """Return every object, normalised, and the dynamic configuration that semantic comparison leaves out."""
    children = {identity(child): normalised(child) for child in desired_children(ctx)}
    return {**children, "dcs": dynamic_configuration(ctx)}


def dynamic_configuration(ctx: Context) -> dict[str, Any]:
    [statefulset] = [child for child in desired_children(ctx) if child["kind"] == "StatefulSet"]
    variables = statefulset["spec"]["template"]["spec"]["containers"][0]["env"]
    [text] = [variable["value"] for variable in variables if variable["name"] == "SPILO_CONFIGURATION"]
    configuration: dict[str, Any] = json.loads(text)
    return configuration["bootstrap"]["dcs"]  # type: ignore[no-any-return]


def difference(before: Any, after: Any, key: str = "") -> Any:
    """Return the new and changed parts of ``after`` in the same shape, with :data:`GONE` for removed ones.

    List items are matched by name, so that an insertion does not move the others. If containers or volumes were added
    or removed, their order is included.
    """
    if isinstance(before, dict) and isinstance(after, dict):
        found = {name: value for name, value in after.items() if name not in before}
        for name, value in before.items():
            if name not in after:
                found[name] = GONE
            elif value != after[name]:
                found[name] = difference(value, after[name], name)
        return found
    if _named(before) and _named(after):
        old, new = ({_name(item): item for item in items} for items in (before, after))
        order = {"order": list(new)} if key in ("containers", "volumes") and list(old) != list(new) else {}
        return {**order, **difference(old, new)}
    return after


def _named(value: Any) -> bool:
    return isinstance(value, list) and bool(value) and all(isinstance(item, dict) and _name(item) for item in value)


def _name(item: Mapping[str, Any]) -> str | None:
    """Return the key of a list item. Mounts use their path, because a volume may be mounted more than once."""
    name: str | None = item.get("mountPath") or item.get("name") or item.get("metadata", {}).get("name")
    return name

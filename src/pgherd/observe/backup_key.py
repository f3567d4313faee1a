"""Finds out if a Secret has lost the key that the leader encrypts with. Pods read a Secret only when they start."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgarchive.codec.key_variables import EARLIER_KEY, KEYS, key_digest
from pgherd.facts.unknown import Unknown
from pgherd.observe.named_objects import NamedObjectsReader

Variable = Mapping[str, Any]


async def secret_without_key(
    reader: NamedObjectsReader, namespace: str, variables: Mapping[str, Variable], used: str
) -> str | Unknown:
    """Return the name of the key's Secret if a new pod would lack the key with the digest ``used``, or ''."""
    current = next((variables[name] for name in KEYS if name in variables), {})
    if not _reference(current):
        return ""
    earlier = [variable for name, variable in variables.items() if name.startswith(EARLIER_KEY)]
    lacking: str | Unknown = _reference(current)["name"]
    for variable in (current, *earlier):
        digest = await _digest(reader, namespace, variable)
        if digest == used:
            return ""
        if isinstance(digest, Unknown):
            lacking = digest
    return lacking


async def _digest(reader: NamedObjectsReader, namespace: str, variable: Variable) -> str | Unknown | None:
    if reference := _reference(variable):
        return await reader.digest_of_key(namespace, reference["name"], reference["key"])
    if "valueFrom" in variable:
        return Unknown(f"{variable['name']} is not from a Secret")
    return key_digest(variable.get("value", ""))


def _reference(variable: Variable) -> Mapping[str, str]:
    return variable.get("valueFrom", {}).get("secretKeyRef") or {}

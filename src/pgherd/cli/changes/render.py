"""``pgherd render``: prints the child objects of a manifest in creation order. Works offline.

The operator generates passwords, so they appear as placeholders. These are deliberately invalid base64: the API server
rejects them, so the output cannot create a database with a known password.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from typing import Any

import yaml

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.client.manifests.files import ObjectInFile, postgresqls
from pgherd.client.manifests.offline import all_manifests, offline_context, unseen
from pgherd.client.manifests.validation import validate_object
from pgherd.client.manifests.yaml_text import Dumper
from pgherd.client.settings import of_option
from pgherd.errors import PgherdError
from pgherd.facts.secret import Secret


def render(files: Sequence[str], config: str, form: str) -> None:
    """Print the objects. If a manifest is invalid, print only the errors and raise PgherdError."""
    settings = of_option(config)
    resources = postgresqls(files)
    for sentence in unseen(settings.config):
        _tell(sentence)
    sound = [_is_sound(manifest, settings.config) for manifest in resources]
    if not all(sound):
        raise PgherdError("nothing was rendered. Fix the errors above")
    manifests = [child for manifest in resources for child in _children(manifest, settings.config)]
    if form == "json":
        import json

        sys.stdout.write(json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests}, indent=2) + "\n")
    else:
        yaml.dump_all(manifests, sys.stdout, Dumper, sort_keys=False, allow_unicode=True, explicit_start=True)


def _is_sound(resource: ObjectInFile, config: OperatorConfiguration) -> bool:
    result = validate_object(resource.document, config)
    for fault in (*result.skipped, *result.warnings):
        _tell(f"{resource.place(fault)}: warning: {fault}")
    for fault in result.notes:
        _tell(f"{resource.place(fault)}: note: {fault}")
    for fault in result.faults:
        _tell(f"{resource.place(fault)}: {fault}")
    return not result.faults


def _tell(line: str) -> None:
    """Print on standard error without Rich, whose import takes longer than the whole command."""
    sys.stderr.write(f"{line}\n")


def _children(resource: ObjectInFile, config: OperatorConfiguration) -> list[Any]:
    ctx = offline_context(parse_postgresql(resource.content), config)
    return [with_placeholders(manifest) for manifest in all_manifests(ctx)]


def with_placeholders(value: Any, key: str = "") -> Any:
    """The manifest as data that can be printed: each secret value becomes ``<its key>``."""
    if isinstance(value, Secret):
        return f"<{key}>"
    if isinstance(value, Mapping):
        return {name: with_placeholders(member, name) for name, member in value.items()}
    if isinstance(value, list | tuple):
        return [with_placeholders(member, key) for member in value]
    return value

"""Options that earlier releases of the Zalando operator had (spec api 6).

Those of 1.x keep a place in the CRD, without effect. Server-side apply refuses an object with an undeclared field, so a
configuration of 1.x could otherwise not be applied again, as in ``helm rollback``.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

OF_VERSION_1: Mapping[str, bool | int] = {
    "enable_crd_validation": True,
    "aws_or_gcp.enable_ebs_gp3_migration": False,
    "aws_or_gcp.enable_ebs_gp3_migration_max_size": 1000,
}
"""Path → the default that the CRD of 1.x wrote into each object."""
REMOVED_OPTIONS = frozenset(
    {*(path.rpartition(".")[2] for path in OF_VERSION_1), "node_eol_label", "resync_period_pod"}
)
"""The keys that version 2 no longer has."""
RENAMED_OPTIONS = {"dns_name_format": "master_dns_name_format", "service_account_name": "pod_service_account_name"}
"""Options of early releases, and their successors."""


def with_removed_options(schema: Mapping[str, Any]) -> dict[str, Any]:
    """Return the schema of the configuration with a place for each option of 1.x."""
    properties = dict(schema["properties"])
    for path, default in OF_VERSION_1.items():
        section, _, key = path.rpartition(".")
        node = {
            "type": "boolean" if isinstance(default, bool) else "integer",
            "description": "Without effect. Accepted because configurations of the Zalando operator 1.x have it.",
        }
        if section:
            properties[section] = {
                **properties[section],
                "properties": {**properties[section]["properties"], key: node},
            }
        else:
            properties[key] = node
    return {**schema, "properties": properties}


def is_former_default(path: str, value: Any) -> bool:
    """True if 1.x wrote this value of a removed option by itself."""
    return path in OF_VERSION_1 and OF_VERSION_1[path] == value


def chosen_removed_options(content: Mapping[str, Any]) -> Iterator[str]:
    """Yield the paths of the removed options that the user has set, in either form of the configuration."""
    for key, value in content.items():
        entries = (
            {f"{key}.{name}": item for name, item in value.items()} if isinstance(value, Mapping) else {key: value}
        )
        for path, item in entries.items():
            if (path in OF_VERSION_1 or path in REMOVED_OPTIONS) and not is_former_default(path, item):
                yield path

"""All warnings about one cluster, in a stable order."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from pgherd.desired.advice import backups, databases, inheritance, manifest, masking, parameters, pods, slots
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.errors import ManifestError

_SOURCES: tuple[Callable[[Context], Iterator[FieldWarning]], ...] = (
    manifest.version,
    parameters.parameters,
    parameters.access_rules,
    parameters.patroni,
    slots.slots,
    manifest.names,
    manifest.size,
    manifest.members,
    databases.roles,
    databases.rotation,
    databases.line_ends,
    databases.prepared,
    databases.extension_schemas,
    databases.options,
    databases.certificates,
    databases.streams,
    databases.pooler,
    databases.tenants,
    masking.masking,
    pods.resources,
    pods.memory,
    pods.volumes,
    pods.containers,
    pods.placement,
    pods.store,
    inheritance.options,
    inheritance.commands,
    inheritance.annotation,
    backups.variables,
    backups.image,
    backups.second_store,
    backups.dumps,
    pods.pod_security,
    manifest.sources,
    manifest.old_spellings,
    manifest.tracking,
    manifest.options,
)


def advice(ctx: Context) -> tuple[FieldWarning, ...]:
    """Return all warnings without duplicates. Manifest errors are skipped here because the builders report them."""
    warnings: list[FieldWarning] = []
    for source in _SOURCES:
        try:
            warnings += source(ctx)
        except ManifestError:
            continue
    return tuple(dict.fromkeys(warnings))

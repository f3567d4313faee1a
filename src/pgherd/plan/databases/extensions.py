"""Reconciles the extensions of one database, each after those that it requires.

Those of ``spec.preparedDatabases`` are also moved and updated. Those of ``spec.databaseOptions`` are only created,
because applications pin versions. Their dependencies are separate steps: ``CASCADE`` would skip the checks of
:mod:`pgherd.act.extensions`. No extension is dropped.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from pgherd.desired.databases.schemas import PUBLIC_SCHEMA, DesiredSchemas
from pgherd.facts.databases.schemas import ExtensionFacts, Installable, Schemas
from pgherd.fields.suggestions import nearest
from pgherd.plan.databases.schema_steps import CreateExtension, MoveExtension, UpdateExtension
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step

UPDATED_BY_HAND = frozenset({"timescaledb"})
"""Extensions that can only be updated by the first statement of a session."""


def extension_changes(
    database: str, desired: DesiredSchemas, existing: Schemas, files: Mapping[str, Installable]
) -> Iterator[Step | Blocked]:
    """Yield the steps for one database. ``files`` are the server's control files, as far as they are known."""
    placed = desired.extensions
    schemas = {*existing.schemas, *(schema.name for schema in desired.schemas)}
    missing = set(_with_dependencies(set(desired.listed_extensions) - existing.extensions.keys(), files))
    for name in _with_dependencies(desired.extension_names, files):
        source = _source(database, desired, name)
        if name in placed and placed[name] not in schemas:
            because = f"database {database} has no schema {placed[name]}; add it to schemas"
            yield Blocked(source, because, read_again=True)
        elif name in placed:
            yield from _placed(database, name, placed[name], existing.extensions.get(name), source)
        elif name in missing and name not in existing.extensions:
            schema = files.get(name, Installable()).schema or PUBLIC_SCHEMA
            reason = f"it does not exist, and {source} needs it"
            yield CreateExtension(reason=reason, database=database, extension=name, schema=schema)


def not_in_image(step: CreateExtension, desired: DesiredSchemas, available: frozenset[str]) -> Blocked:
    near = nearest(step.extension, available)
    fix = f"{f'write {near}, ' if near else ''}add it with spec.extensions, or use an image that has it"
    because = f'the extension "{step.extension}" is not available in this image. To fix: {fix}'
    return Blocked(
        _source(step.database, desired, step.extension), because, alarm=True, read_again=True, needs_user=True
    )


def _source(database: str, desired: DesiredSchemas, name: str) -> str:
    if name in desired.extensions:
        return f"{desired.source}.extensions.{name}"
    return f"spec.databaseOptions.{database}.extensions"


def _with_dependencies(names: Iterable[str], files: Mapping[str, Installable]) -> Iterator[str]:
    """Yield each extension once, after those that it requires. PostgreSQL reports a cycle."""
    seen: set[str] = set()

    def visit(extensions: Iterable[str]) -> Iterator[str]:
        for name in extensions:
            if name not in seen:
                seen.add(name)
                yield from visit(files.get(name, Installable()).requires)
                yield name

    return visit(names)


def _placed(
    database: str, name: str, schema: str, existing: ExtensionFacts | None, source: str
) -> Iterator[Step | Blocked]:
    if existing is None:
        reason = f"it does not exist, and {source} names it"
        yield CreateExtension(reason=reason, database=database, extension=name, schema=schema)
        return
    if existing.available not in ("", existing.version) and name not in UPDATED_BY_HAND:
        yield UpdateExtension(
            reason=f"it has version {existing.version}, and the server has a newer one",
            database=database,
            extension=name,
            version=existing.available,
        )
    if existing.schema != schema and existing.relocatable:
        reason = f"it is in schema {existing.schema}, and {source} says {schema}"
        yield MoveExtension(reason=reason, database=database, extension=name, schema=schema)
    elif existing.schema != schema:
        because = f"it is in schema {existing.schema} and cannot be moved; specify {existing.schema}, or recreate it"
        yield Blocked(source, because, read_again=True)

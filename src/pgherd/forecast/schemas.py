"""Simulates the effect of steps on schemas, default privileges and extensions."""

from __future__ import annotations

from dataclasses import replace

from pgherd.facts.databases.schemas import Creator, ExtensionFacts, SchemaFacts, Schemas
from pgherd.forecast.draft import Draft
from pgherd.plan.databases.schema_steps import (
    AlterDefaultPrivileges,
    AlterSchemaOwner,
    CreateExtension,
    CreateSchema,
    GrantOnSchema,
    MoveExtension,
    UpdateExtension,
)
from pgherd.plan.databases.sql_steps import ContentStep


def run(draft: Draft, schemas: Schemas, step: ContentStep) -> Schemas:
    """Return the schemas after the step. Raises NotImplementedError for an unknown kind of step."""
    match step:
        case CreateSchema():
            return _with_schema(draft, schemas, step.schema, SchemaFacts(step.owner))
        case AlterSchemaOwner():
            return _with_schema(draft, schemas, step.schema, replace(schemas.schemas[step.schema], owner=step.owner))
        case GrantOnSchema():
            previous = schemas.schemas[step.schema]
            return _with_schema(
                draft, schemas, step.schema, replace(previous, granted=previous.granted | {*step.granted})
            )
        case AlterDefaultPrivileges():
            creator = Creator(step.creator, step.schema)
            granted = schemas.defaults.get(creator, frozenset()) | {*step.granted}
            return replace(schemas, defaults=draft.with_item(schemas.defaults, creator, granted))
        case CreateExtension():
            return _with_extension(draft, schemas, step.extension, ExtensionFacts(step.schema, ""))
        case MoveExtension():
            return _with_extension(
                draft, schemas, step.extension, replace(schemas.extensions[step.extension], schema=step.schema)
            )
        case UpdateExtension():
            installed = schemas.extensions[step.extension]
            return _with_extension(draft, schemas, step.extension, replace(installed, version=step.version))
    raise NotImplementedError(type(step).__name__)


def _with_schema(draft: Draft, schemas: Schemas, name: str, facts: SchemaFacts) -> Schemas:
    return replace(schemas, schemas=draft.with_item(schemas.schemas, name, facts))


def _with_extension(draft: Draft, schemas: Schemas, name: str, facts: ExtensionFacts) -> Schemas:
    return replace(schemas, extensions=draft.with_item(schemas.extensions, name, facts))

"""Steps for schemas, privileges and extensions inside one database. Executed by :mod:`pgherd.act.schemas`.

These steps never revoke a privilege. The previous owner of a schema keeps its privileges there, so applications keep
access to their tables.
"""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.facts.databases.schemas import DefaultPrivilege
from pgherd.plan.databases.sql_steps import ContentStep, role_subject


def schema_subject(database: str, schema: str) -> str:
    """Return the step subject for a schema."""
    return f"schema/{database}.{schema}"


def extension_subject(database: str, extension: str) -> str:
    """Return the step subject for an extension."""
    return f"extension/{database}.{extension}"


@dataclass(frozen=True, kw_only=True)
class SchemaStep(ContentStep):
    """Base class of steps on one schema."""

    schema: str

    @property
    def subject(self) -> str:
        return schema_subject(self.database, self.schema)


@dataclass(frozen=True, kw_only=True)
class CreateSchema(SchemaStep):
    """``CREATE SCHEMA … AUTHORIZATION``. If the schema already exists, its owner is changed."""

    owner: str

    @property
    def needs(self) -> frozenset[str]:
        return super().needs | {role_subject(self.owner)}

    @property
    def creates(self) -> str:
        return self.subject

    def describe(self) -> str:
        return f"create schema {self.schema} in database/{self.database}, owner {self.owner}"


@dataclass(frozen=True, kw_only=True)
class AlterSchemaOwner(SchemaStep):
    """``ALTER SCHEMA … OWNER TO``; ``previous`` keeps the right to use the schema and to create in it."""

    owner: str
    previous: str

    @property
    def needs(self) -> frozenset[str]:
        return super().needs | {role_subject(self.owner)}

    def describe(self) -> str:
        return f"make {self.owner} the owner of schema {self.schema} in database/{self.database}"


@dataclass(frozen=True, kw_only=True)
class GrantOnSchema(SchemaStep):
    """``GRANT … ON SCHEMA``; ``granted`` are (role, privilege)."""

    granted: tuple[tuple[str, str], ...]

    @property
    def needs(self) -> frozenset[str]:
        roles = {role_subject(role) for role, _ in self.granted}
        return super().needs | {schema_subject(self.database, self.schema)} | roles

    def describe(self) -> str:
        privileges: dict[str, list[str]] = {}
        for role, privilege in self.granted:
            privileges.setdefault(role, []).append(privilege)
        listed = ", ".join(f"{' and '.join(words)} to {role}" for role, words in privileges.items())
        return f"grant on schema {self.schema} of database/{self.database}: {listed}"


@dataclass(frozen=True, kw_only=True)
class AlterDefaultPrivileges(ContentStep):
    """``ALTER DEFAULT PRIVILEGES`` for future objects of ``creator``, and ``GRANT`` on its existing objects.

    ``schema`` is empty for the whole database. Both transition in one transaction, so an object is never left out.
    """

    creator: str
    schema: str = ""
    granted: tuple[DefaultPrivilege, ...]

    @property
    def needs(self) -> frozenset[str]:
        roles = {role_subject(self.creator), *(role_subject(privilege.role) for privilege in self.granted)}
        schema = {schema_subject(self.database, self.schema)} if self.schema else set()
        return super().needs | roles | schema

    def describe(self) -> str:
        place = f"in schema {self.schema} of" if self.schema else "in"
        roles = ", ".join(sorted({privilege.role for privilege in self.granted}))
        return f"share objects that {self.creator} creates {place} database/{self.database} with {roles}"


@dataclass(frozen=True, kw_only=True)
class ExtensionStep(ContentStep):
    """Base class of steps on one extension."""

    extension: str

    @property
    def subject(self) -> str:
        return extension_subject(self.database, self.extension)


@dataclass(frozen=True, kw_only=True)
class CreateExtension(ExtensionStep):
    """``CREATE EXTENSION`` in a schema."""

    schema: str

    @property
    def needs(self) -> frozenset[str]:
        return super().needs | {schema_subject(self.database, self.schema)}

    def describe(self) -> str:
        return f"create extension {self.extension} in schema {self.schema} of database/{self.database}"


@dataclass(frozen=True, kw_only=True)
class MoveExtension(ExtensionStep):
    """``ALTER EXTENSION … SET SCHEMA``."""

    schema: str

    @property
    def needs(self) -> frozenset[str]:
        return super().needs | {schema_subject(self.database, self.schema)}

    def describe(self) -> str:
        return f"move extension {self.extension} of database/{self.database} to schema {self.schema}"


@dataclass(frozen=True, kw_only=True)
class UpdateExtension(ExtensionStep):
    """``ALTER EXTENSION … UPDATE`` to the version installed on the server."""

    version: str

    def describe(self) -> str:
        return f"update extension {self.extension} of database/{self.database} to {self.version}"

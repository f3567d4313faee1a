"""Schemas, extensions and default privileges of one database, for both observed and desired state."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum


class Kind(StrEnum):
    """Kinds of objects that default privileges are about, in the words of ``ALTER DEFAULT PRIVILEGES``."""

    SCHEMAS = "SCHEMAS"
    TABLES = "TABLES"
    SEQUENCES = "SEQUENCES"
    FUNCTIONS = "FUNCTIONS"
    TYPES = "TYPES"


@dataclass(frozen=True, order=True)
class DefaultPrivilege:
    """``role`` gets ``privilege`` on each new object of this kind."""

    role: str
    kind: Kind
    privilege: str


@dataclass(frozen=True, order=True)
class Creator:
    """A role that creates objects. ``schema`` is empty for all schemas of the database."""

    role: str
    schema: str = ""


@dataclass(frozen=True)
class SchemaFacts:
    """``granted`` are (role, privilege), those of the owner included."""

    owner: str
    granted: frozenset[tuple[str, str]] = frozenset()


@dataclass(frozen=True)
class ExtensionFacts:
    """``available`` is the version that the server provides, empty when no update leads to it."""

    schema: str
    version: str
    available: str = ""
    relocatable: bool = False


@dataclass(frozen=True)
class Installable:
    """The control file of an extension. ``schema`` is empty unless the extension fixes it."""

    requires: tuple[str, ...] = ()
    schema: str = ""


@dataclass(frozen=True)
class Schemas:
    """One reading. Only the schemas that were asked for are here, and of default privileges only those of creators."""

    schemas: Mapping[str, SchemaFacts] = field(default_factory=dict)
    defaults: Mapping[Creator, frozenset[DefaultPrivilege]] = field(default_factory=dict)
    extensions: Mapping[str, ExtensionFacts] = field(default_factory=dict)
    owners_in_public: frozenset[str] = frozenset()
    """The roles that own a relation in the schema ``public``."""

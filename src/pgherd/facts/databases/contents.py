"""Observed objects that the operator manages inside one database. The shared catalogs do not show them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from pgherd.facts.databases.declared import Grant, GrantFacts
from pgherd.facts.databases.schemas import Schemas


@dataclass(frozen=True)
class FunctionFacts:
    """The lookup function as it is; everything in it that decides what it does and who may call it."""

    language: str
    source: str
    definer: bool
    """``SECURITY DEFINER``."""
    settings: tuple[str, ...]
    """``SET`` clauses, as ``name=value``."""
    signature: str
    """Arguments with their modes, and the result."""
    trusted: bool
    """True if a superuser owns it, so no other role can replace its body."""
    public: bool
    """True if PUBLIC may execute it."""
    callable: bool
    """The pooler's role was granted the right to call it."""


@dataclass(frozen=True)
class LookupFacts:
    """``schema`` is None where there is none, else whether the pooler's role may use it.

    ``intruders`` are non-superusers that own the schema or may create objects in it. They could replace the function.
    """

    schema: bool | None = None
    function: FunctionFacts | None = None
    intruders: tuple[str, ...] = ()


@dataclass(frozen=True)
class PublicationFacts:
    """``tables`` are (schema, table); ``publishes`` are the kinds of change."""

    tables: frozenset[tuple[str, str]]
    publishes: frozenset[str]


@dataclass(frozen=True)
class Contents:
    """One reading of one database. ``lookup`` and ``schemas`` are None unless requested.

    ``publications`` are those of change data capture only. ``missing``:
    tables (schema, table) that are to be published and do not exist.
    """

    lookup: LookupFacts | None = None
    publications: Mapping[str, PublicationFacts] = field(default_factory=dict)
    missing: frozenset[tuple[str, str]] = frozenset()
    schemas: Schemas | None = None
    grants: Mapping[Grant, GrantFacts] = field(default_factory=dict)

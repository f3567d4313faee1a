"""The steps that only tenants have. Executed by :mod:`pgherd.act.tenants`, for the role and database of one record.

Unlike the steps of a manifest, none of them falls back to changing an object that turns out to exist.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from pgherd.facts.databases.catalogs import DatabaseLocale
from pgherd.facts.databases.ownership import OwnedRole
from pgherd.plan.databases.sql_steps import SqlStep
from pgherd.plan.steps import Delete, Manifest


@dataclass(frozen=True)
class CreateLogin:
    """Create the role and its record in one transaction. It has no password yet."""

    def describe(self) -> str:
        return "create the login"


@dataclass(frozen=True)
class AdoptLogin:
    """Write the record on the owner of an assigned database, if that role is still as it was ``seen``.

    The role also gets INHERIT, and ``search_path`` unless that is empty.
    """

    seen: OwnedRole
    search_path: str = ""

    def describe(self) -> str:
        return "take over the owner of the assigned database"


@dataclass(frozen=True)
class EnableLogin:
    connection_limit: int

    def describe(self) -> str:
        return "enable the login, and set its connection limit"


@dataclass(frozen=True)
class CreateClosedDatabase:
    """Copy ``template0``, which has no objects of other users. ``is_lost`` is true if the object had data."""

    locale: DatabaseLocale
    is_lost: bool

    def describe(self) -> str:
        return "create the database"


@dataclass(frozen=True)
class OpenPrivately:
    """Revoke all privileges from PUBLIC, admit the ``guests`` and allow connections, in one transaction."""

    guests: tuple[str, ...]
    connection_limit: int

    def describe(self) -> str:
        return f"open the database to {' and '.join(self.guests)}"


@dataclass(frozen=True)
class WriteSecret:
    """Create the Secret, or with a ``version`` patch exactly that one."""

    manifest: Manifest = field(repr=False)
    version: str = ""

    def describe(self) -> str:
        return f"write Secret/{self.manifest['metadata']['name']}"


SharedStep = CreateLogin | AdoptLogin | EnableLogin | CreateClosedDatabase | OpenPrivately
TenantStep = SharedStep | WriteSecret | Delete | SqlStep

"""The steps that only tenants have. Executed by :mod:`pgherd.act.tenants`, for the role and database of one record.

The steps of templates are executed by :mod:`pgherd.act.templates`.

Unlike the steps of a manifest, none of them falls back to changing an object that turns out to exist.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from pgherd.facts.databases.branches import TemplateRecord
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
class TakeSpare:
    """Give a spare's role and database the tenant's names and record, in one transaction. Both stay closed."""

    spare: str
    is_lost: bool

    def describe(self) -> str:
        return f"take the copy {self.spare}"


@dataclass(frozen=True)
class MoveExpiry:
    def describe(self) -> str:
        return "record the branch's new expiry"


@dataclass(frozen=True)
class DropBranch:
    """Disconnect the clients of a branch, and drop its database and then its login."""

    reason: str

    def describe(self) -> str:
        return f"drop the branch, because {self.reason}"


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


@dataclass(frozen=True)
class BeginRefresh:
    """Check the rules, create a private database with its login, and submit the job. ``room`` is in bytes."""

    record: TemplateRecord
    room: int

    def describe(self) -> str:
        return f"begin a refresh from {self.record.source}"


@dataclass(frozen=True)
class FinishRefresh:
    """Disable the job's login, take the database from it, close that, and record it as ready."""

    name: str
    record: TemplateRecord

    def describe(self) -> str:
        return f"finish the refresh in {self.name}"


@dataclass(frozen=True)
class AbandonRefresh:
    """Cancel the job, and drop its database. Without a ``problem``, the refresh is only no longer desired."""

    name: str
    record: TemplateRecord
    problem: str = ""

    def describe(self) -> str:
        return f"drop the unfinished refresh in {self.name}"


@dataclass(frozen=True)
class PrepareSpare:
    """Copy the database ``name``, give its objects to a new role, and close the copy."""

    name: str
    record: TemplateRecord
    is_thin: bool

    def describe(self) -> str:
        return f"copy {self.name}"


@dataclass(frozen=True)
class DropCopy:
    """Drop the database and the role of a template or a spare."""

    name: str
    reason: str

    def describe(self) -> str:
        return f"drop {self.name}, because {self.reason}"


TemplateStep = BeginRefresh | FinishRefresh | AbandonRefresh | PrepareSpare | DropCopy
BranchStep = TakeSpare | MoveExpiry | DropBranch
SharedStep = CreateLogin | AdoptLogin | EnableLogin | CreateClosedDatabase | OpenPrivately | BranchStep
TenantStep = SharedStep | WriteSecret | Delete | SqlStep

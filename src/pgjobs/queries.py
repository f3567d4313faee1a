"""The arguments and the results of the queries that read a pod's log, samples and archive."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated, Any, NotRequired, TypedDict

from msgspec import Meta, Struct


class LogArguments(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The arguments of ``search-log``. Its result is a :class:`LogExcerpt` with the last ``lines`` matching records."""

    lines: Annotated[int, Meta(ge=0)]
    since: float | None = None
    """The Unix time of the oldest record."""
    role: str = ""
    severity: str = ""
    """The lowest severity, in capitals."""
    hides_routine: bool = False
    """True to leave out the routine records of pgherd's programs, which log in as ``superuser``."""
    superuser: str = "postgres"

    @property
    def has_filter(self) -> bool:
        return self.since is not None or bool(self.role or self.severity)


class LogExcerpt(Struct, frozen=True, kw_only=True):
    """Records of PostgreSQL's log as text, the oldest first, and what was left out."""

    records: list[str]
    has_earlier: bool
    """True if more records match than were asked for."""
    is_complete: bool
    """True if the search has read each record that could match."""
    oldest: str
    """The time of the oldest record that was read, as the server wrote it."""
    plain_lines: int
    """The number of lines that were left out because they have no fields to filter by."""
    undated: int
    """The number of records that were taken as matches although their time zone is unknown."""
    routine: int = 0
    """The number of matching records that were left out because they are routine."""


class SamplesArguments(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The arguments of ``read-samples``. Its result is a :class:`pgdiagnosis.report.Report`.

    Without any argument, the report has only the incidents. ``statement`` and ``trends`` ask for only that part.
    """

    seconds: int | None = None
    """The length of the period."""
    at: int | None = None
    """The Unix time in the middle of the period. The default is now."""
    statement: str | None = None
    """The key of a statement."""
    trends: bool = False

    @property
    def only_incidents(self) -> bool:
        return self == SamplesArguments()


class ArchiveArguments(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The arguments of ``read-archive``. Its result is a list of :class:`ArchiveEntry`, the newest data first."""

    deleted: bool = False
    """Include the archives of all clusters that had this name."""
    copy: bool = False
    """Read the copy in the second store instead."""


class ArchiveEntry(TypedDict):
    """The archive of one cluster and major version.

    :mod:`pgarchive` defines the documents in ``backups``, ``windows``, ``history`` and ``owner``.
    """

    uid: str
    major: str
    backups: Sequence[Mapping[str, Any]]
    windows: Sequence[Mapping[str, Any]]
    location: NotRequired[Mapping[str, Any]]
    history: NotRequired[Any]
    owner: NotRequired[Mapping[str, Any] | None]
    foreign: NotRequired[bool]
    """True if the cluster that asks may not write to this archive."""


class StoredCluster(TypedDict):
    """One cluster's whole archive, in the result of ``read-archive --find``."""

    name: str
    uid: str
    """The uid in its path, if any."""
    location: Mapping[str, Any]
    owner: Mapping[str, Any] | None
    description: Mapping[str, Any] | None
    """The content of :data:`pgjobs.member_settings.MANIFEST`. Earlier versions have stored none."""
    versions: Sequence[ArchiveEntry]
    """The major versions that have a base backup, the newest data first."""
    problem: str
    """The reason why the other fields are incomplete."""


class ErasedArchive(TypedDict):
    """The result of ``read-archive --erase``. ``copy_problem`` says why the second store keeps its copy."""

    objects: int
    copy_problem: str


class BackupArguments(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The arguments of ``request-backup``."""

    keep: bool = False
    """Exempt the backup from the retention."""


class ReleaseArguments(Struct, frozen=True, kw_only=True):
    """The arguments of ``release-backup``. Its result is false if no store has kept that backup."""

    backup: str

"""The arguments and the result of the jobs that replace a member's data: upgrades, restores and rollbacks."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable

from msgspec import UNSET, Struct, UnsetType

from pgjobs.declared import Declared

ANY_CHANGES = "any"


class CutoverArguments(Struct, frozen=True, kw_only=True):
    """The arguments that these jobs share. ``copy`` has no others."""

    version: str = ""
    """The major version of the data that the request concerns."""
    members: int = 0
    """The number of the cluster's members, or 0 if the job does not need it."""


class UpgradeArguments(CutoverArguments, frozen=True, kw_only=True):
    """The arguments of ``upgrade``."""

    logical: bool = False
    """Upgrade by logical replication instead of in place."""
    rollback: bool = True
    """Let a replica keep the previous data."""
    declared: Declared | UnsetType = UNSET
    """What the manifest declares, for the fixes of the checks. Omitted if it declares nothing."""


class RollbackArguments(CutoverArguments, frozen=True, kw_only=True):
    """The arguments of ``rollback``."""

    undo: str = ANY_CHANGES
    """The :func:`changes_id` of the changes of the schema that it may undo. Empty allows none."""


class RollbackPreview(Struct, frozen=True, kw_only=True):
    """The answer to ``preview-rollback``: how the previous version would differ, although it has every row."""

    changes: list[str]
    """The changes of the schema that the rollback undoes."""
    refused: list[str]
    """The changes of roles and databases that the previous version refuses."""
    refreshed: list[str]
    """The materialized views that it refreshes."""


def changes_id(changes: Iterable[str]) -> str:
    """Return a short name for exactly these changes. Its prefix keeps YAML from reading it as a number."""
    return "changes-" + hashlib.sha256("\0".join(sorted(changes)).encode()).hexdigest()[:12]


class RestoreArguments(CutoverArguments, frozen=True, kw_only=True):
    """The arguments of ``restore``."""

    time: str
    """The recovery target."""
    backup: str = ""
    """The base backup to begin with. By default, the pod chooses it."""
    no_server: bool = False
    """True if no member has a running server."""
    max_volume: int | UnsetType = UNSET
    """The bytes up to which the operator grows the data volume on request. Omitted if it does not."""

    @property
    def growth_limit(self) -> int:
        return 0 if self.max_volume is UNSET else self.max_volume


class DeletionArguments(CutoverArguments, frozen=True, kw_only=True):
    """The arguments of ``delete-previous-data``."""

    identifiers: tuple[str, ...] = ()
    """The system identifiers of the data to delete."""
    only_carried: bool = False
    """Refuse data whose own record does not say that an upgrade has carried its rows."""
    diverged: bool = False
    """True if ``identifiers`` are the names of diverged copies (:mod:`pgjobs.diverged`)."""


class NameDataArguments(Struct, frozen=True, kw_only=True):
    """The arguments of ``name-data``: the system identifier of the data that all members must use."""

    identifier: str = ""


class CutoverResult(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The result in the reports of these jobs."""

    wal: str = ""
    """The end of the member's WAL, after the check of a restore without a server. Newer WAL sorts later."""
    progress: str = ""
    """``true`` if the report's message describes the current step of the switch."""

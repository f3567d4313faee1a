"""Builds the manifest that restores a point in time into a new cluster.

It is an ordinary manifest with ``spec.clone``. The source cluster is not changed.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from pgherd.client.objects import Object
from pgherd.client.recovery.archive import (
    ArchiveContent,
    Window,
    archive_content,
    archive_location,
    locate_archive,
    require_no_conflict,
)
from pgherd.client.recovery.archive_copy import copy_content, has_copy
from pgherd.client.recovery.location import Location, clone_sections, second_store_sections, with_own_archive
from pgherd.client.recovery.newest_wal import archive_up_to
from pgherd.client.recovery.timestamps import RecoveryTime, spelled
from pgherd.client.session import Session
from pgherd.client.views.overview import find
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.records.template_check import record_in
from pgjobs.keys import CONTROLLER
from pgjobs.remote_access import CLEAR_PASSWORDS

OMITTED_FIELDS = (
    "clone", "standby", "hibernated", "streams", "enableLogicalBackup", "import", "export", "enableScheduledJobs",
    "connectionPooler", "enableConnectionPooler", "enableReplicaConnectionPooler",
    "serviceAnnotations", "masterServiceAnnotations", "replicaServiceAnnotations", "masterNodePort", "replicaNodePort",
    "additionalServices", "tenants", "deletionProtection",
    "masking", "templates",
)  # fmt: skip
"""Fields that only the source may have.

Its annotations would give the copy its DNS names and some of its clients. Its streams would publish events twice.
The section ``connectionPooler`` alone is enough to start a pooler.
"""
LOAD_BALANCERS = ("enableMasterLoadBalancer", "enableReplicaLoadBalancer")
"""Disabled in the copy: without the source's annotations, a load balancer might be public."""


@dataclass(frozen=True)
class PlannedRestore:
    """The manifest of a new cluster, and what will differ from its source."""

    manifest: dict[str, Any]
    timestamp: RecoveryTime
    notes: Sequence[str]
    warnings: Sequence[str]


def beside(source: Object, name: str, location: Location | None = None) -> dict[str, Any]:
    """The manifest of an independent single-member cluster with the source's settings.

    ``location`` is that of the source's archive, if a pod has reported it.
    """
    kept = {key: value for key, value in source["spec"].items() if key not in OMITTED_FIELDS}
    kept = with_own_archive(kept, location or Location.of_manifest(source))
    if image := record_in(source["metadata"].get("annotations") or {}).kept_image:
        kept["dockerImage"] = image  # the manifest's image was refused for this data
    if kept.get("patroni"):
        # No consumer would read the copy's slots, so they would fill its volume.
        kept["patroni"] = {key: value for key, value in kept["patroni"].items() if key != "slots"}
    if kept.get("preparedDatabases") == {}:
        # An empty section means a database with the cluster's name, and the copy has another name.
        kept["preparedDatabases"] = {source["metadata"]["name"].replace("-", "_"): {}}
    if kept.get("preparedDatabases"):
        # Keep a copy's Secrets out of the namespace of its source's applications.
        prepared = kept["preparedDatabases"].items()
        kept["preparedDatabases"] = {name: _without(one, "secretNamespace") for name, one in prepared}
    if kept.get("databaseOptions"):
        # The copy's data already has the result, and a dump could not be restored over it.
        options = kept["databaseOptions"].items()
        kept["databaseOptions"] = {name: _without(one, "initSql") for name, one in options}
    if kept.get("userOptions"):
        # The copy's Secrets must not reveal the source's passwords.
        kept["userOptions"] = {name: _without(one, "passwordFrom") for name, one in kept["userOptions"].items()}
    if kept.get("env"):
        # The source is an application's copy, and the passwords that it has now are its own.
        kept["env"] = [entry for entry in kept["env"] if entry["name"] != CLEAR_PASSWORDS]
    if kept.get("backup"):
        # A copy must have the requested data, even if an earlier copy had its name.
        kept["backup"] = _without(_without(kept["backup"], "recover"), "copy")
    metadata = {"name": name, "namespace": source["metadata"]["namespace"]}
    if controller := (source["metadata"].get("annotations") or {}).get(CONTROLLER):
        metadata["annotations"] = {CONTROLLER: controller}
    return {
        "apiVersion": source["apiVersion"],
        "kind": source["kind"],
        "metadata": metadata,
        "spec": {**kept, "numberOfInstances": 1, **dict.fromkeys(LOAD_BALANCERS, False)},
    }


def _without(section: Object | None, field: str) -> Object | None:
    return section and {key: value for key, value in section.items() if key != field}


def without_blamed(source: Object, reason: str) -> tuple[Object, Sequence[str]]:
    """The source without the parameters that keep its PostgreSQL from starting, and their names.

    ``reason`` is PostgreSQL's error. It quotes a parameter's name, or part of its value such as a library.
    """
    server, quoted = source["spec"]["postgresql"], set(re.findall(r'"([^"]+)"', reason))
    parameters = server.get("parameters") or {}
    parts = {name: {name, *(part.strip() for part in str(value).split(","))} for name, value in parameters.items()}
    blamed = sorted(name for name in parts if parts[name] & quoted)
    kept = {name: value for name, value in parameters.items() if name not in blamed}
    spec = {**source["spec"], "postgresql": {**server, "parameters": kept}}
    return ({**source, "spec": spec} if blamed else source), blamed


def restore_manifest(
    source: Object, timestamp: RecoveryTime, name: str, location: Location | None = None
) -> dict[str, Any]:
    """Like :func:`beside`, but the cluster starts with the source's data at the given time."""
    metadata, location = source["metadata"], location or Location.of_manifest(source)
    if location is not None and location.second is not None:
        sections = second_store_sections(source, spelled(timestamp), location.second)
    else:
        sections = clone_sections(metadata["name"], metadata["uid"], spelled(timestamp), location)
    manifest = beside(source, name, location)
    if "env" in sections:
        sections["env"] = [*manifest["spec"].get("env", ()), *sections["env"]]
    return {**manifest, "spec": {**manifest["spec"], **sections}}


def with_backup(manifest: Object, backup: str, content: ArchiveContent) -> dict[str, Any]:
    """Let a copy start from this backup, if one is named. Raises PgherdError if the archive lacks it."""
    if backup and backup not in {one["name"] for one in content.backups}:
        raise PgherdError(f"--backup: the archive of that time has no {backup}. To fix: see pgherd backups")
    clone = {**manifest["spec"]["clone"], **({"backup": backup} if backup else {})}
    return {**manifest, "spec": {**manifest["spec"], "clone": clone}}


def end_of_backup(content: ArchiveContent, name: str) -> datetime:
    """Return the time at which a backup of any major version has ended. Raises PgherdError if there is none."""
    for backup in (one for version in (content, *content.others) for one in version.backups):
        if backup["name"] == name:
            return datetime.fromisoformat(backup["finished"])
    raise PgherdError(f"--backup: the archive has no {name}. To fix: see pgherd backups")


def with_archived_version(source: Object, content: ArchiveContent) -> Object:
    """Raise the manifest's version to that of the backups, if it is lower.

    A running cluster ignores a lower version, but an older PostgreSQL could not read the archive.
    """
    server = source["spec"]["postgresql"]
    if content.major <= int(server["version"]):
        return source
    return {**source, "spec": {**source["spec"], "postgresql": {**server, "version": str(content.major)}}}


def upgrade_notes(copy: Object, content: ArchiveContent) -> tuple[str, ...]:
    """Say if the copy will not run the version of its backups."""
    version = int(copy["spec"]["postgresql"]["version"])
    if not 0 < content.major < version:
        return ()
    cause = f"The data of that time is of PostgreSQL {content.major}, and will be upgraded to {version}."
    return (f"{cause} To keep its version, set spec.postgresql.version in the copy's manifest.",)


def with_newest(windows: Sequence[Window], now: datetime) -> Sequence[Window]:
    """Extend the last window to now.

    The members of a running cluster have the WAL that is not archived yet (:mod:`pgherd.client.recovery.newest_wal`).
    """
    return (*windows[:-1], replace(windows[-1], end=max(windows[-1].end, now))) if windows else ()


async def archive_to_restore(session: Session, name: str, timestamp: RecoveryTime) -> ArchiveContent:
    """Read the archive that covers the time, of whichever major version. Raises PgherdError if none does.

    It also raises if the archive is another cluster's: the restore would succeed, with that cluster's data. The
    second store is used if only it covers the time.
    """
    await require_no_conflict(session, name)
    try:
        return await _in_first_store(session, name, timestamp)
    except Forbidden:
        raise
    except PgherdError as error:
        source = await find(session, name, for_backups=True)
        if not has_copy(source):
            raise
        try:
            return await _in_second_store(session, source, timestamp)
        except PgherdError as of_copy:
            raise PgherdError(f"{error}. In spec.backup.copy: {of_copy}") from None


async def _in_second_store(session: Session, source: Object, timestamp: RecoveryTime) -> ArchiveContent:
    name = source["metadata"]["name"]
    current = await copy_content(session, name)
    require(timestamp, with_other_versions(current.windows or (), current))
    content = locate_archive(current, timestamp if isinstance(timestamp, datetime) else datetime.now(UTC))
    first = await archive_location(session, name) or Location.of_manifest(source) or Location("", "", fixed=False)
    return replace(content, location=replace(first, second=content.location))


async def _in_first_store(session: Session, name: str, timestamp: RecoveryTime) -> ArchiveContent:
    if isinstance(timestamp, datetime):
        current, windows = await archive_up_to(session, name, timestamp)
    elif (current := await archive_content(session, name)).windows is not None:
        windows = current.windows
    else:
        raise PgherdError(f"{name} has no primary, and Spilo cannot find the end of its archive. To fix: give a time")
    require(timestamp, with_other_versions(windows, current))
    content = locate_archive(current, timestamp if isinstance(timestamp, datetime) else datetime.now(UTC))
    return replace(content, location=await archive_location(session, name) or content.location)


def with_other_versions(windows: Sequence[Window], content: ArchiveContent) -> Sequence[Window]:
    """Add the windows of the cluster's other major versions."""
    return (*windows, *(window for other in content.others for window in other.windows or ()))


def require(timestamp: RecoveryTime, windows: Sequence[Window]) -> None:
    """Raise PgherdError with the nearest restorable time if no window covers the target."""
    if not windows:
        raise PgherdError("nothing can be restored yet: there is no base backup. To fix: pgherd backup")
    if not isinstance(timestamp, datetime) or _covers(windows, timestamp):
        return
    edges = [edge for window in windows for edge in (window.start, window.end)]
    nearest = min(edges, key=lambda edge: abs(edge - timestamp)).astimezone(UTC)
    # Whole seconds are easier to read, but a very short window may contain none.
    second = nearest.replace(microsecond=0)
    nearest = next((near for near in (second, second + timedelta(seconds=1)) if _covers(windows, near)), nearest)
    fix = f"{nearest.isoformat().replace('+00:00', 'Z')} is the nearest restorable time"
    before = max((window for window in windows if window.end < timestamp), key=lambda one: one.end, default=None)
    if before is not None and before.missing:
        reason = f"the archive lacks the WAL file {before.missing}"
    elif before is not None and before.kept:
        reason = "the WAL after that kept backup has expired"
    elif timestamp > max(edges):
        reason = "that is after the last archived WAL"
        fix += ", and --at latest includes the last commit"
    elif timestamp < min(edges):
        reason = "that is before the oldest backup"
        fix += ". If the cluster was created again, pgherd backups NAME --deleted lists its earlier archives"
    else:
        reason = "the archive has a gap there"
    asked = timestamp.astimezone(UTC).isoformat().replace("+00:00", "Z")
    raise PgherdError(f"{asked} cannot be restored: {reason}. To fix: {fix}")


def _covers(windows: Sequence[Window], timestamp: datetime) -> bool:
    return any(window.covers(timestamp) for window in windows)

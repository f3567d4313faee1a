"""Lists the archives of one name with a pod's variables alone, which needs neither a server nor a volume."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any
from uuid import UUID

from pgarchive.catalog import Directory, read_catalog
from pgarchive.choose import all_windows
from pgarchive.commands import backups
from pgarchive.errors import Damaged, Refused
from pgarchive.locate import periods
from pgarchive.ownership import record
from pgarchive.store import open_store
from pgarchive.survey import survey
from pgherd_instance.config import machine, wal_environment
from pgherd_instance.config.environment import Environment
from pgherd_instance.config.wal_environment import COPY
from pgherd_instance.system.errors import InstanceError
from pgjobs.queries import ArchiveEntry

UID = "WAL_BUCKET_SCOPE_SUFFIX"
"""Variable with the path component that distinguishes clusters of the same name."""


def with_suffix(environment: Environment, which: str, suffix: str) -> Environment:
    """Return the environment in which one archive's path has this suffix, such as ``/UID``."""
    return replace(environment, variables={**environment.variables, which + UID: suffix})


def prefix_variable(variables: Mapping[str, str]) -> str:
    """Return the name of the variable with the archive's location, or ''."""
    return next((name for name in variables if name.endswith("_PREFIX")), "")


def newest_first(found: Iterable[tuple[datetime, ArchiveEntry]]) -> list[ArchiveEntry]:
    """Sort the results of :func:`entries`."""
    return [entry for _, entry in sorted(found, key=lambda one: one[0], reverse=True)]


def entries(environment: Environment, which: str, suffix: str) -> Iterator[tuple[datetime, ArchiveEntry]]:
    """Yield (time of its last use, entry) for each major version that has a base backup."""
    environment = with_suffix(environment, which, suffix)
    places: dict[str, tuple[str, Mapping[str, str]]] = {}
    for major in machine.installations(environment.paths):
        variables = wal_environment.variables(environment, which, major)
        if not variables:
            raise InstanceError(f"no {'copy' if which == COPY else 'archive'} is configured")
        if wal_environment.has_directory(variables):
            # One prefix may serve all versions.
            places.setdefault(str(open_store(variables)), (major, variables))
    catalog = read_catalog(variables for _, variables in places.values())
    catalog.require_readable()
    for (major, variables), directory in zip(places.values(), catalog.directories, strict=True):
        if found := directory.contents.backups and backups.described(directory.archive):
            surveyed = survey(directory.archive, directory.contents)
            windows = [backups.describe_window(window) for window in all_windows(surveyed)]
            owner, is_foreign = _ownership(environment, variables)
            entry = ArchiveEntry(
                uid=suffix.strip("/"),
                major=major,
                backups=found,
                windows=windows,
                owner=owner,
                foreign=is_foreign,
                location=location_of(environment, variables),
                history=catalog.history.document,
            )
            yield _last_use(directory), entry


def _last_use(directory: Directory) -> datetime:
    """Return the time of the newest backup, or of a later rollback to its data."""
    contents = directory.contents
    starts = (period.start for period in periods(contents.history) if contents.branches_of(period.generation))
    return max([contents.backups[-1].finished, *starts])


def _ownership(environment: Environment, variables: Mapping[str, str]) -> tuple[Mapping[str, Any] | None, bool]:
    """Return the archive's recorded owner, and True if this cluster may not write to it."""
    root = open_store(record.without_version(variables))
    try:
        stored = record.read(root)
    except (Refused, Damaged):
        stored = None
    if stored is None:
        return None, False
    writers = (stored.owner, *record.sharers(root, stored))
    return stored.owner.document, wal_environment.cluster(environment) not in writers


def location_of(environment: Environment, variables: Mapping[str, str]) -> Mapping[str, Any]:
    """Return the document of a ``Location``."""
    name = prefix_variable(variables)
    return {"variable": name, "prefix": variables[name], "fixed": variables[name] in environment.variables.values()}


def suffixes(environment: Environment, which: str) -> Iterator[str]:
    """Yield the suffixes of all paths that clusters of this name may have used, from the archive's directory names."""
    marker = f"/{UUID(int=0)}"
    variables = wal_environment.variables(with_suffix(environment, which, marker), which, "")
    name = prefix_variable(variables)
    above, found, _ = variables.get(name, "").partition(f"{marker}/wal/")
    if not found:
        # A fixed prefix.
        yield ""
        return
    above_all = {**variables, name: above}
    # A folder that stands for a bucket lacks ``spilo`` until a cluster archives there.
    if not all(wal_environment.has_directory({name: path}) for path in (above, above.rpartition("/")[0])):
        return
    for directory in open_store(above_all).listing("").directories:
        suffix = "" if directory.strip("/") == "wal" else f"/{directory.strip('/')}"
        # The path of a copy always has a uid.
        if which != COPY or wal_environment.uid_in(suffix):
            yield suffix

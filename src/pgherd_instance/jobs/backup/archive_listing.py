"""Lists the archives of one name with a pod's variables alone, which needs neither a server nor a volume."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Any
from uuid import UUID

from pgarchive.catalog import Directory, read_catalog
from pgarchive.choose import all_windows
from pgarchive.commands import backups
from pgarchive.errors import Damaged, Refused
from pgarchive.locate import periods
from pgarchive.ownership import record
from pgarchive.store import open_store
from pgarchive.store.concurrency import both
from pgarchive.survey import survey
from pgherd_instance.config import wal_environment
from pgherd_instance.config.environment import Environment
from pgherd_instance.config.wal_environment import COPY
from pgherd_instance.system.errors import InstanceError
from pgjobs.queries import ArchiveEntry

UID = "WAL_BUCKET_SCOPE_SUFFIX"
"""Variable with the path component that distinguishes clusters of the same name."""
Ownership = tuple[Mapping[str, Any] | None, bool]
"""The archive's recorded owner, and True if this cluster may not write to it."""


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
    places = _places(environment, which)
    catalog = read_catalog(places.values())
    catalog.require_readable()
    for (major, variables), directory in zip(places.items(), catalog.directories, strict=True):
        if directory.contents.backups:
            surveyed, details = both(
                partial(survey, directory.archive, directory.contents), partial(_details, environment, directory)
            )
            found, (owner, is_foreign) = details
            windows = [backups.describe_window(window) for window in all_windows(surveyed)]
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


def _places(environment: Environment, which: str) -> dict[str, Mapping[str, str]]:
    """Return the variables of each installed major version that may have an archive."""
    places: dict[str, tuple[str, Mapping[str, str]]] = {}
    for major in sorted(
        server.parents[1].name for server in environment.paths.installed.glob("[0-9][0-9]/bin/postgres")
    ):
        variables = wal_environment.variables(environment, which, major)
        if not variables:
            raise InstanceError(f"no {'copy' if which == COPY else 'archive'} is configured")
        if wal_environment.has_directory(variables):
            # One prefix may serve all versions.
            places.setdefault(variables[prefix_variable(variables)], (major, variables))
    found = dict(places.values())
    if len(found) > 1 and record.version_in(any_version := next(iter(found.values()))):
        with suppress(Refused):
            used = open_store(record.without_version(any_version)).listing("").directories
            return {major: variables for major, variables in found.items() if major in used}
    return found


def _details(environment: Environment, directory: Directory) -> tuple[list[Mapping[str, Any]], Ownership]:
    """Return the documents of a directory's backups, and its ownership."""
    documents = backups.described(directory.archive, directory.contents.backups)
    return documents, _ownership(environment, directory.variables)


def _last_use(directory: Directory) -> datetime:
    """Return the time of the newest backup, or of a later rollback to its data."""
    contents = directory.contents
    starts = (period.start for period in periods(contents.history) if contents.branches_of(period.generation))
    return max([contents.backups[-1].finished, *starts])


def _ownership(environment: Environment, variables: Mapping[str, str]) -> Ownership:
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

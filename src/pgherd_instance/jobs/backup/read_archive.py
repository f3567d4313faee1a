"""``read-archive``: list a cluster's archives from a pod that has a member's variables but runs no server.

The last line of output is JSON with one entry per archive, newest data first. ``--deleted`` lists the archives of all
clusters that ever had this name; each ``uid`` has its own. ``owner`` is the recorded cluster or null, and
``foreign`` is true if the record does not name this pod's namespace and name. ``history`` is that of the whole cluster.
"""

from __future__ import annotations

import argparse
import json
import os
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any
from uuid import UUID

from pgarchive import wal
from pgarchive.catalog import Directory, read_catalog
from pgarchive.choose import all_windows
from pgarchive.commands import backups
from pgarchive.copy import stores
from pgarchive.errors import ArchiveError, Damaged, Refused
from pgarchive.locate import periods
from pgarchive.ownership import record
from pgarchive.store import open_store
from pgarchive.survey import survey
from pgherd_instance.config import machine, wal_environment
from pgherd_instance.config.environment import Environment, parse, with_secret_files
from pgherd_instance.config.wal_environment import COPY, OWN
from pgherd_instance.system import signals, user
from pgherd_instance.system.errors import InstanceError
from pgjobs import READ_ARCHIVE, Request
from pgjobs.queries import ArchiveArguments, ArchiveEntry

COMMAND = "read-archive"
FOR_COPY = 10.0
"""Seconds within which the second store must answer."""
UID = "WAL_BUCKET_SCOPE_SUFFIX"
"""Variable with the path component that distinguishes clusters of the same name."""


def main(arguments: Sequence[str]) -> int:
    """Print the archives."""
    signals.exit_on_sigterm()
    parser = argparse.ArgumentParser(prog=COMMAND)
    parser.add_argument("--deleted", action="store_true", help="include all clusters that had this name")
    parser.add_argument("--copy", action="store_true", help="read the copy in the second store instead")
    options = parser.parse_args(arguments)
    user.drop_root(parse(os.environ).paths, COMMAND, *arguments)
    entries = answer(Request.of(READ_ARCHIVE, ArchiveArguments(deleted=options.deleted, copy=options.copy)))
    sys.stdout.write(f"\n{json.dumps(entries)}\n")
    return 0


def answer(request: Request) -> list[ArchiveEntry]:
    """Return the entries. Raises InstanceError if no archive is configured or the store is unreachable."""
    environment = parse(with_secret_files(os.environ))
    arguments = request.arguments_as(ArchiveArguments)
    which = COPY if arguments.copy else OWN
    try:
        if copy := arguments.copy and wal_environment.variables(environment, COPY, ""):
            _require_answer(wal_environment.variables(environment, OWN, ""), copy)
        suffixes = _suffixes(environment, which) if arguments.deleted else [environment.variables.get(which + UID, "")]
        found = [entry for suffix in suffixes for entry in _entries(environment, which, suffix)]
    except ArchiveError as error:
        raise InstanceError(str(error)) from None
    found.sort(key=lambda entry: entry[0], reverse=True)
    return [entry for _, entry in found]


def _require_answer(first: Mapping[str, str], copy: Mapping[str, str]) -> None:
    """A user waits for the first archive's backups too, and a listing would retry for minutes."""
    stores.separate(first, copy)
    try:
        wal.open_archive(copy).require_answer(FOR_COPY)
    except ArchiveError as error:
        raise InstanceError(stores.explain(error, copy)) from None


def _entries(environment: Environment, which: str, suffix: str) -> Iterator[tuple[datetime, ArchiveEntry]]:
    """Yield (time of its last use, entry) for each major version that has a base backup."""
    environment = replace(environment, variables={**environment.variables, which + UID: suffix})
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
                location=_location(environment, variables),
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


def _location(environment: Environment, variables: Mapping[str, str]) -> Mapping[str, Any]:
    name = next(name for name in variables if name.endswith("_PREFIX"))
    return {"variable": name, "prefix": variables[name], "fixed": variables[name] in environment.variables.values()}


def _suffixes(environment: Environment, which: str) -> Iterator[str]:
    """Yield the suffixes of all paths that clusters of this name may have used, from the archive's directory names."""
    marker = f"/{UUID(int=0)}"
    marked = {**environment.variables, which + UID: marker}
    variables = wal_environment.variables(replace(environment, variables=marked), which, "")
    name = next((name for name in variables if name.endswith("_PREFIX")), "")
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

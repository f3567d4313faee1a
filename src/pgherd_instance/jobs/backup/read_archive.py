"""``read-archive``: list a cluster's archives from a pod that has a member's variables but runs no server.

The last line of output is JSON with one entry per archive, newest data first. ``--deleted`` lists the archives of all
clusters that ever had this name; each ``uid`` has its own. ``owner`` is the recorded cluster or null, and
``foreign`` is true if the record does not name this pod's namespace and name. ``history`` is that of the whole cluster.

``--find`` and ``--erase`` print the results of :mod:`~pgherd_instance.jobs.backup.deleted_archives` instead.
"""

from __future__ import annotations

import argparse
import json
import os
import sys
from collections.abc import Mapping, Sequence

from pgarchive import wal
from pgarchive.copy import stores
from pgarchive.errors import ArchiveError
from pgherd_instance.config import wal_environment
from pgherd_instance.config.environment import parse, with_secret_files
from pgherd_instance.config.wal_environment import COPY, OWN
from pgherd_instance.jobs.backup import deleted_archives
from pgherd_instance.jobs.backup.archive_listing import UID, entries, newest_first, suffixes
from pgherd_instance.system import signals, user
from pgherd_instance.system.errors import InstanceError
from pgjobs import READ_ARCHIVE, Request
from pgjobs.queries import ArchiveArguments, ArchiveEntry

COMMAND = "read-archive"
FOR_COPY = 10.0
"""Seconds within which the second store must answer."""


def main(arguments: Sequence[str]) -> int:
    """Print the archives."""
    signals.exit_on_sigterm()
    parser = argparse.ArgumentParser(prog=COMMAND)
    parser.add_argument("--deleted", action="store_true", help="include all clusters that had this name")
    parser.add_argument("--copy", action="store_true", help="read the copy in the second store instead")
    parser.add_argument("--find", action="store_true", help="list whole archives with their owners and manifests")
    parser.add_argument("--every-name", action="store_true", help="with --find: not only this pod's name")
    parser.add_argument("--every-namespace", action="store_true", help="with --find: not only this pod's namespace")
    parser.add_argument("--existing", nargs="*", default=(), metavar="UID", help="with --find: skip these clusters")
    parser.add_argument("--erase", metavar="UID", help="delete the archive of this pod's name with that uid")
    options = parser.parse_args(arguments)
    user.drop_root(parse(os.environ).paths, COMMAND, *arguments)
    try:
        sys.stdout.write(f"\n{json.dumps(_result(options))}\n")
    except ArchiveError as error:
        raise InstanceError(str(error)) from None
    return 0


def _result(options: argparse.Namespace) -> object:
    if options.erase is not None:
        return deleted_archives.erase(options.erase)
    if options.find:
        return deleted_archives.find(
            every_name=options.every_name, every_namespace=options.every_namespace, existing=set(options.existing)
        )
    return answer(Request.of(READ_ARCHIVE, ArchiveArguments(deleted=options.deleted, copy=options.copy)))


def answer(request: Request) -> list[ArchiveEntry]:
    """Return the entries. Raises InstanceError if no archive is configured or the store is unreachable."""
    environment = parse(with_secret_files(os.environ))
    arguments = request.arguments_as(ArchiveArguments)
    which = COPY if arguments.copy else OWN
    try:
        if copy := arguments.copy and wal_environment.variables(environment, COPY, ""):
            _require_answer(wal_environment.variables(environment, OWN, ""), copy)
        paths = suffixes(environment, which) if arguments.deleted else [environment.variables.get(which + UID, "")]
        return newest_first(entry for suffix in paths for entry in entries(environment, which, suffix))
    except ArchiveError as error:
        raise InstanceError(str(error)) from None


def _require_answer(first: Mapping[str, str], copy: Mapping[str, str]) -> None:
    """A user waits for the first archive's backups too, and a listing would retry for minutes."""
    stores.separate(first, copy)
    try:
        wal.open_archive(copy).require_answer(FOR_COPY)
    except ArchiveError as error:
        raise InstanceError(stores.explain(error, copy)) from None

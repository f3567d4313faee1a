"""``prove-backup``: verify the newest base backup by restoring it to this pod's volume and checking it.

A CronJob runs this in a pod like a member's, with the archive's variables and an empty volume. It never contacts the
cluster, so it also proves that the archive alone is enough to recover the data.

Invariant: the exit status is 0 only if the newest base backup was verified, now or by an earlier run. The result is
stored next to the backup.
"""

from __future__ import annotations

import logging
import os
import shutil
import signal
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from pgarchive import proof, recovery, restore, target_search
from pgarchive.archive import Archive, open_archive, read_contents
from pgarchive.backup import NotArchived, await_wal
from pgarchive.choose import Choice, Impossible, Target
from pgarchive.contents import Contents
from pgarchive.errors import ArchiveError, Damaged, Missing
from pgarchive.proof import Proof
from pgherd_instance.archive.integrity import Count, Unsound, compare_files, examine
from pgherd_instance.config import machine, wal_environment
from pgherd_instance.config.environment import Environment, parse, with_secret_files
from pgherd_instance.config.patroni_environment import patroni_environment
from pgherd_instance.data.clone import RESTORE_COMMAND
from pgherd_instance.data.replay import recovered
from pgherd_instance.errors import InstanceError
from pgherd_instance.extensions import combine
from pgherd_instance.main import user

logger = logging.getLogger(__name__)

COMMAND = "prove-backup"
WAL_TIMEOUT = 60.0
"""Seconds to wait for the WAL of a very recent backup to reach the archive."""
SPACE_FACTOR = 1.2
"""Disk space that a restore needs, relative to the size of the data. Recovery also writes WAL."""


@dataclass(frozen=True)
class Source:
    """An archive and its variables. Each major version of a cluster has its own."""

    major: str
    variables: Mapping[str, str]
    archive: Archive
    contents: Contents


def main(_: Sequence[str]) -> int:
    """Return 0 if the newest base backup is verified.

    :raises InstanceError: there is no backup, it fails the checks, or the archive is unreachable.
    """
    # PID 1 drops signals that have no handler.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    environment = parse(with_secret_files(os.environ))
    if os.geteuid() == 0 and environment.paths.root is None:
        user.drop_root(environment.paths, COMMAND)
    user.ensure()
    combine.provide(os.environ, environment.paths)
    try:
        source = _newest(environment)
        backup = source.contents.backups[-1]
        earlier = proof.read(source.archive, backup.name)
        if earlier and not earlier.problem:
            logger.info("%s was verified at %s", backup.name, earlier.finished)
            return 0
        outcome = prove(environment, source)
        proof.write(source.archive, backup.name, outcome)
    except ArchiveError as error:
        raise InstanceError(str(error)) from None
    if outcome.problem:
        raise InstanceError(f"{backup.name} failed verification: {outcome.problem}")
    logger.info(
        "%s is verified: %d tables with %d rows, %d s", backup.name, outcome.tables, outcome.rows, outcome.seconds
    )
    return 0


def _newest(environment: Environment) -> Source:
    """Return the archive with the newest backup among the installed versions. Raises InstanceError if there is none."""
    sources = []
    for major in machine.installations(environment.paths):
        variables = wal_environment.variables(environment, wal_environment.OWN, major)
        if variables and wal_environment.has_directory(variables):
            archive = open_archive(variables)
            sources.append(Source(major, variables, archive, read_contents(archive)))
    with_backups = [source for source in sources if source.contents.backups]
    if not with_backups:
        raise InstanceError("there is no base backup yet" if sources else "no archive is configured")
    newest = max(with_backups, key=lambda source: source.contents.backups[-1].finished)
    # If all versions share one prefix, each of them finds the same backups.
    major = str(newest.contents.backups[-1].major)
    return next((source for source in with_backups if source.major == major), newest)


def prove(environment: Environment, source: Source) -> Proof:
    """Restore the newest backup with all later WAL, check the result, and delete it.

    Raises ArchiveError if the store is unreachable, because that says nothing about the backup.
    """
    began, problem, count = time.monotonic(), "", Count(0, 0)
    # Not the data directory: a user may run this in a member's pod.
    directory = environment.paths.data.with_name("proof")
    shutil.rmtree(directory, ignore_errors=True)
    try:
        count = _examine(environment, source, directory / "data")
    except (Unsound, NotArchived, Damaged, Missing, InstanceError) as error:
        problem = str(error)
    finally:
        shutil.rmtree(directory, ignore_errors=True)
    return Proof(datetime.now(UTC), round(time.monotonic() - began), problem, count.tables, count.rows)


def _examine(environment: Environment, source: Source, data: Path) -> Count:
    newest = source.contents.backups[-1]
    await_wal(source.archive, newest, source.contents.segment_size, WAL_TIMEOUT)
    contents = replace(read_contents(source.archive), backups=source.contents.backups)
    answer = target_search.find(source.archive, contents, Target())
    if isinstance(answer, Impossible):
        raise Unsound(answer.reason)
    choice, limit = answer
    if choice.chain[-1].name != newest.name:
        raise Unsound("a backup that it is based on is missing")
    _require_disk_space(choice, data)
    programs = environment.paths.bin_dir(source.major)
    places = {space.oid: _tablespaces(data) / space.oid for space in choice.chain[-1].tablespaces}
    restore.restore(source.archive, choice.chain, data, restore.Options(places=places, sync=False))
    compare_files(data, programs)
    settings = {**recovery.settings(choice, limit, RESTORE_COMMAND), "fsync": "off"}
    variables = {**patroni_environment(environment, str(programs)), **source.variables}
    with recovered(data, programs, settings, variables) as socket:
        return examine(programs, socket, environment.superuser.name)


def _tablespaces(data: Path) -> Path:
    return data.with_name("tablespaces")


def _require_disk_space(choice: Choice, data: Path) -> None:
    """Raise InstanceError if the restore does not fit on the volume."""
    data.mkdir(mode=0o700, parents=True, exist_ok=True)
    size = max(backup.catalog_size or backup.uncompressed_size for backup in choice.chain)
    free = shutil.disk_usage(data).free
    if free < size * SPACE_FACTOR:
        raise InstanceError(f"the volume has {free >> 20} MB free, too little for {size >> 20} MB of data")

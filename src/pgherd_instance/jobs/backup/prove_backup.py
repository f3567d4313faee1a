"""``prove-backup``: verify the newest base backup by restoring it to this pod's volume and checking it.

A CronJob runs this in a pod like a member's, with the archive's variables and an empty volume. It never contacts the
cluster, so it also proves that the archive alone is enough to recover the data.

Invariant: the exit status is 0 only if the newest base backup was verified, now or by an earlier run. The result is
stored next to the backup. A backup fails only with evidence of damage. After any other fault it is not tested.
"""

from __future__ import annotations

import contextlib
import logging
import os
import re
import shutil
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from pgarchive import damage, data_size, holds, proof, recovery, target_search
from pgarchive.archive import Archive, open_archive, read_contents
from pgarchive.backup.backup import await_wal
from pgarchive.catalog import Directory, Found
from pgarchive.choose import Impossible, Target
from pgarchive.contents import Contents
from pgarchive.copy import stores
from pgarchive.errors import ArchiveError, Damaged, Missing
from pgarchive.history import Generation
from pgarchive.locate import locate
from pgarchive.ownership.guard import require_owner
from pgarchive.proof import Proof
from pgarchive.restore import restore
from pgarchive.sentinel import Backup
from pgdiagnosis import log_texts
from pgherd_instance.config import machine, wal_environment
from pgherd_instance.config.environment import Environment, parse, with_secret_files
from pgherd_instance.config.patroni_environment import patroni_environment
from pgherd_instance.config.wal_environment import COPY, OWN
from pgherd_instance.jobs.backup.integrity import Count, Inconclusive, Unsound, compare_files, examine
from pgherd_instance.jobs.bootstrap import post_init
from pgherd_instance.jobs.copy import restored_data
from pgherd_instance.postgres import archive_copy, extended_installation, older_server
from pgherd_instance.postgres.headroom import Headroom, NoHeadroom
from pgherd_instance.postgres.replay import MissingLibrary, beside_original, prepared_transactions, recovered
from pgherd_instance.system import signals, tablespaces, user
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import VolumeLayout, major_of

logger = logging.getLogger(__name__)

COMMAND = "prove-backup"
WAL_TIMEOUT = 60.0
"""Seconds to wait for each WAL file of a very recent backup to reach the archive."""
COPY_INTERVAL = timedelta(days=6, hours=12)
"""Time between two proofs of the copy. With a daily schedule, that is one in each week."""
PREPARED = 100
"""Least ``max_prepared_transactions``. The source may have raised its own since the backup."""

LOG_SETTINGS = {"log_line_prefix": "%m [%p] %b %e ", "lc_messages": "C", "log_min_messages": "warning"}
"""Parameters that give the log the form that is read here."""
LONGEST_MESSAGE = 600
"""Characters that are kept of a message."""

_RECORD = re.compile(
    r"\[(?P<pid>\d+)\] (?P<process>[a-z /]*) (?P<state>[0-9A-Z]{5}) (?:ERROR|FATAL|PANIC):  (?P<message>.*)"
)
_STARTUP = re.compile(r"\[(\d+)\]  00000 LOG:  database system was ")
"""The first message of the startup process. PostgreSQL 12 does not log the type of a process."""
_CORRUPTED = ("XX001", "XX002")
_FILE_OF_THE_DATA = re.compile(r'"(?:base|global|pg_tblspc)/|^could not access status of transaction')
_UNFETCHED = re.compile(r'could not restore file "([^"]+)" from archive')
_NEEDS_A_LIBRARY = re.compile(r"resource manager with ID|could not load library")


class NotTested(InstanceError):
    """The proof could not be completed. This says nothing about the backup."""


@dataclass(frozen=True)
class Source:
    """A backup, with its archive and that archive's variables. Each major version of a cluster has its own archive."""

    major: str
    variables: Mapping[str, str]
    archive: Archive
    contents: Contents
    backup: Backup

    @property
    def is_of_serving_data(self) -> bool:
        """False if an upgrade or its rollback has replaced the backup's data."""
        serving = locate(self.contents.history, None)
        return isinstance(serving, Generation) and bool(self.contents.branches_of(serving))


def main(_: Sequence[str]) -> int:
    """Return 0 if the newest base backup is verified.

    :raises InstanceError: there is no backup, it fails the checks, or it could not be tested.
    """
    signals.exit_on_sigterm()
    environment = parse(with_secret_files(os.environ))
    if os.geteuid() == 0 and environment.paths.root is None:
        user.drop_root(environment.paths, COMMAND)
    user.ensure()
    extended_installation.provide(os.environ, environment.paths)
    try:
        _prove_newest(environment, OWN)
    finally:
        _prove_copy(environment)
    return 0


def _prove_copy(environment: Environment) -> None:
    """Prove the copy if that is due. The leader reports a stored failure, so it does not change the exit status."""
    try:
        if copy := wal_environment.variables(environment, COPY, ""):
            stores.separate(wal_environment.variables(environment, OWN, ""), copy)
            _prove_newest(environment, COPY)
    except (InstanceError, ArchiveError) as error:
        logger.warning("the copy: %s", error)


def _is_recently_proved(source: Source) -> bool:
    results = (proof.read(source.archive, backup.name) for backup in reversed(source.contents.backups))
    last = next(filter(None, results), None)
    return last is not None and not last.problem and datetime.now(UTC) < last.finished + COPY_INTERVAL


def _prove_newest(environment: Environment, archive: str) -> None:
    try:
        source = _newest(environment, archive)
        if archive == COPY and _is_recently_proved(source):
            return
        require_owner(source.archive.store)
        backup = source.backup
        earlier = proof.read(source.archive, backup.name)
        if earlier and not earlier.problem:
            logger.info("%s was verified at %s", backup.name, earlier.finished)
            return
        chain = source.contents.chain(backup) or [backup]
        with holds.holding(source.archive.store, source.contents, chain, can_resume=False):
            outcome = prove(environment, source)
            proof.write(source.archive, backup.name, outcome)
    except NotTested as error:
        with contextlib.suppress(ArchiveError):
            proof.write_not_tested(source.archive, backup.name, str(error))
        raise InstanceError(f"{backup.name} was not tested: {error}") from None
    except ArchiveError as error:
        raise InstanceError(str(error)) from None
    if outcome.problem:
        raise InstanceError(f"{backup.name} failed verification: {outcome.problem}")
    logger.info(
        "%s is verified: %d tables with %d rows, %d s", backup.name, outcome.tables, outcome.rows, outcome.seconds
    )


def _newest(environment: Environment, which: str) -> Source:
    """Return the backup from which a recovery would start. Raises InstanceError if there is none.

    After a rollback, that is not the last one taken, which belongs to the data that was given up.
    """
    sources, is_configured = [], False
    for major in machine.installations(environment.paths):
        variables = wal_environment.variables(environment, which, major)
        if variables and wal_environment.has_directory(variables):
            is_configured = True
            archive = open_archive(variables)
            contents = read_contents(archive)
            if contents.current_branch:
                sources.append(Source(major, variables, archive, contents, contents.current_branch.backups[-1]))
    if not sources:
        raise InstanceError("there is no base backup yet" if is_configured else "no archive is configured")
    # If all versions share one prefix, each of them finds the same backups.
    return max(
        sources, key=lambda one: (one.is_of_serving_data, one.backup.finished, one.major == str(one.backup.major))
    )


def prove(environment: Environment, source: Source) -> Proof:
    """Restore the newest backup with all later WAL, check the result, and delete it. Raises NotTested."""
    began, problem, count = time.monotonic(), "", Count(0, 0)
    # Not the data directory: a user may run this in a member's pod.
    directory = VolumeLayout(environment.paths.data).proof
    tablespaces.end_confinement(directory / "data")
    shutil.rmtree(directory, ignore_errors=True)
    try:
        count = _examine(environment, source, directory / "data")
    except restore.DamagedBackup as error:
        problem = str(error)
        damage.record(source.archive, error.backup, problem)
    except (Unsound, Damaged, Missing) as error:
        problem = str(error)
    except (Inconclusive, InstanceError, ArchiveError, OSError, MemoryError) as error:
        raise NotTested(str(error) or "out of memory") from None
    finally:
        shutil.rmtree(directory, ignore_errors=True)
    return Proof(datetime.now(UTC), round(time.monotonic() - began), problem, count.tables, count.rows)


def _examine(environment: Environment, source: Source, data: Path) -> Count:
    newest = source.backup
    await_wal(source.archive, newest, source.contents.segment_size, WAL_TIMEOUT)
    contents = replace(read_contents(source.archive), backups=source.contents.backups)
    answer = target_search.find(source.archive, contents, Target(backup=newest.name))
    if isinstance(answer, Impossible):
        raise Unsound(answer.reason)
    choice, limit = answer
    data.mkdir(mode=0o700, parents=True, exist_ok=True)
    headroom = Headroom(data, has_member=bool(major_of(environment.paths.data)))
    # If the size is not certain, the restore itself finds out.
    headroom.require_disk(data_size.of_chain(choice.chain).known)
    places = {space.oid: VolumeLayout(data).proof_tablespaces / space.oid for space in choice.chain[-1].tablespaces}
    options = replace(headroom.restore_options(source.variables), places=places, sync=False)
    restore.restore(source.archive, choice.chain, data, options)
    for link in choice.chain:
        damage.record(source.archive, link.name, "")
    compare_files(data, environment.paths.bin_dir(source.major))
    recovery.write_substitutes(data, choice)
    plan = Found(Directory(source.variables, source.archive, contents), choice, limit)
    return _recover_and_read(environment, source, headroom, plan)


def _recover_and_read(environment: Environment, source: Source, headroom: Headroom, plan: Found) -> Count:
    """Raise Unsound or Damaged if the server fails with evidence of damage."""
    data, programs, found = headroom.directory, environment.paths.bin_dir(source.major), Evidence()
    own = {"fsync": "off", "max_prepared_transactions": str(max(PREPARED, prepared_transactions(data, programs)))}
    settings = {**headroom.server_settings(), **LOG_SETTINGS, **own}
    variables = {**patroni_environment(environment, str(programs)), **source.variables}
    relocated = list(VolumeLayout(data).proof_tablespaces.glob("*"))
    try:
        with (
            archive_copy.replaying(plan, data) as (target, check),
            headroom.watching(data),
            beside_original(data, relocated, found.add) as log,
            recovered(data, programs, {**settings, **target}, variables, log, check) as socket,
        ):
            # This comes first, because the next step would repair a damaged index.
            count = examine(programs, socket, environment.superuser.name)
            _finish_restore(environment, data, programs, socket)
            return count
    except (NoHeadroom, MissingLibrary):
        raise
    except tablespaces.SharedTablespace as error:
        raise Inconclusive(f"{error}. To fix: take a new backup") from None
    except (InstanceError, Inconclusive) as error:
        if found.damage:
            raise Unsound(f"PostgreSQL reports damage: {found.damage}") from None
        if found.unfetched:
            source.archive.wal.fetch(found.unfetched, data / "unfetched", or_tail=True)
        raise Inconclusive(found.error or str(error)) from None


def _finish_restore(environment: Environment, data: Path, programs: Path, socket: str) -> None:
    """Take the steps that follow the recovery in a real restore. Raises InstanceError if one would end it."""
    conninfo = restored_data.login(socket, environment.superuser.name)
    older_server.check_data(programs, data)
    restored_data.prepare(conninfo, data, checks_first=True)
    for database, problems in post_init.try_all(environment.human_role, conninfo).problems.items():
        logger.warning("a restore leaves helper objects of database %s incomplete: %s", database, "; ".join(problems))


@dataclass
class Evidence:
    """``damage`` is the first message that proves damage. ``error`` is the first of any kind.

    ``unfetched`` names a WAL file that the restore command failed on. The log does not tell whose fault that is.

    Invariant: only such evidence blames a backup. A server also fails without memory, disk space, a library or a
    locale, and a list of those causes would never be complete.
    """

    damage: str = ""
    error: str = ""
    unfetched: str = ""
    startup_pid: str = ""

    def add(self, line: str) -> None:
        if startup := _STARTUP.search(line):
            self.startup_pid = startup[1]
        record = _RECORD.search(line)
        # Class 57 has the messages of a shutdown.
        if record is None or record["state"].startswith("57"):
            return
        message = log_texts.error_message(record["message"].strip(), record["state"], "")[:LONGEST_MESSAGE]
        self.error = self.error or message
        process = "startup" if record["pid"] == self.startup_pid else record["process"]
        if file := _UNFETCHED.match(message):
            self.unfetched = file[1]
        elif _is_damage(process, record["state"], message):
            self.damage = self.damage or message


def _is_damage(process: str, state: str, message: str) -> bool:
    if state in _CORRUPTED or message.startswith("incorrect checksum in control file"):
        return True
    if state == "58P01":
        return bool(_FILE_OF_THE_DATA.search(message))
    # Recovery reports missing WAL, and WAL that does not fit the data, with these general codes.
    return process == "startup" and state in ("XX000", "55000") and not _NEEDS_A_LIBRARY.match(message)

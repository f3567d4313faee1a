"""Creates a replica or a standby leader from the archive (spec instance 1.15).

Patroni passes ``--datadir``, ``--connstring`` and the method's options. After any failure here, it copies the leader.
"""

from __future__ import annotations

import argparse
import logging
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import psycopg

from pgarchive import data_size, holds, switches, writers
from pgarchive.archive import open_archive, read_contents
from pgarchive.choose import Choice, Impossible, Target, choose
from pgarchive.errors import ArchiveError
from pgarchive.ownership.guard import is_own
from pgarchive.restore import fallback, restore
from pgarchive.store import PATIENCE, SHORT_PATIENCE
from pgarchive.survey import survey
from pgarchive.system import environment
from pgherd_instance.generations import history
from pgherd_instance.jobs.copy import basebackup, copy_progress, new_data, space
from pgherd_instance.postgres import connection, older_server, unproven_data
from pgherd_instance.system import termination_log
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.values import parse_lsn

logger = logging.getLogger(__name__)

MEBIBYTE = 1 << 20
STANDBY = "env-standby"
"""Name of the directory with the variables of the archive in ``spec.standby``."""


@dataclass(frozen=True)
class Leader:
    """WAL position of the server that the replica will follow."""

    system_identifier: int
    timeline: int
    lsn: int


def main(arguments: Sequence[str]) -> int:
    """Return 0 if the data directory was restored, else 1. Raises OlderServer."""
    options = _parse(arguments)
    leader = query_leader(options.connstring) if options.connstring else None
    if leader is None and not options.no_leader:
        logger.info("not restoring from the archive: the leader is unreachable and no_leader is off")
        return 1
    if leader and basebackup.copies_changed_pages(options.datadir):
        logger.info("not restoring from the archive: this volume has files from which the leader differs less")
        return 1
    try:
        variables = environment.enter(options.environment)
        # If the leader can be copied instead, do not wait for the end of an archive outage.
        archive = open_archive(variables, SHORT_PATIENCE if leader else PATIENCE)
        if leader and not is_own(archive.store):
            logger.info("not restoring from the archive: it is not recorded as this cluster's")
            return 1
        contents = read_contents(archive)
        target = Target(timeline=leader.timeline if leader else None)
        # Without a leader, the archive is the only source, so the restore goes around damage.
        choice = choose(contents if leader else survey(archive, contents), target)
        reason = choice.reason if isinstance(choice, Impossible) else ""
        if leader and isinstance(choice, Choice):
            share = options.threshold_backup_size_percentage / 100
            reason = choice.doubt or too_far(choice, leader, options.threshold_megabytes * MEBIBYTE, share)
        elif isinstance(choice, Choice):
            reason = _other_data(choice, unproven_data.awaited(VolumeLayout(options.datadir)))
        if reason or isinstance(choice, Impossible):
            return _give_up(logging.INFO, reason, options.environment)
        writer = basebackup.source_version(options.connstring) if leader else None
        older_server.check_writer(
            connection.programs(), writer or writers.newest(archive.store, choice.chain[-1], None)
        )
        logger.info("restoring %s", ", ".join(backup.name for backup in choice.chain))
        if choice.doubt:
            logger.warning("the data may be corrupt: %s", choice.doubt)
        directory = new_data.staging(options.datadir)
        if directory.exists():
            # Left by an earlier attempt. The restore continues it, or empties it and its tablespaces.
            (directory / restore.MARK).touch()
        with (
            copy_progress.reporting(options.datadir, f"restoring {choice.chain[-1].name}"),
            holds.holding(archive.store, contents, choice.chain, holds.REPLAY) as hold,
        ):
            how = restore.Options(threads=restore.threads_of(variables))
            if leader:
                space.await_space(options.datadir, basebackup.source_size(options.connstring))
                restore.restore(open_archive(variables), choice.chain, directory, how)
            else:
                space.await_space_for_backups(options.datadir, choice.chain)
                backup = choice.chain[-1]
                unproven_data.note_backup(VolumeLayout(options.datadir), backup.timeline, backup.start_lsn)
                fallback.restore(
                    archive, contents, target, (choice, target), directory, replace(how, before_fallback=hold.cover)
                )
                # Only the DCS can say that earlier data serves again. A standby's archive is its source's.
                if unproven_data.awaited(VolumeLayout(options.datadir)) and options.environment.name != STANDBY:
                    history.record_return(directory, switches.read(archive.stores))
                VolumeLayout(options.datadir).from_archive.write_text("")
        new_data.forget_report_of_source(options.datadir)
        new_data.complete(options.datadir)
    except ArchiveError as error:
        return _give_up(logging.WARNING, str(error), options.environment)
    return 0


def _parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="walg_restore.sh")
    parser.add_argument("--datadir", type=Path, required=True)
    parser.add_argument("--environment", type=Path, required=True, help="directory with the archive's variables")
    parser.add_argument("--connstring", default="")
    parser.add_argument("--threshold_megabytes", type=int, default=10240)
    parser.add_argument("--threshold_backup_size_percentage", type=int, default=30)
    parser.add_argument("--no_leader", type=int, default=0)
    return parser.parse_known_args(arguments)[0]


def _other_data(choice: Choice, awaited: str) -> str:
    """Object to data from the other side of a switch that the archive has not learned of. It would count as proven."""
    backup = choice.chain[-1]
    if awaited and backup.system_identifier not in (0, int(awaited)):
        return f"{backup.name} has system identifier {backup.system_identifier}, not {awaited}"
    return ""


def _give_up(level: int, reason: str, variables: Path) -> int:
    """Return the exit status. A new standby's container exits next, and Kubernetes then reports the reason."""
    logger.log(level, "not restoring from the archive: %s", reason)
    if variables.name == STANDBY:
        termination_log.write(termination_log.one_line([f"cannot restore the archive of spec.standby: {reason}"]))
    return 1


def query_leader(connstring: str) -> Leader | None:
    """Return the leader's position, or None if it is unreachable."""
    query = (
        "SELECT system_identifier, timeline_id,"
        " CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END::text"
        " FROM pg_control_system(), pg_control_checkpoint()"
    )
    try:
        with psycopg.connect(connstring, dbname="postgres", connect_timeout=10) as connection:
            row = connection.execute(query).fetchone()
    except psycopg.Error as error:
        logger.warning("the leader is unreachable: %s", error)
        return None
    return Leader(row[0], row[1], parse_lsn(row[2])) if row else None


def too_far(choice: Choice, leader: Leader, most: int, share: float) -> str:
    """Return why copying the leader is cheaper or necessary, or '' if the archive is the better source.

    The WAL to replay may be at most ``most`` bytes, and at most ``share`` of the cluster's size.
    """
    backup = choice.chain[-1]
    if backup.system_identifier not in (0, leader.system_identifier):
        return f"{backup.name} has system identifier {backup.system_identifier}, not {leader.system_identifier}"
    behind = leader.lsn - backup.start_lsn
    size = data_size.of_chain(choice.chain).most
    limit = min(most, int(size * share))
    if behind > limit:
        return f"{behind >> 20} MB of WAL were written since {backup.name}, more than the limit of {limit >> 20} MB"
    return ""

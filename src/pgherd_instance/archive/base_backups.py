"""Base backups of the pod's cluster, and what is deleted after one (spec instance 1.12, 1.13).

The supervisor starts this program in every pod whenever the time has come that the program noted when it ran last. It
looks at the archive and at the members, so that nothing has to be remembered: a backup is due when there is none since
the schedule's last time, which is also true for a new cluster, and after a time at which no pod ran.

One member makes it: a replica that keeps up, so that the primary is spared; asynchronous ones first, then by name, so
that all pods choose the same one. When nothing has come of that after a while, the primary does it.
"""

from __future__ import annotations

import argparse
import fcntl
import json
import logging
import os
import ssl
import time
import urllib.request
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from enum import Enum
from pathlib import Path
from typing import Any

from cronsim import CronSim, CronSimError
from psycopg.conninfo import make_conninfo

from pgarchive import backup, environment, numbers, proof, removal, retention, server
from pgarchive.archive import Archive, look, open_archive
from pgarchive.backup import NotArchived
from pgarchive.contents import Contents
from pgarchive.errors import ArchiveError, ConfigurationError
from pgarchive.names import BACKUP_FOLDER, SENTINEL_SUFFIX
from pgherd_instance.archive import archive_status
from pgherd_instance.config.environment import is_on
from pgherd_instance.main.backup_timer import WANTED
from pgherd_instance.server import connection

logger = logging.getLogger(__name__)

PATIENCE = timedelta(minutes=15)
"""How long the primary waits for a replica to begin, and a backup may store nothing before it counts as given up."""
SOON = timedelta(minutes=1)
LAG = 64 << 20
"""Bytes that a replica may be behind."""
REPLICAS = ("replica", "sync_standby", "quorum_standby")
LEADERS = ("leader", "standby_leader")


class Turn(Enum):
    """Whether this member makes the next backup."""

    YES = "yes"
    IF_NOBODY_ELSE_DOES = "if nobody else does"
    NO = "no"


@dataclass(frozen=True)
class Plan:
    """Whether to make a backup now, and when to look again."""

    make: bool
    look_again: datetime


@dataclass(frozen=True)
class Settings:
    """``retained``: how many backups and days are kept, None for all. ``problem`` names the variables that cannot be
    used, and what is done instead."""

    schedule: str
    retained: int | None
    problem: str = ""


def main(arguments: Sequence[str]) -> int:
    """``--environment FOLDER --next FILE [--now]``; returns 1 when a backup failed."""
    parser = argparse.ArgumentParser(prog="postgres_backup.sh")
    parser.add_argument("--environment", type=Path, required=True, help="the archive's variables")
    parser.add_argument("--next", type=Path, help="where to note when to start this again")
    parser.add_argument("--now", action="store_true", help="make a full backup here, whatever the schedule says")
    options, _ = parser.parse_known_args(arguments)
    os.nice(5)
    with options.environment.with_suffix(".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            logger.info("a base backup is being made already")
            return 0
        look_again, status = datetime.now(UTC) + PATIENCE, 1
        data = connection.data()
        request = archive_status.requested(data)
        try:
            look_again = run(environment.enter(options.environment), now=options.now, request=request)
            status = 0
        except (ArchiveError, OSError) as error:
            logger.error("no base backup: %s", error)
            archive_status.note_failure(data, error, request)
        if archive_status.requested(data) or (status == 0 and (data.parent / WANTED).exists()):
            # It came while this backup was made, and needs another one.
            look_again = datetime.now(UTC)
        if options.next:
            options.next.write_text(str(int(look_again.timestamp())))
        return status


def run(variables: Mapping[str, str], *, now: bool, request: str = "") -> datetime:
    """Make a backup if it is this member's turn, or if there is a ``request``; returns when to look again. Raises
    ArchiveError."""
    members = cluster_members()
    archive = open_archive(variables)
    settings = settings_of(variables)
    contents = look(archive)
    turn = turn_of(
        connection.member_name(), members, variables.get("WALG_BACKUP_FROM_REPLICA"), first=not contents.backups
    )
    plan = decide(contents, _last_write(archive), settings.schedule, turn, datetime.now(UTC))
    wanted = connection.data().parent / WANTED
    at_once, began = now or bool(request) or wanted.exists(), time.time()
    if plan.make or at_once:
        try:
            with archive_status.telling_progress(connection.data()):
                make(archive, variables, members, full=at_once)
        except NotArchived:
            # It is stored, and another one would wait for its WAL, too.
            wanted.unlink(missing_ok=True)
            raise
        with suppress(FileNotFoundError):
            # WAL that was lost since then is missing after this backup, too.
            if wanted.stat().st_mtime <= began:
                wanted.unlink()
        # Only after a backup that is complete: without new ones the old ones are all there is.
        expire(archive, settings.retained)
        contents = look(archive)
    archive_status.note_backups(connection.data(), contents, request, settings.problem)
    return plan.look_again


def require_archive_mode() -> None:
    """Raises ServerError if the server archives nothing: a backup without its WAL cannot be restored."""
    try:
        connected = server.connect(make_conninfo(**connection.local()))
    except server.ServerError:
        # It has not started yet. If a backup is due, that reports it.
        return
    with connected as session:
        if session.execute("SHOW archive_mode").fetchone() == ("off",):
            raise server.ServerError("archive_mode is off, and without WAL no base backup can be restored")


def make(archive: Archive, variables: Mapping[str, str], members: Sequence[Mapping[str, Any]], *, full: bool) -> None:
    """A backup of this pod's server. Raises ArchiveError."""
    require_archive_mode()
    if variables.get("WALG_BACKUP_COMPRESSION_METHOD"):
        archive = open_archive({**variables, "WALG_COMPRESSION_METHOD": variables["WALG_BACKUP_COMPRESSION_METHOD"]})
    local = connection.local()
    leader = next((member for member in members if member["role"] in LEADERS), None)
    primary = make_conninfo(**{**local, "host": leader["host"], "port": str(leader["port"])}) if leader else ""
    wanted = replace(
        backup.policy_of(variables),
        primary=primary,
        replication=tuple(make_conninfo(**login) for login in connection.replication()),
    )
    backup.back_up(
        archive, connection.data(), make_conninfo(**local), replace(wanted, increments=0) if full else wanted
    )


def settings_of(variables: Mapping[str, str]) -> Settings:
    """A value that cannot be used deletes nothing and stops no backup. Pure but for the log."""
    problems, schedule, retained = [], numbers.USUAL_SCHEDULE, None
    try:
        wanted = numbers.schedule(variables)
        CronSim(wanted, datetime.now(UTC))
        schedule = wanted
    except ConfigurationError as error:
        problems.append(f"{error}. Until then {schedule} is used")
    except CronSimError as error:
        problems.append(f"{numbers.SCHEDULE} cannot be used ({error}). Until it is corrected, {schedule} is used")
    try:
        retained = numbers.number(variables, "BACKUP_NUM_TO_RETAIN")
    except ConfigurationError as error:
        problems.append(f"{error}. Until then all backups are kept")
    for problem in problems:
        logger.error("%s", problem)
    return Settings(schedule, retained, "; ".join(problems))


def expire(archive: Archive, number: int | None) -> None:
    """Delete what the archive no longer needs. ``number`` of backups and days, None for all. If the store refuses, the
    log names the reason, and everything stays."""
    if number is None:
        return
    policy = retention.Policy.of_number_to_retain(number)
    try:
        contents = look(archive)
        unsound = proof.unsound(archive, contents.backups)
        removal.remove(archive, contents, retention.expire(contents, policy, datetime.now(UTC), unsound))
        removal.remove_rubbish(archive, contents)
    except ArchiveError as error:
        logger.error("old backups stay in the archive: %s", error)


def decide(contents: Contents, last_write: datetime | None, schedule: str, turn: Turn, now: datetime) -> Plan:
    """Pure. ``last_write``: when an unfinished backup stored something last."""
    due, following = next(CronSim(schedule, now, reverse=True)), next(CronSim(schedule, now))
    # One that was made with a clock far ahead must not be the last one until that time.
    if any(due <= backup.started <= now + PATIENCE for backup in contents.backups):
        return Plan(False, following)
    is_being_made = last_write is not None and now - last_write < PATIENCE
    if not is_being_made and (turn is Turn.YES or (turn is Turn.IF_NOBODY_ELSE_DOES and now - due > PATIENCE)):
        return Plan(True, following)
    return Plan(False, min(following, now + (PATIENCE if contents.backups else SOON)))


def turn_of(name: str, members: Sequence[Mapping[str, Any]], from_replica: str | None, *, first: bool) -> Turn:
    """``first``: the archive has no backup yet. The primary makes that one, for there may be no replica for long.
    Pure."""
    leads = any(member["name"] == name and member["role"] in LEADERS for member in members)
    if first or choose_member(members, from_replica) == name:
        return Turn.YES if leads or not first else Turn.NO
    return Turn.IF_NOBODY_ELSE_DOES if leads and not is_on(from_replica or "") else Turn.NO


def choose_member(members: Sequence[Mapping[str, Any]], from_replica: str | None) -> str:
    """The member that makes the backup, empty for none. ``from_replica``: the contract's variable: on for replicas
    only, off for the primary only. Pure."""
    replicas = [
        (member["role"] != "replica", member["name"])
        for member in members
        if member["role"] in REPLICAS and member.get("state") == "streaming" and _lag(member) <= LAG
    ]
    leader = next((member["name"] for member in members if member["role"] in LEADERS), "")
    if from_replica is not None and not is_on(from_replica):
        return str(leader)
    if replicas:
        return str(min(replicas)[1])
    return "" if from_replica is not None else str(leader)


def _lag(member: Mapping[str, Any]) -> float:
    lag = member.get("lag")
    return lag if isinstance(lag, int) else float("inf")


def cluster_members() -> Sequence[Mapping[str, Any]]:
    """As this pod's Patroni sees them; none while it does not answer."""
    trusting = ssl.create_default_context()
    trusting.check_hostname, trusting.verify_mode = False, ssl.CERT_NONE
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trusting))
    try:
        with direct.open(f"{connection.rest_api()}/cluster", timeout=10) as answer:
            members: Sequence[Mapping[str, Any]] = json.load(answer)["members"]
    except (OSError, ValueError, KeyError):
        return ()
    return members


def _last_write(archive: Archive) -> datetime | None:
    """When an unfinished backup stored something last; None when there is none."""
    finished = {stored.name for stored in archive.store.folder(BACKUP_FOLDER).objects}
    folders = archive.store.folder(BACKUP_FOLDER).folders
    unfinished = [folder for folder in folders if f"{folder}{SENTINEL_SUFFIX}" not in finished]
    times = [stored.modified for folder in unfinished for stored in archive.store.tree(folder)]
    return max(times, default=None)

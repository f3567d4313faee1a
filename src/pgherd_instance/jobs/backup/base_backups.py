"""Scheduled base backups and their retention (spec instance 1.12, 1.13).

In every pod, the supervisor starts this program at the time that its last run scheduled. The program keeps no other
state: a backup is due if the archive has none since the last scheduled time. This also covers new clusters and
scheduled times at which no pod was running. It runs at least every hour, and when the archiver notices a change.
The leader takes a full backup if the newest one no longer restores the cluster (``soundness``).
Each run also uploads the cluster's manifest and the switches that its data has recorded, so that neither an edit nor a
rollback waits for the archive.

One member takes the backup. To spare the primary, this is a replica with little lag. Asynchronous replicas come first
and names break ties, so all pods choose the same one. If it does not start in time, the primary takes the backup.

A member runs this program only once at a time. So an unfinished backup in its own name was interrupted, and it need not
wait for that one.
"""

from __future__ import annotations

import argparse
import fcntl
import json
import logging
import os
import random
import ssl
import time
import urllib.request
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from enum import Enum
from functools import partial
from pathlib import Path
from typing import Any

from cronsim import CronSim, CronSimError
from psycopg import pq
from psycopg.conninfo import make_conninfo

from pgarchive import proof, server, switches, writers
from pgarchive.archive import Archive, backups, open_archive, read_contents
from pgarchive.archiver.disk import request_backup
from pgarchive.backup import backup
from pgarchive.backup.backup import NotArchived
from pgarchive.backup.draft import NoNewCheckpoint, maker_of
from pgarchive.codec.codec import Codec
from pgarchive.codec.key_variables import NO_KEY
from pgarchive.contents import Contents
from pgarchive.control_file import stored_identifier
from pgarchive.copy.state import request_comparison
from pgarchive.errors import ArchiveError, ConfigurationError, Refused
from pgarchive.expiry import earlier_versions, removal, renewal, retention
from pgarchive.names import BACKUP_DIRECTORY, SENTINEL_SUFFIX, BackupName
from pgarchive.ownership import description
from pgarchive.ownership.guard import NotOwner, require_owner
from pgarchive.store.concurrency import each
from pgarchive.survey import survey
from pgarchive.system import environment, numbers
from pgherd_instance.config import archive_updates
from pgherd_instance.config.environment import is_on
from pgherd_instance.generations import history
from pgherd_instance.jobs import promotion_report, restored_volume
from pgherd_instance.jobs.backup import archive_status, soundness
from pgherd_instance.jobs.backup.backup_attempts import Delayed, attempt
from pgherd_instance.jobs.copy import predecessor
from pgherd_instance.postgres import connection, written_by
from pgherd_instance.system import supervision
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.values import format_time

logger = logging.getLogger(__name__)

GRACE_PERIOD = timedelta(minutes=15)
"""Time that the primary waits for a replica to start. A backup that uploads nothing for this long is abandoned."""
SOON = timedelta(minutes=1)
CHECK_INTERVAL = timedelta(hours=1)
KEY_WARNING = timedelta(days=30)
"""Time before the expiry of the encryption key from which the status names it."""
MAX_LAG = 64 << 20
"""Maximum lag of a replica that takes a backup, in bytes."""
HELD = "Some expired backups stay, because a restore reads them"
REPLICAS = ("replica", "sync_standby", "quorum_standby")
LEADERS = ("leader", "standby_leader")


class Duty(Enum):
    """A member's responsibility for the next backup."""

    YES = "yes"
    FALLBACK = "as fallback"
    NO = "no"


class ServerNotReady(Exception):
    """A backup is due while this member's server is down or starting, as after the start of its pod."""


class TakenByAnother(Exception):
    """Another member has begun the scheduled backup too."""


@dataclass(frozen=True)
class Plan:
    """The decision to take a backup now or not, and the time of the next check."""

    make: bool
    next_check: datetime


@dataclass(frozen=True)
class Unfinished:
    """The times of the last uploads to unfinished backups: those of other writers, and those of this member."""

    of_others: datetime | None = None
    own: datetime | None = None


@dataclass(frozen=True)
class Settings:
    """Backup settings.

    ``retained`` is the number of backups and days to keep; None keeps all. ``problem`` describes invalid variables and
    their fallbacks.
    """

    schedule: str
    retained: int | None
    problem: str = ""


def main(arguments: Sequence[str]) -> int:
    """``--environment DIRECTORY --next FILE [--now]``. Return 1 if the backup failed."""
    parser = argparse.ArgumentParser(prog="postgres_backup.sh")
    parser.add_argument("--environment", type=Path, required=True, help="directory with the archive's variables")
    parser.add_argument("--next", type=Path, help="file that receives the time of the next run")
    parser.add_argument("--now", action="store_true", help="take a full backup on this member now")
    options, _ = parser.parse_known_args(arguments)
    os.nice(5)
    # The --next file is opened first, so that a promotion that removes it during this run causes another run.
    with options.environment.with_suffix(".lock").open("w") as lock, open(options.next or os.devnull, "a") as note:
        try:
            # The other run may only check the archive, so a user waits for it.
            fcntl.flock(lock, fcntl.LOCK_EX | (0 if options.now else fcntl.LOCK_NB))
        except BlockingIOError:
            logger.info("a base backup is already running")
            return 0
        next_check, status = datetime.now(UTC) + GRACE_PERIOD, 1
        data = connection.data()
        request = archive_status.requested(data)
        waiting = {""}
        layout = VolumeLayout(data)
        if options.next:
            layout.check_needed.unlink(missing_ok=True)
        try:
            next_check = run(options.environment, now=options.now, request=request)
            status = 0
        except ServerNotReady:
            logger.info("the base backup waits until PostgreSQL accepts connections")
            next_check = datetime.now(UTC) + SOON
        except TakenByAnother:
            logger.info("another member takes the base backup")
            # Both may have given way.
            next_check, status = datetime.now(UTC) + SOON * random.uniform(1, 3), 0
        except Delayed as delay:
            logger.error("%s", delay)
            next_check, waiting = delay.retry, {"", request}
        except (ArchiveError, OSError) as error:
            logger.error("base backup failed: %s", error)
            # A restart or a promotion may have interrupted the backup, and a takeover of the archive ends a conflict.
            is_interrupted = isinstance(error, server.ServerError) and archive_status.awaits_first_attempt(data)
            if is_interrupted or isinstance(error, NotOwner) or promotion_report.is_pending(data):
                next_check = datetime.now(UTC) + SOON
            archive_status.record_failure(data, error, request)
        is_needed = layout.check_needed.exists() or (status == 0 and layout.backup_needed.exists())
        if is_needed or archive_status.requested(data) not in waiting:
            # A request that arrived during this run needs another one.
            next_check = datetime.now(UTC)
        if options.next:
            note.truncate(0)
            note.write(str(int(next_check.timestamp())))
        supervision.wake(supervision.patroni_file())
        return status


def run(directory: Path, *, now: bool, request: str = "") -> datetime:
    """Take a backup if one is due on this member or was requested. ``directory`` has the archive's variables.

    Returns the time of the next check. Raises ArchiveError, or ServerNotReady unless a user waits for the result.
    """
    variables = environment.enter(directory)
    data, name, members = connection.data(), connection.member_name(), cluster_members()
    archive = open_archive(variables)
    require_owner(archive.store)
    promotion_report.compare(archive.wal, data, name)
    settings = settings_of(variables)
    errands = (
        partial(predecessor.check, variables, data),
        partial(_upload_records, archive, data),
        partial(_upload_manifest, archive, directory),
    )
    each(lambda errand: errand(), errands)
    request_comparison(variables)
    standby_leader = next((member["name"] for member in members if member["role"] == "standby_leader"), None)
    check = partial(soundness.check, archive, data, is_standby_leader=name == standby_leader)
    found, plan = None, Plan(True, next(CronSim(settings.schedule, datetime.now(UTC))))
    # On a replica, the first check only decides if a backup is due.
    if not ((now or request) and any(one["name"] == name and one["role"] in REPLICAS for one in members)):
        found = check()
        _act_on(found, archive, variables, is_leader=_is_leader(name, members))
        duty = duty_of(name, members, variables.get("WALG_BACKUP_FROM_REPLICA"), first=not found.contents.backups)
        plan = decide(found.contents, unfinished_backups(archive, name), settings.schedule, duty, datetime.now(UTC))
    at_once = now or bool(request) or VolumeLayout(data).backup_needed.exists()
    kept = ""
    if found is None or plan.make or at_once:
        if found:
            archive_status.record_check(data, found.for_status)
        if not (now or request or _server_accepts_connections()):
            raise ServerNotReady
        with _closing_gap(data), attempt(data, request, now=now), archive_status.reporting_progress(data):
            take_backup(archive, variables, members, full=at_once, keep=archive_status.is_to_keep(data, request))
        found = check(found.contents if found else None)
        soundness.note_backup(data, found)
        request_comparison(variables)
        # Expire only after a successful backup. While backups fail, the old ones are the only ones.
        remaining, kept = apply_retention(archive, found.contents, directory)
        found = replace(found, contents=remaining)
    problems = ". ".join(filter(None, (settings.problem, key_warning(archive.codec.key_expires, datetime.now(UTC)))))
    expires = key_expiry(archive.codec)
    archive_status.record_backups(data, found.for_status, request, settings=problems, kept=kept, key_expires=expires)
    # A primary that was restarting may still have a gap, and no promotion follows that would check it again.
    return min(plan.next_check, datetime.now(UTC) + (SOON if found.is_down else CHECK_INTERVAL))


def _act_on(found: soundness.Soundness, archive: Archive, variables: Mapping[str, str], *, is_leader: bool) -> None:
    """Carry out the leader's duties after a check."""
    data = connection.data()
    if found.wal:
        restored_volume.compare(variables, data, found.wal.timeline)
    if found.wal and not found.contents.backups:
        predecessor.record_kept_data(variables, data, found.wal.timeline)
    if found.wal or is_leader:
        renewal.renew_records(archive)
        _request_if_unsound(data, found)


def key_expiry(codec: Codec) -> str:
    """Return the tag's ``key_expires``; '' without a key."""
    if codec.key_expires is not None:
        return format_time(codec.key_expires)
    return "" if codec.fingerprint == NO_KEY else "never"


def key_warning(expires: datetime | None, now: datetime) -> str:
    """Describe an encryption key that has expired or will soon, or return ''."""
    if expires is None or expires > now + KEY_WARNING:
        return ""
    return (
        f"WALG_PGP_KEY {'expires' if expires > now else 'has expired'} on {expires:%Y-%m-%d}; pgherd keeps encrypting "
        "with it. To fix: extend the key and its subkeys in the Secret, and then delete the pods one at a time"
    )


def _upload_records(archive: Archive, data: Path) -> None:
    """Store what a restore must know about the data besides its backups and WAL."""
    switches.upload(archive.stores, history.read(data))
    history.upload_rollbacks(data, partial(switches.upload_unrecorded, archive.store))
    if recorded := written_by.read(data):
        writer = writers.Writer(recorded.version, recorded.since)
        writers.upload(archive.store, stored_identifier(data), writer)


def _upload_manifest(archive: Archive, directory: Path) -> None:
    """A bucket's policy that forbids this object, or its replacement, must not prevent a backup."""
    if described := archive_updates.noted_manifest(directory):
        try:
            description.store(archive.stores[-1], described)
        except Refused as error:
            logger.warning("the archive does not get the cluster's current manifest: %s", error)


def _request_if_unsound(data: Path, found: soundness.Soundness) -> None:
    reason = found.why_full_backup
    if reason and not VolumeLayout(data).backup_needed.exists() and not soundness.is_futile(data, found):
        request_backup(data, reason)


@contextmanager
def _closing_gap(data: Path) -> Iterator[None]:
    """Withdraw the request for a backup once this block has stored one."""
    marker, began = VolumeLayout(data).backup_needed, time.time()
    try:
        yield
    except NotArchived:
        # The backup is stored. Another one would also have to wait for its WAL.
        marker.unlink(missing_ok=True)
        raise
    with suppress(FileNotFoundError):
        # This backup does not cover WAL that was lost after it began.
        if marker.stat().st_mtime <= began:
            marker.unlink()


def _server_accepts_connections() -> bool:
    """True even if it would refuse the login. The backup then fails and reports why."""
    return pq.PGconn.ping(make_conninfo(**connection.local()).encode()) == pq.Ping.OK


def require_archive_mode() -> None:
    """Raise ServerError if ``archive_mode`` is off: a backup cannot be restored without its WAL."""
    try:
        connected = server.connect(make_conninfo(**connection.local()))
    except server.ServerError:
        # The server has not started yet. The backup itself reports that.
        return
    with connected as session:
        if session.execute("SHOW archive_mode").fetchone() == ("off",):
            raise server.ServerError("archive_mode is off, and without WAL no base backup can be restored")


def take_backup(
    archive: Archive,
    variables: Mapping[str, str],
    members: Sequence[Mapping[str, Any]],
    *,
    full: bool,
    keep: bool = False,
) -> None:
    """Back up this pod's server. ``keep`` makes the backup permanent. Raises ArchiveError."""
    require_archive_mode()
    if variables.get("WALG_BACKUP_COMPRESSION_METHOD"):
        archive = open_archive({**variables, "WALG_COMPRESSION_METHOD": variables["WALG_BACKUP_COMPRESSION_METHOD"]})
    local = connection.local()
    leader = next((member for member in members if member["role"] in LEADERS), None)
    primary = make_conninfo(**{**local, "host": leader["host"], "port": str(leader["port"])}) if leader else ""
    policy = backup.policy_of(variables)
    policy = replace(
        policy,
        copy=replace(policy.copy, maker=connection.member_name(), permanent=keep),
        primary=primary,
        replication=tuple(make_conninfo(**login) for login in connection.replication()),
    )
    policy = replace(policy, increments=0) if full else giving_way(policy, archive, settings_of(variables).schedule)
    try:
        backup.back_up(archive, connection.data(), make_conninfo(**local), policy)
    except NoNewCheckpoint:
        if full or leader is None or leader["role"] != "standby_leader":
            raise
        logger.info("no base backup is needed: the source has been quiet since the last one")


def giving_way(policy: backup.Policy, archive: Archive, schedule: str) -> backup.Policy:
    """Return a policy whose backup raises TakenByAnother if it is no longer due.

    Members can decide at the same time. Each decides again after its claim, so at least one sees the other.
    """

    def decide_again(name: BackupName) -> None:
        unfinished = unfinished_backups(archive, maker_of(archive, name.directory))
        if not decide(Contents(backups(archive)), unfinished, schedule, Duty.YES, datetime.now(UTC)).make:
            raise TakenByAnother

    return replace(policy, copy=replace(policy.copy, after_claim=decide_again))


def settings_of(variables: Mapping[str, str]) -> Settings:
    """Parse the settings. An invalid value is logged; it neither deletes nor prevents a backup."""
    problems, schedule, retained = [], numbers.DEFAULT_SCHEDULE, None
    try:
        desired = numbers.schedule(variables)
        CronSim(desired, datetime.now(UTC))
        schedule = desired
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


def apply_retention(archive: Archive, contents: Contents, directory: Path) -> tuple[Contents, str]:
    """Like :func:`expire`, for all major versions.

    It reads the variables in ``directory`` again, because the retention may have been raised during a long backup.
    """
    variables = environment.read(directory)
    retained = settings_of(variables).retained
    remaining, kept = expire(archive, contents, retained)
    return remaining, ". ".join(filter(None, (kept, expire_earlier_versions(variables, remaining, retained))))


def expire(archive: Archive, contents: Contents, number: int | None) -> tuple[Contents, str]:
    """Apply the retention, and return what is left. It keeps ``number`` backups and days, or everything for None.

    If the store refuses or a restore holds them, the backups stay, and the second result says why.
    """
    if number is None:
        return contents, ""
    policy = retention.Policy.of_number_to_retain(number)
    try:
        deletion = retention.expire(contents, policy, datetime.now(UTC), proof.passed(archive, contents.backups))
        with suppress(Refused):
            removal.remove_garbage(archive, contents)
        deleted = removal.remove(archive, contents, deletion, retention.store_time(contents, datetime.now(UTC)))
    except ArchiveError as error:
        logger.error("cannot delete expired backups: %s", error)
        return survey(archive, read_contents(archive)), f"Some expired backups cannot be deleted: {error}"
    return retention.remaining(contents, deleted), "" if deleted == deletion else HELD


def expire_earlier_versions(variables: Mapping[str, str], current: Contents, number: int | None) -> str:
    """Apply the retention to earlier major versions if the user has agreed. Return why expired backups stay, or ''."""
    if number is None:
        return ""
    policy, now = retention.Policy.of_number_to_retain(number), retention.store_time(current, datetime.now(UTC))
    is_agreed, kept = is_on(variables.get(earlier_versions.CONSENT, "")), []
    try:
        for archive, contents, deletion in earlier_versions.expired(variables, current, policy):
            if not is_agreed or removal.remove(archive, contents, deletion, now) != deletion:
                kept.append(str(archive.major))
    except ArchiveError as error:
        logger.error("cannot apply the retention to earlier versions: %s", error)
        return f"Expired backups of earlier versions cannot be deleted: {error}" if is_agreed else ""
    until = "no restore reads them" if is_agreed else "you set spec.backup.expireEarlierVersions"
    return f"The expired backups of PostgreSQL {', '.join(kept)} stay until {until}" if kept else ""


def decide(contents: Contents, unfinished: Unfinished, schedule: str, duty: Duty, now: datetime) -> Plan:
    """Decide if this member takes a backup now."""
    due, following = next(CronSim(schedule, now, reverse=True)), next(CronSim(schedule, now))
    # Ignore backups dated in the future. A wrong clock must not suspend backups until that date.
    if any(due <= backup.started <= now + GRACE_PERIOD for backup in contents.backups):
        return Plan(False, following)
    # Only the primary takes the first backup. If it finds an unfinished one, a restart has interrupted that.
    is_running = bool(contents.backups) and _is_recent(unfinished.of_others, now)
    if not is_running and (duty is Duty.YES or (duty is Duty.FALLBACK and now - due > GRACE_PERIOD)):
        return Plan(True, following)
    # A replica that has just returned gets its duty back once it streams.
    is_urgent = not contents.backups or (_is_recent(unfinished.own, now) and not is_running)
    return Plan(False, min(following, now + (SOON if is_urgent else GRACE_PERIOD)))


def _is_recent(upload: datetime | None, now: datetime) -> bool:
    return upload is not None and now - upload < GRACE_PERIOD


def duty_of(name: str, members: Sequence[Mapping[str, Any]], from_replica: str | None, *, first: bool) -> Duty:
    """Return the responsibility of member ``name``.

    ``first`` means that the archive has no backup yet. The primary takes that one, because replicas may come much
    later.
    """
    is_leader = _is_leader(name, members)
    if first or choose_member(members, from_replica) == name:
        return Duty.YES if is_leader or not first else Duty.NO
    return Duty.FALLBACK if is_leader and not is_on(from_replica or "") else Duty.NO


def _is_leader(name: str, members: Sequence[Mapping[str, Any]]) -> bool:
    return any(member["name"] == name and member["role"] in LEADERS for member in members)


def choose_member(members: Sequence[Mapping[str, Any]], from_replica: str | None) -> str:
    """Return the name of the member that takes the backup, or '' if none qualifies.

    ``from_replica`` is ``WALG_BACKUP_FROM_REPLICA``: on allows only replicas, off only the primary.
    """
    replicas = [
        (member["role"] != "replica", member["name"])
        for member in members
        if member["role"] in REPLICAS and member.get("state") == "streaming" and _lag(member) <= MAX_LAG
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
    """Return the members as this pod's Patroni sees them, or none if it is unreachable."""
    trusting = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trusting.check_hostname, trusting.verify_mode = False, ssl.CERT_NONE
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trusting))
    try:
        with direct.open(f"{connection.rest_api()}/cluster", timeout=10) as answer:
            members: Sequence[Mapping[str, Any]] = json.load(answer)["members"]
    except (OSError, ValueError, KeyError):
        return ()
    return members


def unfinished_backups(archive: Archive, member: str) -> Unfinished:
    """Find out when ``member`` and other writers last added to a backup that has no sentinel."""
    listing = archive.store.listing(BACKUP_DIRECTORY)
    finished = {stored.name for stored in listing.objects}
    own: list[datetime] = []
    of_others: list[datetime] = []
    for directory in listing.directories:
        if f"{directory}{SENTINEL_SUFFIX}" not in finished:
            uploads = own if maker_of(archive, directory) == member else of_others
            uploads.extend(stored.modified for stored in archive.store.tree(directory))
    return Unfinished(max(of_others, default=None), max(own, default=None))

"""Verbs for base backups: ``backup``, ``restore``, ``list``, ``window``, ``verify``, ``delete``."""

from __future__ import annotations

import argparse
import json
import shlex
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pgarchive.archive import Archive
    from pgarchive.choose import Target, Window
    from pgarchive.commands import Verbs
    from pgarchive.contents import Contents
    from pgarchive.expiry.retention import Deletion
    from pgarchive.sentinel import Backup

REFUSED = 2
"""Exit status if the request is impossible and nothing was done."""


def at_least(least: int) -> Callable[[str], int]:
    """Return the type of an option that is a whole number."""

    def number(text: str) -> int:
        if int(text) < least:
            raise argparse.ArgumentTypeError(f"is {text}; write {least} or more")
        return int(text)

    return number


def add(verbs: Verbs) -> None:
    _add_backup(verbs)
    _add_restore(verbs)
    listing = verbs.add_parser("list", help="show the base backups")
    listing.add_argument("--json", action="store_true", help="print JSON")
    listing.set_defaults(run=show)
    window = verbs.add_parser("window", help="show the recovery windows")
    window.add_argument("--timeline", type=int, help="timeline (default: the latest)")
    window.add_argument("--json", action="store_true", help="print JSON")
    window.set_defaults(run=show_windows)
    check = verbs.add_parser("verify", help="read backups and verify their checksums")
    check.add_argument("names", nargs="*", metavar="BACKUP", help="backups to verify (default: the latest)")
    check.add_argument("--all", action="store_true", help="verify all backups")
    check.set_defaults(run=verify)
    delete = verbs.add_parser("delete", help="delete expired backups and WAL")
    delete.add_argument(
        "--keep", type=at_least(1), metavar="N", help="keep N backups and N days (default: BACKUP_NUM_TO_RETAIN)"
    )
    delete.add_argument("--days", type=at_least(0), help="keep this many days")
    delete.add_argument("--earlier-versions", action="store_true", help="include those of earlier major versions")
    delete.add_argument("--confirm", action="store_true", help="delete instead of only listing")
    delete.set_defaults(run=expire)


def _add_backup(verbs: Verbs) -> None:
    backup = verbs.add_parser("backup", help="take a base backup", description="Connects using libpq's PG* variables.")
    backup.add_argument("data", type=Path, help="the server's data directory")
    backup.add_argument("--full", action="store_true", help="take a full backup, not an incremental one")
    backup.add_argument("--permanent", action="store_true", help="exempt the backup from retention")
    backup.add_argument("--primary", default="", metavar="CONNINFO", help="the primary, when backing up a replica")
    backup.add_argument("--wait", type=float, default=600, metavar="SECONDS", help="time to wait for WAL archiving")
    backup.set_defaults(run=make)


def _add_restore(verbs: Verbs) -> None:
    parser = verbs.add_parser("restore", help="restore a data directory to a point in time")
    parser.add_argument("data", type=Path, help="the new data directory: absent or empty")
    target = parser.add_mutually_exclusive_group()
    target.add_argument("--at", metavar="TIME", help="such as '2026-12-16 13:57:40 Europe/Berlin'")
    target.add_argument("--lsn", help="a position in the WAL, such as 0/30020F0")
    target.add_argument("--name", default="", help="a restore point")
    target.add_argument("--transaction", type=int, metavar="ID")
    target.add_argument("--immediate", action="store_true", help="as soon as the newest backup is consistent")
    parser.add_argument("--backup", default="", help="start from this backup (default: the newest sound one)")
    parser.add_argument("--before", action="store_true", help="stop just before the target, not just after it")
    parser.add_argument("--timeline", type=int, help="timeline (default: the latest)")
    parser.add_argument(
        "--tablespace",
        action="append",
        default=[],
        metavar="OID=DIR",
        help="relocate a tablespace (repeatable)",
    )
    parser.add_argument(
        "--action", choices=("promote", "pause", "shutdown"), default="promote", help="action at the recovery target"
    )
    parser.add_argument("--dry-run", action="store_true", help="show what would be restored")
    parser.set_defaults(run=restore)


def make(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    from pgarchive.archive import open_archive
    from pgarchive.backup.backup import back_up, policy_of

    policy = replace(policy_of(variables), primary=options.primary, wait=options.wait)
    if options.full:
        policy = replace(policy, increments=0)
    if options.permanent:
        policy = replace(policy, copy=replace(policy.copy, permanent=True))
    made = back_up(open_archive(variables), options.data, "", policy)
    sys.stdout.write(f"{made.name}\n")
    return 0


def restore(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    from pgarchive import holds, recovery, target_search
    from pgarchive.archive import open_archive, read_contents
    from pgarchive.choose import Impossible
    from pgarchive.restore import fallback
    from pgarchive.restore import restore as restoring

    archive = open_archive(variables)
    target, contents = target_of(options), read_contents(archive)
    answer = target_search.find(archive, contents, target)
    if isinstance(answer, Impossible):
        sys.stderr.write(f"pgarchive: {answer}\n")
        return REFUSED
    choice, limit = answer
    sys.stdout.write(f"{' + '.join(backup.name for backup in choice.chain)}, then WAL up to {target}\n")
    if not options.dry_run:
        places = {oid: Path(directory) for oid, _, directory in (text.partition("=") for text in options.tablespace)}
        how = restoring.Options(places, restoring.threads_of(variables))
        with holds.holding(archive.store, contents, choice.chain, holds.REPLAY) as hold:
            choice, limit = fallback.restore(
                archive, contents, target, answer, options.data, replace(how, before_fallback=hold.cover)
            )
        command = f"{shlex.quote(sys.executable)} -m pgarchive wal-fetch %f %p"
        recovery.write(options.data, recovery.settings(choice, limit, command, options.action))
    sys.stdout.write(f"{choice.report}\n")
    return 0


def target_of(options: argparse.Namespace) -> Target:
    """Parse the recovery target. Raises ConfigurationError for an invalid LSN or a time without a zone."""
    from pgarchive.choose import Target
    from pgarchive.errors import ConfigurationError
    from pgjobs.values import parse_lsn

    try:
        return Target(
            time=parse_time(options.at) if options.at else None,
            lsn=parse_lsn(options.lsn) if options.lsn else None,
            name=options.name,
            transaction=options.transaction,
            immediate=options.immediate,
            timeline=options.timeline,
            inclusive=not options.before,
            backup=options.backup,
        )
    except ValueError as error:
        raise ConfigurationError("the target", f"cannot be read ({error})", "see pgarchive restore --help") from None


def parse_time(text: str) -> datetime:
    """``2026-12-16 13:57:40 Europe/Berlin``, or with an offset such as +01:00. Raises ValueError."""
    from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

    timestamp, _, zone = text.rpartition(" ")
    if "/" in zone or zone.isalpha():
        try:
            return datetime.fromisoformat(timestamp).replace(tzinfo=ZoneInfo(zone))
        except (ZoneInfoNotFoundError, IsADirectoryError):
            raise ValueError(f"unknown time zone {zone}") from None
    time = datetime.fromisoformat(text)
    if time.tzinfo is None:
        raise ValueError(f"{text} has no time zone, such as UTC, Europe/Berlin or +01:00")
    return time


def show(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    from pgarchive.archive import backups, open_archive
    from pgarchive.store import SHORT_PATIENCE

    archive = open_archive(variables, SHORT_PATIENCE)
    if options.json:
        json.dump(described(archive), sys.stdout, indent=2)
        sys.stdout.write("\n")
        return 0
    for backup in backups(archive):
        kind = f"increment {backup.parent.count}" if backup.parent else "full"
        size = f"{backup.compressed_size / 1e6:,.1f} MB"
        pinned = "  permanent" if backup.permanent else ""
        sys.stdout.write(f"{backup.finished:%Y-%m-%d %H:%M:%S %Z}  {kind:<12} {size:>14}  {backup.name}{pinned}\n")
    return 0


def described(archive: Archive, stored: Sequence[Backup] = ()) -> list[Mapping[str, Any]]:
    """Describe all base backups and their restore tests, oldest first. ``stored`` saves listing them again."""
    from pgarchive import proof
    from pgarchive.archive import backups
    from pgarchive.store.concurrency import each

    stored = stored or backups(archive)
    proofs = each(lambda backup: proof.read(archive, backup.name), stored)
    entries = [
        {**describe(backup), "proof": found and found.document} for backup, found in zip(stored, proofs, strict=True)
    ]
    if stored and not proofs[-1] and (reason := proof.why_not_tested(archive, stored[-1].name)):
        entries[-1]["notTested"] = reason
    return list(entries)


def describe(backup: Backup) -> Mapping[str, Any]:
    """Describe a backup for JSON output. LSNs use PostgreSQL's format; sizes are in bytes."""
    from pgarchive import data_size
    from pgjobs.values import format_lsn

    return {
        "name": backup.name,
        "started": backup.started.isoformat(),
        "finished": backup.finished.isoformat(),
        "startLsn": format_lsn(backup.start_lsn),
        "finishLsn": format_lsn(backup.finish_lsn),
        "timeline": backup.timeline,
        "parent": backup.parent.name if backup.parent else None,
        "noIncrement": backup.no_increment,
        "corruptPages": list(backup.corrupt_pages),
        "permanent": backup.permanent,
        "serverVersion": backup.server_version,
        "systemIdentifier": str(backup.system_identifier),
        "dataSize": data_size.recorded(backup) or None,
        "uncompressedSize": backup.uncompressed_size,
        "compressedSize": backup.compressed_size,
    }


def show_windows(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    from pgarchive.archive import open_archive
    from pgarchive.store import SHORT_PATIENCE

    possible = _windows(open_archive(variables, SHORT_PATIENCE), options.timeline)
    if options.json:
        json.dump([describe_window(window) for window in possible], sys.stdout, indent=2)
        sys.stdout.write("\n")
    elif not possible:
        sys.stdout.write("no point in time can be restored\n")
    else:
        for window in possible:
            sys.stdout.write(f"any time from {window.start:%Y-%m-%d %H:%M:%S} to {window.end:%Y-%m-%d %H:%M:%S %Z}\n")
    return 0


def _windows(archive: Archive, timeline: int | None) -> Sequence[Window]:
    """Return the recovery windows of one timeline, or of all generations."""
    from pgarchive.archive import read_contents
    from pgarchive.choose import all_windows, windows
    from pgarchive.survey import survey

    contents = survey(archive, read_contents(archive), timeline)
    return all_windows(contents) if timeline is None else windows(contents, contents.timeline(timeline))


def describe_window(window: Window) -> Mapping[str, Any]:
    """Describe a recovery window for JSON output."""
    from pgjobs.values import format_lsn

    return {
        "start": window.start.isoformat(),
        "end": window.end.isoformat(),
        "startLsn": format_lsn(window.start_lsn),
        "endLsn": format_lsn(window.end_lsn),
        **({"missing": window.missing} if window.missing else {}),
        **({"kept": True} if window.kept else {}),
    }


def verify(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    from pgarchive.archive import open_archive, read_contents
    from pgarchive.errors import Missing
    from pgarchive.restore.restore import threads_of
    from pgarchive.restore.verify import problems

    archive = open_archive(variables)
    contents = read_contents(archive)
    unknown = [name for name in options.names if name not in contents.by_name]
    if unknown or not contents.backups:
        raise Missing(f"{archive.store} has no backup {' '.join(unknown)}".rstrip())
    chosen = [contents.by_name[name] for name in options.names] or list(
        contents.backups if options.all else contents.backups[-1:]
    )
    unlisted = () if options.names else contents.damaged_sentinels
    sys.stdout.writelines(f"{problem}\n" for problem in unlisted)
    healthy = not unlisted
    for backup in chosen:
        found = problems(archive, contents, backup, threads_of(variables))
        healthy = healthy and not found
        sys.stdout.write("".join(f"{problem}\n" for problem in found) or f"{backup.name}: as it was written\n")
    return 0 if healthy else 1


def expire(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    from pgarchive import proof, survey
    from pgarchive.archive import open_archive, read_contents
    from pgarchive.expiry import earlier_versions, removal, retention
    from pgarchive.system import numbers

    archive = open_archive(variables)
    number = options.keep or numbers.number(variables, "BACKUP_NUM_TO_RETAIN")
    policy = retention.Policy.of_number_to_retain(number)
    if options.days is not None:
        policy = replace(policy, window=timedelta(days=options.days))
    contents = survey.survey(archive, read_contents(archive))
    deletion = retention.expire(contents, policy, datetime.now(UTC), proof.passed(archive, contents.backups))
    delete_unheld(archive, contents, deletion, confirm=options.confirm)
    if options.confirm:
        removal.remove_garbage(archive, contents)
    for earlier, listed, expired in earlier_versions.expired(variables, contents, policy):
        if options.earlier_versions:
            sys.stdout.write(f"PostgreSQL {earlier.major}:\n")
            delete_unheld(earlier, listed, expired, confirm=options.confirm)
        else:
            sys.stdout.write(
                f"the backups of PostgreSQL {earlier.major} have expired; --earlier-versions includes them\n"
            )
    return 0


def delete_unheld(archive: Archive, contents: Contents, deletion: Deletion, *, confirm: bool) -> None:
    """Print the deletion, and carry it out with ``confirm``."""
    from pgarchive.expiry import removal

    free = removal.unheld(archive, contents, deletion)
    sys.stdout.writelines(f"held by a restore: {name}\n" for name in deletion.backups if name not in free.backups)
    show_deletion(free, done=confirm)
    if confirm:
        removal.remove(archive, contents, free)


def show_deletion(deletion: Deletion, *, done: bool) -> None:
    verb = "deleting" if done else "would delete (--confirm does it)"
    for name in deletion.backups:
        sys.stdout.write(f"{verb}: {name}\n")
    if deletion.segments:
        sys.stdout.write(f"{verb}: {len(deletion.segments)} WAL files up to {max(deletion.segments)}\n")
    if not deletion.backups and not deletion.segments:
        sys.stdout.write("nothing to delete\n")

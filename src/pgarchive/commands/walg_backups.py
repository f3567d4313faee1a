"""WAL-G commands for base backups. Options that only concern speed are accepted and have no effect."""

from __future__ import annotations

import argparse
import json
import sys
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pgarchive.commands.backups import delete_unheld, show_deletion

if TYPE_CHECKING:
    from pgarchive.commands import Verbs
    from pgarchive.contents import Contents
    from pgarchive.expiry.retention import Deletion
    from pgarchive.sentinel import Backup

LATEST = "LATEST"


def add(calls: Verbs) -> None:
    push = calls.add_parser("backup-push")
    push.add_argument("data", type=Path)
    push.add_argument("--full", "-f", action="store_true")
    push.add_argument("--permanent", "-p", action="store_true")
    push.add_argument("--add-user-data", type=json.loads, metavar="JSON")
    push.set_defaults(run=backup_push)
    fetch = calls.add_parser("backup-fetch")
    fetch.add_argument("data", type=Path)
    fetch.add_argument("name")
    for option in ("--reverse-unpack", "--skip-redundant-tars"):
        fetch.add_argument(option, action="store_true")
    fetch.set_defaults(run=backup_fetch)
    listing = calls.add_parser("backup-list")
    for option in ("--json", "--detail", "--pretty"):
        listing.add_argument(option, action="store_true")
    listing.set_defaults(run=backup_list)
    delete = calls.add_parser("delete")
    delete.add_argument("what", choices=("retain", "before", "target", "everything"))
    delete.add_argument("words", nargs="*", help="[FULL | FIND_FULL | FORCE] [number, backup or time]")
    delete.add_argument("--confirm", action="store_true")
    delete.add_argument("--use-sentinel-time", action="store_true")
    delete.set_defaults(run=delete_backups)


def backup_push(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    from pgarchive.archive import open_archive
    from pgarchive.backup.backup import back_up, policy_of

    # WAL-G takes incremental backups only if this variable enables them.
    policy = policy_of({"WALG_DELTA_MAX_STEPS": "0", **variables})
    copy = replace(policy.copy, permanent=options.permanent, user_data=options.add_user_data or policy.copy.user_data)
    increments = 0 if options.full else policy.increments
    back_up(open_archive(variables), options.data, "", replace(policy, increments=increments, copy=copy))
    return 0


def backup_fetch(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    """Restore the files only. The caller writes its own recovery settings."""
    from pgarchive import holds
    from pgarchive.archive import open_archive, read_contents
    from pgarchive.errors import Missing
    from pgarchive.restore import restore
    from pgarchive.survey import survey_backups

    archive = open_archive(variables)
    contents = read_contents(archive)
    if any(map(contents.distrust_of, contents.backups)):
        contents = replace(contents, of_walg=survey_backups(archive, contents).of_walg)
    name = _latest(contents).name if options.name == LATEST and contents.backups else options.name
    backup = contents.by_name.get(name)
    chain = contents.chain(backup) if backup else None
    if chain is None:
        raise Missing(f"{archive.store} has no backup {name}, or its chain is incomplete")
    if distrust := contents.distrust_of(chain[-1]):
        sys.stderr.write(f"the data may be corrupt: {distrust}\n")
    with holds.holding(archive.store, contents, chain, holds.REPLAY):
        restore.restore(archive, chain, options.data, restore.Options(threads=restore.threads_of(variables)))
    return 0


def _latest(contents: Contents) -> Backup:
    """Return the newest backup. If it is not trusted, prefer one from which the WAL leads to the same data."""
    from pgarchive.choose import Choice, Target, choose

    newest = contents.backups[-1]
    if not contents.distrust_of(newest):
        return newest
    choice = choose(contents, Target(lsn=newest.finish_lsn, timeline=newest.timeline))
    return choice.chain[-1] if isinstance(choice, Choice) else newest


def backup_list(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    from pgarchive.archive import backups, open_archive
    from pgarchive.store import SHORT_PATIENCE

    stored = backups(open_archive(variables, SHORT_PATIENCE))
    if options.json:
        json.dump(
            [_entry(backup, options.detail) for backup in stored], sys.stdout, indent=4 if options.pretty else None
        )
        sys.stdout.write("\n")
        return 0
    rows = [tuple(_entry(backup, False).values()) for backup in stored]
    rows.insert(0, ("backup_name", "modified", "wal_file_name", "storage_name"))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        sys.stdout.write(" ".join(value.ljust(width) for value, width in zip(row, widths, strict=True)).rstrip() + "\n")
    return 0


def _entry(backup: Backup, detail: bool) -> Mapping[str, Any]:
    from pgarchive import sentinel
    from pgarchive.names import BackupName
    from pgjobs.values import format_time

    entry = {
        "backup_name": backup.name,
        "time": format_time(backup.finished),
        "wal_file_name": BackupName.parse(backup.name).start,
        "storage_name": "default",
    }
    return {**entry, **json.loads(sentinel.metadata(backup))} if detail else entry


def delete_backups(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    from pgarchive.archive import open_archive, read_contents
    from pgarchive.errors import ConfigurationError
    from pgarchive.expiry import removal
    from pgarchive.locate import LATEST

    archive = open_archive(variables)
    contents = read_contents(archive)
    deletion = deletion_of(contents, options.what, options.words)
    if options.what != "everything":
        delete_unheld(archive, contents, deletion, confirm=options.confirm)
        return 0
    if "FORCE" not in options.words and removal.unheld(archive, contents, deletion) != deletion:
        raise ConfigurationError(
            "the archive", "is being read by a restore", "delete everything FORCE deletes it anyway"
        )
    show_deletion(deletion, done=options.confirm)
    if options.confirm:
        removal.remove(archive, contents, deletion, now=LATEST)
    return 0


def deletion_of(contents: Contents, what: str, words: Sequence[str]) -> Deletion:
    """Compute the effect of a WAL-G ``delete`` command.

    Chains stay complete with or without FIND_FULL. Raises Missing, ConfigurationError.
    """
    from pgarchive.errors import ConfigurationError
    from pgarchive.expiry.retention import Deletion, keep, restorable

    modifier = next((word for word in words if word in ("FULL", "FIND_FULL", "FORCE")), "")
    value = next((word for word in words if word != modifier), "")
    if what == "everything":
        if modifier != "FORCE" and any(backup.permanent for backup in contents.backups):
            raise ConfigurationError(
                "the archive", "has permanent backups", "delete everything FORCE deletes them, too"
            )
        newest_first = sorted(contents.backups, key=lambda backup: backup.finished, reverse=True)
        return Deletion(tuple(backup.name for backup in newest_first), tuple(sorted(contents.segments)))
    if what == "retain":
        if not value.isdecimal() or int(value) < 1:
            raise ConfigurationError("delete retain", f"got {value!r}", "give the number of backups to keep")
        counted = [backup for backup in restorable(contents) if not (backup.parent and modifier == "FULL")]
        if len(counted) < int(value):
            return Deletion()
        oldest = counted[int(value) - 1]
        return keep(contents, [backup for backup in contents.backups if backup.finished >= oldest.finished])
    if what == "before":
        limit = contents.by_name[value].finished if value in contents.by_name else _time(value)
        return keep(contents, [backup for backup in contents.backups if backup.finished >= limit])
    return _one_with_increments(contents, value, whole_chain=modifier == "FIND_FULL")


def _time(text: str) -> datetime:
    from pgarchive.errors import Missing

    try:
        return datetime.fromisoformat(text).astimezone()
    except ValueError:
        raise Missing(f"{text!r} is neither a backup of the archive nor a time") from None


def _one_with_increments(contents: Contents, name: str, *, whole_chain: bool) -> Deletion:
    from pgarchive.errors import Missing
    from pgarchive.expiry.retention import Deletion

    backup = contents.by_name.get(name)
    if backup is None:
        raise Missing(f"the archive has no backup {name!r}")
    root = backup.parent.full if whole_chain and backup.parent else name
    chains = [chain for chain in map(contents.chain, contents.backups) if chain]
    gone = [chain[-1] for chain in chains if root in [member.name for member in chain]]
    gone.sort(key=lambda member: member.finished, reverse=True)
    return Deletion(tuple(member.name for member in gone) or (name,))

"""``pgherd backups``: the base backups and recovery windows in the archives of existing and deleted clusters."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import Format
from pgherd.cli.selection import ClusterSelection
from pgherd.client.recovery.archive import Window
from pgherd.client.recovery.backups import ClusterBackups, CopyBackups, cluster_backups, fleet_backups
from pgherd.client.recovery.base_backups import BaseBackup, OtherVersion
from pgherd.client.recovery.deleted import DeletedArchive, Owner, deleted_archives, purpose_of
from pgherd.client.recovery.kept_backups import release_backup
from pgherd.client.views.members import readable
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError

UNKNOWN_OWNER = "the owner is unknown: this may be a running cluster of another namespace"
SEARCHED = "only the operator's bucket is searched, and the stores of clusters that pgherd has deleted"


async def show(invocation: Invocation, name: str, form: Format) -> None:
    """Print base backups and recovery windows. Raises PgherdError if there is no archive."""
    async with invocation.session() as session:
        resource = await find(session, name, for_backups=True)
        output.result(await cluster_backups(session, resource, _print_only_copy), form, _print_cluster)


async def show_fleet(invocation: Invocation, selection: ClusterSelection, form: Format) -> None:
    """Print a line for each cluster. Raises PgherdError afterwards if an archive could not be read."""
    async with invocation.session() as session:
        clusters = await fleet_backups(session, await selection.require(session))
    output.result(clusters, form, _print_fleet)
    if failed := [f"{one.namespace}/{one.name}: {one.error}" for one in clusters if one.error]:
        raise PgherdError("\n".join(failed))


async def show_deleted(invocation: Invocation, name: str, form: Format, *, everywhere: bool) -> None:
    """Print the archives without a cluster. Raises PgherdError if a ``name`` has none."""
    output.note(SEARCHED)
    async with invocation.session() as session:
        archives = await deleted_archives(session, name, everywhere=everywhere)
    if archives or form.for_programs:
        output.result(archives, form, _print_namesakes if name and not everywhere else _print_deleted)
    elif name:
        raise PgherdError(f"no archive of a deleted cluster {session.namespace}/{name} was found")
    else:
        output.say(f"no archives of deleted clusters {'anywhere' if everywhere else f'in {session.namespace}'}")


async def release(invocation: Invocation, name: str, backup: str, form: Format, *, yes: bool) -> None:
    """Hand a kept backup back to the retention, after a question."""
    async with invocation.session() as session:
        await find(session, name)
        loss = "If it is older than the retention, it is deleted within a day."
        confirm(f"Release {backup} of {session.namespace}/{name} on {session.server}? {loss}", yes=yes)
        released = await release_backup(session, name, backup)
    output.result(
        released, form, lambda _: output.say(f"{backup} is no longer kept, and expires like any other backup")
    )


def _print_cluster(cluster: ClusterBackups) -> None:
    if cluster.is_recovering:
        _print_recovering(cluster)
        return
    _print_backups(cluster.backups)
    for warning in cluster.warnings:
        output.say(warning)
    _print_restorable(cluster)
    version = (cluster.backups[-1].server_version or 0) // 10000 if cluster.backups else 0
    for other in cluster.other_versions:
        _print_other(other)
        if other.version < version and not cluster.expires_earlier_versions:
            size = readable(sum(backup.compressed_size for backup in other.backups))
            output.say(f"  its backups ({size}) and WAL stay until you set spec.backup.expireEarlierVersions")
    if cluster.copy is not None:
        _print_copy(cluster.copy)
    output.say(f"uid of this archive, for spec.clone.uid: {cluster.uid}")


def _print_restorable(cluster: ClusterBackups) -> None:
    if cluster.restorable is None:
        output.say("the recovery window is unknown: only pods with pgherd's image report it")
        return
    _print_windows(cluster.restorable, cluster.backups, has_others=bool(cluster.other_versions))
    if cluster.restorable and not cluster.problems:
        output.say("later WAL is still on the members; a restore archives it first")
        if cluster.lag:
            output.say(cluster.lag)
    for problem in cluster.problems:
        output.say(problem, style="red")


def _print_only_copy(cluster: ClusterBackups) -> None:
    """Print what the second store has while the first cannot be read."""
    if cluster.is_recovering:
        _print_recovering(cluster)
    elif cluster.copy is not None:
        _print_copy(cluster.copy)
    if cluster.error:
        output.note(f"{cluster.error}; waiting for it")


def _print_copy(copy: CopyBackups) -> None:
    if copy.error:
        output.say(f"copy: {copy.error}", style="red")
        return
    for window in copy.restorable or ():
        output.say(f"copy: {_range(window)} can be restored")
    for other in copy.other_versions:
        for window in other.restorable:
            output.say(f"copy of PostgreSQL {other.version}: {_range(window)} can be restored")
    if not copy.restorable:
        output.say("copy: nothing can be restored yet")
    if kept := [backup.name for backup in copy.backups if backup.permanent]:
        output.say(f"copy: keeps {', '.join(kept)}")
    if proved := [backup for backup in copy.backups if backup.proof and not backup.proof.problem]:
        output.say(f"copy: {proved[-1].name} was verified at {_verified(proved[-1])}")
    for warning in copy.warnings:
        output.say(f"copy: {warning}")


def _print_recovering(cluster: ClusterBackups) -> None:
    """The reason for the wait comes last, because it names the archive to choose."""
    copy = cluster.copy or CopyBackups()
    for where, archives in (("", cluster.earlier_archives), (" in spec.backup.copy", copy.earlier_archives)):
        for archive in archives or ():
            _print_archive(archive)
            output.say(f"uid of this earlier archive{where}, for spec.clone.uid: {archive.uid or 'omit that field'}")
            output.say()
    if copy.error:
        _print_copy(copy)
    if cluster.earlier_archives or copy.earlier_archives:
        output.say("an archive without a base backup is not listed, but may have later commits")
    output.say(f"{cluster.name} has no backup of its own yet")
    for problem in cluster.problems:
        output.say(problem, style="red")


def _print_fleet(clusters: Sequence[ClusterBackups]) -> None:
    def row(one: ClusterBackups) -> list[object]:
        if one.error:
            return [one.namespace, one.name, *["?"] * 4]
        backups = [*(backup for other in one.other_versions for backup in other.backups), *one.backups]
        stored = readable(sum(backup.compressed_size for backup in backups))
        kept = sum(backup.permanent for backup in backups)
        return [one.namespace, one.name, len(backups), kept, stored, _latest(one.restorable or ())]

    output.table(["NAMESPACE", "NAME", "BACKUPS", "KEPT", "STORED", "RESTORABLE (UTC)"], list(map(row, clusters)))


def _print_deleted(archives: Sequence[DeletedArchive]) -> None:
    rows = [
        [
            one.namespace or "unknown",
            one.name,
            one.selector[:8],
            one.version,
            len(one.backups) + sum(len(other.backups) for other in one.other_versions),
            len(one.kept),
            readable(one.size),
            "no" if one.manifest is None else "yes",
            _time(one.restorable[-1].end) if one.restorable else None,
        ]
        for one in archives
    ]
    headers = ["NAMESPACE", "NAME", "UID", "VERSION", "BACKUPS", "KEPT", "STORED", "MANIFEST", "UNTIL (UTC)"]
    output.table(headers, rows, optional=("STORED", "VERSION"))
    output.say()
    for archive in archives:
        if archive.problem:
            output.say(f"{archive.name} {archive.selector[:8]}: {archive.problem}", style="red")
    if any(one.owner is Owner.UNKNOWN for one in archives):
        output.say("an archive in an unknown namespace may be that of a running cluster elsewhere", style="red")
    first = archives[0]
    place = f" -n {first.namespace}" if first.namespace else ""
    output.say(f"details  pgherd backups {first.name}{place} --deleted")
    if first.owner is Owner.DELETED and first.backups:
        output.say(f"restore  {_restore_command(first, archives)}")


def _print_namesakes(archives: Sequence[DeletedArchive]) -> None:
    for archive in archives:
        output.say(f"archive {archive.location}")
        _print_archive(archive)
        if archive.manifest is None:
            output.say("it has no manifest, so a restore declares no roles or resources")
        elif archive.withheld:
            output.say(f"its manifest lacks what may be a secret: {', '.join(archive.withheld)}")
        if archive.backups:
            output.say(f"{purpose_of(archive, archives)}: {_restore_command(archive, archives)}")
        output.say()


def _restore_command(archive: DeletedArchive, archives: Sequence[DeletedArchive]) -> str:
    is_alone = sum(one.name == archive.name for one in archives) == 1
    is_clear = is_alone and archive.owner is Owner.DELETED and not archive.is_name_in_use
    place = f" -n {archive.namespace}" if archive.namespace else ""
    end = archive.restorable[-1] if archive.restorable else None
    at = end.end.isoformat() if end and end.missing else "latest"
    return f"pgherd restore {archive.name}{place}{'' if is_clear else f' --uid {archive.selector}'} --at {at}"


def _print_archive(archive: DeletedArchive) -> None:
    _print_backups(archive.backups)
    for window in archive.restorable:
        output.say(f"{_range(window)} can be restored")
    if archive.backups and not archive.restorable:
        output.say("no time is known to be restorable: the archive lacks WAL, or has a key of its own")
    elif not (archive.backups or archive.problem):
        output.say("there is no base backup")
    for other in archive.other_versions:
        _print_other(other)
    if archive.problem:
        output.say(archive.problem, style="red")
    if archive.owner is Owner.UNKNOWN:
        output.say(UNKNOWN_OWNER, style="red")


def _print_backups(backups: Sequence[BaseBackup]) -> None:
    rows = [
        [
            _time(backup.finished),
            f"{'increment' if backup.parent else 'full'}{', kept' if backup.permanent else ''}",
            readable(backup.compressed_size),
            f"{'up to ' if backup.parent and not backup.data_size else ''}{readable(backup.largest_data_size)}",
            _verified(backup),
            backup.name,
        ]
        for backup in reversed(backups)
    ]
    if rows:
        headers = ["FINISHED (UTC)", "KIND", "STORED", "DATA", "VERIFIED", "NAME"]
        output.table(headers, rows, optional=("DATA", "STORED"))
        output.say()


def _print_windows(windows: Sequence[Window], backups: Sequence[BaseBackup], *, has_others: bool) -> None:
    for window in windows:
        output.say(f"{_range(window)} can be restored")
    if not windows:
        lacking = "the WAL that the backups need is not in the archive" if backups else "there is no base backup"
        output.say(f"nothing {'of the current version ' if has_others else ''}can be restored yet: {lacking}")


def _print_other(other: OtherVersion) -> None:
    for window in other.restorable:
        output.say(f"PostgreSQL {other.version}: {_range(window)} can be restored to a new cluster")
    if kept := [backup.name for backup in other.backups if backup.permanent]:
        output.say(f"  it keeps {', '.join(kept)}")


def _range(window: Window) -> str:
    if window.kept:
        return f"the kept backup of {_time(window.start)} UTC"
    return f"any point in time from {_time(window.start)} to {_time(window.end)} UTC"


def _latest(windows: Sequence[Window]) -> str | None:
    return f"{_time(windows[-1].start)} to {_time(windows[-1].end)}" if windows else None


def _verified(backup: BaseBackup) -> str:
    """Return the time of the backup's proof, or what else is known."""
    if backup.not_tested or backup.proof is None:
        return "not tested" if backup.not_tested else "-"
    return "FAILED" if backup.proof.problem else _time(backup.proof.finished)


def _time(time: datetime) -> str:
    return f"{time.astimezone(UTC):%Y-%m-%d %H:%M:%S}"

"""Bootstraps a cluster from another cluster's archive or running primary (spec instance 1.16).

Patroni passes ``--scope`` and ``--datadir``. The result is a consistent data directory of the pod's major version
(:mod:`pgherd_instance.jobs.copy.copied_data`). If the source is unavailable, the bootstrap fails and never falls back
to an empty cluster.
"""

from __future__ import annotations

import argparse
import logging
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any

from pgarchive.catalog import Found, directories_of, read_catalog
from pgarchive.choose import Impossible, Target
from pgarchive.control_file import ControlFile
from pgarchive.copy import stores
from pgarchive.errors import ArchiveError, Refused
from pgarchive.holds import Hold
from pgarchive.ownership import record
from pgarchive.ownership.record import version_in
from pgarchive.restore import restore
from pgarchive.store import PATIENCE, SHORT_PATIENCE, open_store
from pgarchive.succession.candidates import Origin
from pgarchive.succession.latest import find_continued
from pgarchive.succession.namesakes import Namesakes
from pgarchive.system import environment, progress
from pgherd_instance.config.archive_settings import FROM_ARCHIVE
from pgherd_instance.config.wal_environment import SOURCE_NAMESPACE, has_directory
from pgherd_instance.generations import timelines
from pgherd_instance.jobs.copy import basebackup, copy_progress, predecessor, space
from pgherd_instance.jobs.copy.copied_data import Copy
from pgherd_instance.jobs.copy.recovery_source import Reading, record_successor
from pgherd_instance.postgres import archive_copy, connection, older_server, recovery_report
from pgherd_instance.postgres.replay_check import ShortReplay
from pgherd_instance.system.errors import ConfigurationError, InstanceError
from pgherd_instance.system.volume import major_of
from pgjobs.values import parse_time

logger = logging.getLogger(__name__)

REFUSED = "cannot create the clone: "


def from_primary(arguments: Sequence[str]) -> int:
    """``clone_with_basebackup``: copy the running source. Return 1 on failure."""
    parser = argparse.ArgumentParser(prog="clone_with_basebackup.sh")
    parser.add_argument("--datadir", type=Path, required=True)
    parser.add_argument("--connstring", required=True)
    parser.add_argument("--pgpass", required=True, help="a file with the password")
    options, _ = parser.parse_known_args(arguments)
    os.environ["PGPASSFILE"] = options.pgpass
    copy = Copy.beginning(connection.patroni(), options.datadir, is_clone=True)
    if (source := basebackup.source_version(options.connstring)) is not None:
        copy.require(str(source.major))
        older_server.check_writer(connection.programs(), source)
    with copy_progress.reporting(options.datadir, "copying the source"):
        space.await_space(options.datadir, basebackup.source_size(options.connstring))
        if not basebackup.copy(copy.layout.data, options.connstring, retries=2):
            return 1
    # A copy of a standby has this file, and would wait for more WAL forever.
    (copy.layout.data / "standby.signal").unlink(missing_ok=True)
    (copy.layout.data / recovery_report.FILE).unlink(missing_ok=True)
    if major_of(copy.layout.data) != copy.target or timelines.unused(copy.target):
        # The copy includes all the WAL that it needs.
        copy.end_recovery({"restore_command": "false"}, without_archives(os.environ))
    copy.complete()
    return 0


def without_archives(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the environment without archive locations, which may point to the clone's own archive."""
    return {name: value for name, value in environment.items() if not re.fullmatch(r"WAL[EG]_\w+_PREFIX", name)}


def from_archive(arguments: Sequence[str]) -> int:
    """``clone_with_wale`` and ``clone_with_walg``: restore the source's archive, and replay its WAL up to the target.

    :raises InstanceError: the target cannot be reached; the message has the nearest one.
    """
    parser = argparse.ArgumentParser(prog="clone_with_walg.sh")
    parser.add_argument("--datadir", type=Path, required=True)
    parser.add_argument("--environment", type=Path, required=True, help="directory with the archive's variables")
    parser.add_argument("--recovery-target-time", default="")
    parser.add_argument("--recovery-target-timeline", default="latest")
    parser.add_argument("--recovery-target-inclusive", choices=("true", "false"), default="true")
    parser.add_argument("--backup", default="", help="start from this backup")
    parser.add_argument("--dry-run", action="store_true", help="show what would be restored")
    options, _ = parser.parse_known_args(arguments)
    timeline = options.recovery_target_timeline
    target = Target(
        time=_time(options.recovery_target_time),
        timeline=None if timeline == "latest" else int(timeline),
        inclusive=options.recovery_target_inclusive == "true",
        backup=options.backup,
    )
    try:
        given = environment.enter(options.environment)
        refuse_other_namespace(given)
        found = _find_in_either(given, target)
        choice, limit = found.choice, found.limit
        logger.info("restoring %s, then WAL up to %s", ", ".join(backup.name for backup in choice.chain), limit)
        if not options.dry_run:
            copy = Copy.beginning(connection.patroni(), options.datadir, is_clone=True)
            copy.require(str(choice.chain[-1].major))
            archive_copy.check_server(connection.programs(), found)
            selection = predecessor.selection_of(_own_archive(), given, options.recovery_target_time)
            with (
                copy_progress.reporting(options.datadir, f"restoring {choice.chain[-1].name}"),
                archive_copy.holding(found) as hold,
            ):
                _restore(found, target, copy, selection, hold)
    except ShortReplay as error:
        earlier = "set spec.clone.timestamp to that time, or " if error.refusal.nearest else ""
        fix = f"To fix: {earlier}back up the source and clone its latest data"
        raise InstanceError(f"{REFUSED}{error.with_fix(fix)}") from None
    except ArchiveError as error:
        raise InstanceError(f"{REFUSED}{error}") from None
    return 0


def _restore(found: Found, target: Target, copy: Copy, selection: str, hold: Hold) -> None:
    """Create the data directory. ``selection`` is set if the source is an earlier cluster with the same name."""
    data, variables = copy.layout.data, found.directory.variables
    how = restore.Options(threads=restore.threads_of(variables))
    space.await_space_for_backups(copy.data, found.choice.chain)
    found = archive_copy.restore_files(copy.layout, data, target, found, how, hold=hold)
    progress.say(f"replaying the WAL up to {found.limit}")
    continues = bool(selection) and _can_continue(found, target, copy)
    with archive_copy.replaying(found, data) as (settings, check):
        copy = replace(copy, check=check)
        recover = partial(copy.continue_wal, is_source_gone=False) if continues else copy.end_recovery
        recover({**resources(connection.patroni()), **settings}, {**stores.without_store(os.environ), **variables})
    recovery_report.write(data, f"restored from {found.directory.archive.store}: {check.report()}")
    if continues:
        uid, _, time = selection.partition("@")
        _record_succession(Origin({}, selection, uid, ControlFile.read(data).timeline, int(copy.target), time))
        copy.move_into_place()
        return
    if selection:
        _record_succession(Origin(selection=selection))
    copy.complete()


def _can_continue(found: Found, target: Target, copy: Copy) -> bool:
    """True if the source's backups can restore the clone until it has its own (:mod:`pgarchive.succession.latest`)."""
    is_plain_target = target.timeline is None and target.inclusive
    return is_plain_target and str(found.directory.archive.major) == copy.target and not timelines.unused(copy.target)


def _own_archive() -> Mapping[str, str]:
    section = connection.patroni()["postgresql"].get(FROM_ARCHIVE)
    return environment.read(Path(section["environment"])) if section else {}


def _record_succession(origin: Origin) -> None:
    """Record that a clone of an earlier cluster with the same name replaces it. A failure is only logged."""
    own, readings = _own_archive(), list[Reading]()
    for variables in filter(None, (own, _own_copy())):
        namesakes = Namesakes(variables, PATIENCE if origin.timeline and variables is own else SHORT_PATIENCE)
        with _logging_failure():
            readings.append(Reading(namesakes, namesakes.read(predecessor.namespace_of(own))))
    for reading in readings:
        with _logging_failure():
            record_successor(reading, readings, origin)


@contextmanager
def _logging_failure() -> Iterator[None]:
    try:
        yield
    except ArchiveError as error:
        logger.warning("cannot record that this cluster replaces its source: %s", error)


def _own_copy() -> Mapping[str, str]:
    with _logging_failure():
        return stores.variables_of(_own_archive())
    return {}


def resources(patroni: Mapping[str, Any]) -> dict[str, str]:
    """Return the memory and the space for WAL that the cluster's own server will have."""
    initial = patroni.get("bootstrap", {}).get("dcs", {}).get("postgresql", {}).get("parameters", {})
    parameters = {**initial, **patroni["postgresql"].get("parameters", {})}
    return {name: str(parameters[name]) for name in ("shared_buffers", "max_wal_size") if name in parameters}


def _time(text: str) -> datetime | None:
    """Parse the target time. Raises ConfigurationError without a zone: assuming the pod's could shift it by hours."""
    if not text:
        return None
    if parse_time(text) is None:
        raise ConfigurationError(
            "spec.clone.timestamp",
            f"{text!r} is not a timestamp with a time zone",
            "write it like 2026-12-16T13:57:40+01:00",
        )
    return datetime.fromisoformat(text)  # in the zone that the user wrote


def _find_in_either(variables: Mapping[str, str], target: Target) -> Found:
    """Like :func:`_find_source`. An earlier cluster with this name is also looked for in this cluster's copy."""
    try:
        return _find_source(variables, target)
    except (InstanceError, ArchiveError) as error:
        uid, is_namesake, _ = predecessor.selection_of(_own_archive(), variables, "").partition("@")
        if isinstance(error, ConfigurationError) or not (is_namesake and (copy := _own_copy())):
            raise
        logger.warning("%s; trying the copy", error)
        try:
            return _find_source(Namesakes(copy).variables(uid), target)
        except (InstanceError, ArchiveError) as of_copy:
            reason = str(of_copy).removeprefix(REFUSED)
            raise InstanceError(f"{REFUSED}{str(error).removeprefix(REFUSED)}. In the copy: {reason}") from None


def _find_source(variables: Mapping[str, str], target: Target) -> Found:
    """Raise InstanceError if the target cannot be restored, or only with a higher major version than this pod's."""
    major = int(connection.major())
    if target == Target(backup=target.backup):
        variables = latest_namesake(variables)
    places = directories_of(variables, major)
    if target.timeline is not None and not version_in(variables):
        # Each version numbers its own timelines.
        places = [place for place in places if version_in(place) <= major]
    found = read_catalog(places).within(variables).find(target)
    if (
        isinstance(found, Impossible)
        and not (target.timeline or target.backup)
        and (namesakes := Namesakes(variables)).uid
        and not version_in(variables)
    ):
        continued = find_continued(namesakes, namesakes.uid, target)
        if isinstance(continued, Found) or not found.nearest:
            found = continued
    if isinstance(found, Impossible):
        raise InstanceError(f"{REFUSED}{found}")
    if (source := found.choice.chain[-1].major) > major:
        problem = f"is {major}, but the source ran PostgreSQL {source} at {target}"
        raise ConfigurationError("spec.postgresql.version", problem, f'set it to "{source}"')
    return found


def refuse_other_namespace(variables: Mapping[str, str]) -> None:
    """Raise ConfigurationError if the name leads to another namespace's archive. Raises ArchiveError."""
    namespace, above = variables.get(SOURCE_NAMESPACE), record.without_version(variables)
    if not namespace or not has_directory(above):
        return
    root = open_store(above)
    try:
        stored = record.read(root)
    except Refused:
        stored = None
    if stored is None:
        logger.warning("%s has no recorded owner, so it may have the data of another namespace", root)
    elif stored.owner.namespace != namespace:
        name = next(name for name in above if name.endswith("_PREFIX"))
        setting = "spec.clone.s3_wal_path" if name == "WALG_S3_PREFIX" else f"CLONE_{name} in spec.env"
        problem = f"leads to the archive of {stored.owner}, in another namespace"
        raise ConfigurationError("spec.clone.cluster", problem, f"to restore that data, set {setting} to {root}")


def latest_namesake(variables: Mapping[str, str]) -> Mapping[str, str]:
    """Return the archive with the latest data, if only a name selects the source. Raises ArchiveError.

    It never chooses an archive of another namespace. Raises InstanceError if there are only such archives.
    """
    namespace = variables.get(SOURCE_NAMESPACE)
    if not namespace or record.version_in(variables):
        return variables
    namesakes = Namesakes(variables)
    try:
        archives = namesakes.read(namespace)
        if not archives and not namesakes.uid and namesakes.has_other_namespace(namespace):
            raise InstanceError(
                f"{REFUSED}the archives in {namesakes.parent} belong to another namespace than {namespace}. "
                "To fix: set spec.clone.uid to the source's metadata.uid"
            )
        chosen = predecessor.choose(archives, namesakes.uid)
    except Refused as error:
        logger.warning("cannot look for archives with a uid: %s", error)
        return variables
    return namesakes.variables(chosen.uid) if chosen else variables

"""``recover``: bootstraps a cluster with ``spec.backup.recover`` from the end of its predecessor's archive.

Invariant: the cluster starts in another way only after each store has answered that there is nothing to continue.
Without the field, it only waits for the user's choice.

Unlike a clone, the data keeps its major version, and its WAL continues the predecessor's without a gap
(:mod:`pgarchive.succession.latest`). The operator upgrades it afterwards if the manifest asks for that.
"""

from __future__ import annotations

import argparse
import logging
import os
import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import NoReturn

from pgarchive.catalog import Found
from pgarchive.choose import Target
from pgarchive.control_file import ControlFile
from pgarchive.copy import stores
from pgarchive.errors import ArchiveError
from pgarchive.holds import Hold
from pgarchive.restore import restore
from pgarchive.store import SHORT_PATIENCE
from pgarchive.succession.candidates import Origin
from pgarchive.system import environment, progress
from pgherd_instance.config import wal_environment
from pgherd_instance.config.environment import Environment
from pgherd_instance.config.machine import Machine
from pgherd_instance.config.wal_environment import CLONE, COPY, OWN
from pgherd_instance.jobs.copy import clone, copy_progress, predecessor, space
from pgherd_instance.jobs.copy.copied_data import Copy
from pgherd_instance.jobs.copy.recovery_source import Decision, Sources, record_successor
from pgherd_instance.postgres import archive_copy, connection, recovery_report
from pgherd_instance.postgres.replay_check import ShortReplay
from pgherd_instance.system import cached_configuration
from pgherd_instance.system.errors import InstanceError
from pgjobs.member_settings import KEPT_DEFAULTS, SECTION

logger = logging.getLogger(__name__)

PAUSE = 10.0
"""Seconds between two looks into the store."""
CHOICE = "set spec.backup.recover to true to continue it, or to false to start without it"


def _selection(pod: Environment, major: str) -> str:
    own, source = (wal_environment.variables(pod, archive, major) for archive in (OWN, CLONE))
    return predecessor.selection_of(own, source, pod.variables.get("CLONE_TARGET_TIME", ""))


def _sources(pod: Environment, major: str) -> Sources:
    """Raises ArchiveError."""
    own = wal_environment.variables(pod, OWN, major)
    os.environ.update(own)  # libraries read the proxy address from there
    if copy := wal_environment.variables(pod, COPY, major):
        stores.separate(own, copy)
    return Sources(own, copy, _selection(pod, major), PAUSE)


def ask_for_earlier_data(pod: Environment, observed: Machine, major: str, *, is_free: bool) -> Machine:
    """Add whether a cluster without the field waits. One whose name ``is_free`` replaces the earlier archives."""
    observed = replace(observed, selection=_selection(pod, major))
    try:
        sources = _sources(pod, major)
        if not is_free:
            return replace(observed, awaits_choice=bool(sources.earlier_data()))
        if not observed.selection:  # a clone records its own origin
            sources.replace_all()
    except ArchiveError as error:
        logger.warning("the earlier archives of this name are not known: %s", error)
    return replace(observed, awaits_choice=not is_free)


def ask_the_store(pod: Environment, observed: Machine, major: str) -> Machine:
    """Add what Patroni's configuration depends on. If the store gives no clear answer, :func:`main` waits for one."""
    observed = replace(observed, selection=_selection(pod, major))
    try:
        sources = _sources(pod, major)
        if not (predecessors := sources.predecessors()):
            return replace(observed, has_no_predecessor=True)
        if len(observed.installations) > 1 and (version := sources.major_of(predecessors)):
            return replace(observed, cluster_version=str(version))
    except ArchiveError as error:
        logger.warning("the archive to continue is not known yet: %s", error)
    return observed


def main(arguments: Sequence[str]) -> int:
    """Wait until the choice is clear, and restore. Raises InstanceError, after which the container starts again."""
    parser = argparse.ArgumentParser(prog="recover.sh")
    parser.add_argument("--datadir", type=Path, required=True)
    parser.add_argument("--environment", type=Path, required=True, help="directory with the archive's variables")
    parser.add_argument("--selection", default="", help="the archive that spec.clone chooses")
    parser.add_argument("--ask", help="the manifest lacks the field: only wait while there is an earlier archive")
    options, _ = parser.parse_known_args(arguments)
    try:
        with copy_progress.reporting(options.datadir, f"{copy_progress.WAITS}it looks for the latest archive"):
            variables = environment.enter(options.environment)
            sources = Sources(variables, stores.variables_of(variables), options.selection, SHORT_PATIENCE)
            if options.ask:
                _await_choice(sources)
            _recover(sources, options.datadir)
    except ArchiveError as error:
        raise InstanceError(f"spec.backup.recover: {error}") from None
    return 0


def _await_choice(sources: Sources) -> NoReturn:
    """Wait until the user's choice replaces this pod. Raises InstanceError once there is no earlier archive."""
    while True:
        try:
            found = sources.earlier_data()
            problem = found and f"{found} has the data of an earlier cluster with this name. To fix: {CHOICE}"
        except ArchiveError as error:
            problem = f"an earlier cluster with this name may have an archive: {error}. Fix the access, or {CHOICE}"
        if not problem:
            raise InstanceError("this name has no earlier archive; the next start creates the cluster")
        progress.say(f"{copy_progress.WAITS}{problem}")
        time.sleep(PAUSE)


def _recover(sources: Sources, data: Path) -> None:
    decision = _await_decision(sources)
    copy = Copy.beginning(connection.patroni(), data)
    major = decision.found.choice.chain[-1].major
    if str(major) != copy.target:
        raise ArchiveError(f"the latest data needs PostgreSQL {major}; the next start uses it if the image has it")
    archive_copy.check_server(connection.programs(), decision.found)
    try:
        with archive_copy.holding(decision.found) as hold:
            report = _restore(decision.found, copy, hold)
    except ShortReplay as error:
        problem = error.with_fix(predecessor.way_out(decision.source, error.refusal))
        raise ArchiveError(f"in the archive {decision.source}, {problem}") from None
    sources.require_unchanged(decision)
    timeline = ControlFile.read(copy.layout.data).timeline
    _record_successor(decision, Origin({}, sources.selection, decision.source.uid, timeline, major))
    kind, root = "copy" if decision.is_from_copy else "archive", decision.used.namesakes.root(decision.source.uid)
    message = "; ".join(filter(None, (f"continues the {kind} {root}: {report}", decision.note)))
    recovery_report.write(copy.layout.data, message, kept_defaults=_kept_defaults(copy.layout.data))
    copy.move_into_place()


def _kept_defaults(data: Path) -> object:
    """Return the predecessor's :data:`~pgjobs.member_settings.KEPT_DEFAULTS`; None if its backup has none."""
    try:
        return (cached_configuration.read(data) or {})["postgresql"][SECTION][KEPT_DEFAULTS]
    except LookupError:
        return None


def _record_successor(decision: Decision, origin: Origin) -> None:
    for reading in decision.readings:
        try:
            record_successor(reading, decision.readings, origin)
        except ArchiveError as error:
            if reading is decision.used or reading is decision.readings[0]:
                raise
            logger.warning("the copy gets the record of this recovery later: %s", error)


def _await_decision(sources: Sources) -> Decision:
    while True:
        try:
            if decision := sources.decide():
                return decision
        except ArchiveError as error:
            progress.say(f"{copy_progress.WAITS}{error}")
            time.sleep(PAUSE)
        else:
            problem = "there is no archive to continue; the next start creates the cluster"
            raise InstanceError(f"spec.backup.recover: {problem}")


def _restore(found: Found, copy: Copy, hold: Hold) -> str:
    """Restore and replay. Return the report."""
    data, variables = copy.layout.data, found.directory.variables
    progress.say(f"restoring {found.choice.chain[-1].name}")
    space.await_space_for_backups(copy.data, found.choice.chain)
    found = archive_copy.restore_files(
        copy.layout, data, Target(), found, restore.Options(threads=restore.threads_of(variables)), hold=hold
    )
    progress.say("replaying the WAL up to the end of the archive")
    with archive_copy.replaying(found, data) as (target, check):
        settings = {**clone.resources(connection.patroni()), **target}
        of_server = {**stores.without_store(os.environ), **variables}
        replace(copy, check=check).continue_wal(settings, of_server, is_source_gone=True)
    return check.report()

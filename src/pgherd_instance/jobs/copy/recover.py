"""``recover``: bootstraps a cluster with ``spec.backup.recover`` from the end of its predecessor's archive.

Invariant: the cluster starts in another way only after the store has answered that there is nothing to continue.

Unlike a clone, the data keeps its major version, and its WAL continues the predecessor's without a gap
(:mod:`pgarchive.succession.latest`). The operator upgrades it afterwards if the manifest asks for that.
"""

from __future__ import annotations

import argparse
import logging
import os
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from pgarchive import environment, progress, restore
from pgarchive.archiver.control_file import ControlFile
from pgarchive.catalog import Found
from pgarchive.choose import Impossible, Target
from pgarchive.errors import ArchiveError
from pgarchive.holds import Hold
from pgarchive.ownership.heartbeat import SILENT_AFTER
from pgarchive.succession.candidates import Namesake, Origin
from pgarchive.succession.latest import find_continued
from pgarchive.succession.namesakes import Namesakes
from pgherd_instance.config import wal_environment
from pgherd_instance.config.environment import Environment
from pgherd_instance.config.machine import Machine
from pgherd_instance.config.wal_environment import CLONE, OWN
from pgherd_instance.jobs.copy import clone, copy_progress, predecessor, space
from pgherd_instance.jobs.copy.copied_data import Copy
from pgherd_instance.jobs.copy.predecessor import Undecided
from pgherd_instance.postgres import archive_copy, connection, recovery_report
from pgherd_instance.postgres.replay_check import ShortReplay
from pgherd_instance.system.errors import InstanceError

logger = logging.getLogger(__name__)

PAUSE = 10.0
"""Seconds between two looks into the store."""


@dataclass(frozen=True)
class _Decision:
    """``found`` reaches the end of ``source``, which is one of ``archives``."""

    archives: Sequence[Namesake]
    source: Namesake
    found: Found


def ask_the_store(pod: Environment, observed: Machine, major: str) -> Machine:
    """Add what Patroni's configuration depends on. If the store gives no clear answer, :func:`main` waits for one."""
    own = wal_environment.variables(pod, OWN, major)
    source = wal_environment.variables(pod, CLONE, major)
    selection = predecessor.selection_of(own, source, pod.variables.get("CLONE_TARGET_TIME", ""))
    observed = replace(observed, selection=selection)
    os.environ.update(own)  # libraries read the proxy address from there
    try:
        namesakes = Namesakes(own, PAUSE)
        chosen = predecessor.choose(namesakes.read(pod.namespace), namesakes.uid, selection)
        if chosen is None:
            return replace(observed, has_no_predecessor=True)
        if len(observed.installations) > 1:
            return replace(observed, cluster_version=str(_latest(namesakes, chosen).choice.chain[-1].major))
    except ArchiveError as error:
        logger.warning("the archive to continue is not known yet: %s", error)
    return observed


def main(arguments: Sequence[str]) -> int:
    """Wait until the choice is clear, and restore. Raises InstanceError, after which the container starts again."""
    parser = argparse.ArgumentParser(prog="recover.sh")
    parser.add_argument("--datadir", type=Path, required=True)
    parser.add_argument("--environment", type=Path, required=True, help="directory with the archive's variables")
    parser.add_argument("--selection", default="", help="the archive that spec.clone chooses")
    options, _ = parser.parse_known_args(arguments)
    try:
        with copy_progress.reporting(options.datadir, "looking for the latest archive"):
            _recover(environment.enter(options.environment), options.datadir, options.selection)
    except ArchiveError as error:
        raise InstanceError(f"spec.backup.recover: {error}") from None
    return 0


def _recover(variables: Mapping[str, str], data: Path, selection: str) -> None:
    namesakes, namespace = Namesakes(variables), predecessor.namespace_of(variables)
    decision = _await_decision(namesakes, namespace, selection)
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
    if _signs(namesakes.read(namespace), decision.source) != _signs(decision.archives, decision.source):
        raise ArchiveError("another cluster with this name has written to the store during the recovery")
    if decision.source.uid != namesakes.uid:
        timeline = ControlFile.read(copy.layout.data).timeline
        namesakes.succeed(decision.archives, Origin({}, selection, decision.source.uid, timeline, major))
    recovery_report.write(copy.layout.data, f"continues the archive {namesakes.root(decision.source.uid)}: {report}")
    copy.move_into_place()


def _signs(archives: Sequence[Namesake], source: Namesake) -> Mapping[str, object]:
    return {one.uid: one.last_sign for one in archives if one.owned_since or one.uid == source.uid}


def _await_decision(namesakes: Namesakes, namespace: str, selection: str) -> _Decision:
    while True:
        try:
            return _decide(namesakes, namespace, selection)
        except ArchiveError as error:
            progress.say(f"{copy_progress.WAITS}{error}")
            time.sleep(PAUSE)


def _decide(namesakes: Namesakes, namespace: str, selection: str) -> _Decision:
    archives = namesakes.read(namespace)
    _require_silence(namesakes, [one for one in archives if one.owned_since])
    source = predecessor.choose(archives, namesakes.uid, selection)
    if source is None:
        raise InstanceError("spec.backup.recover: there is no archive to continue; the next start creates the cluster")
    _require_silence(namesakes, [source])
    return _Decision(archives, source, _latest(namesakes, source))


def _require_silence(namesakes: Namesakes, archives: Sequence[Namesake]) -> None:
    if running := namesakes.running(archives):
        raise Undecided(
            f"another cluster with this name may still write to {namesakes.root(running[0].uid)}. "
            f"The recovery begins when it has been silent for {SILENT_AFTER:.0f} s"
        )


def _latest(namesakes: Namesakes, source: Namesake) -> Found:
    found = find_continued(namesakes, source.uid, Target())
    if isinstance(found, Impossible):
        fix = predecessor.way_out(source, found)
        raise Undecided(f"the end of the archive {source} cannot be restored: {replace(found, fix='')}. {fix}")
    return found


def _restore(found: Found, copy: Copy, hold: Hold) -> str:
    """Restore and replay. Return the report."""
    data, variables = copy.layout.data, found.directory.variables
    progress.say(f"restoring {found.choice.chain[-1].name}")
    space.await_for_backups(copy.data, found.choice.chain)
    found = archive_copy.restore_files(
        copy.layout, data, Target(), found, restore.Options(threads=restore.threads_of(variables)), hold=hold
    )
    progress.say("replaying the WAL up to the end of the archive")
    with archive_copy.replaying(found, data) as (target, check):
        settings = {**clone.resources(connection.patroni()), **target}
        replace(copy, check=check).continue_wal(settings, {**os.environ, **variables}, is_source_gone=True)
    return check.report()

"""The primary's steps between stopping the old server and starting the new one.

Runs in the main program before Patroni, while nothing else in the pod runs. Each phase is recorded before it begins, so
a restarted pod resumes here. It returns to the old data if the new data was not complete, and otherwise continues.
This module swaps the directories and commits. The job that prepared the switch supplies all other :class:`Steps`.

If the pod was down or cut off from the DCS for long, the other members may have been resumed on the old data. They have
then accepted writes, so every phase returns to the old data. So does an upgrade whose new server cannot start
(:mod:`unused_data`).
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import pgjobs
from pgarchive.history import Generation, SwitchKind
from pgarchive.system.progress import listening
from pgherd_instance.config.environment import Role
from pgherd_instance.dcs.client import Dcs, wait
from pgherd_instance.dcs.reports import report_progress, report_switch
from pgherd_instance.generations import history, join, journal, previous, snapshot, unsent_wal, unused_data
from pgherd_instance.generations.journal import Journal, Kind, Phase
from pgherd_instance.postgres.data_directory import control
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import no_space
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.wal_volume import WalVolume
from pgjobs.values import parse_lsn

logger = logging.getLogger(__name__)

REPORT_ATTEMPTS = 5
RESUMED_MEANWHILE = "the cluster was resumed in the meantime and continues with its previous data"


@dataclass(frozen=True)
class Steps:
    """What one kind of switch does while no server runs."""

    complete: Callable[[InstanceLayout, Journal], None]
    """Completes the new data. Raises InstanceError. It is never repeated: after a crash, the switch is aborted."""
    before_swap: Callable[[InstanceLayout, Journal], Path]
    """Returns the directory to which the old data moves. The new data has its record by now. May be repeated."""
    abort: Callable[[InstanceLayout, Journal], None]
    """Undoes all other steps, however far they got. No client has written to the new data. May be repeated."""


def settle_data(
    layout: InstanceLayout,
    configuration: Mapping[str, Any],
    kinds: Mapping[Kind, Steps],
    replication: Role,
    archive: Mapping[str, str],
) -> None:
    """Resume an interrupted switch, then follow the DCS. See :class:`Dcs` and :func:`join.follow` for the arguments."""
    dcs = Dcs(configuration, reports=True)
    _give_up_unused_data(layout)
    entry = journal.unfinished(layout)
    if entry is not None and entry.kind is Kind.JOIN:
        join.complete_exchange(layout, dcs, entry)
    elif entry is not None:
        resume(layout, dcs, entry, kinds[entry.kind])
    join.follow(layout, dcs, replication, archive)
    # If the server runs without this report, the operator concludes that the member keeps nothing.
    for _ in range(REPORT_ATTEMPTS):
        if previous.report(layout, dcs) or not layout.all_previous():
            break
        wait()


def resume(layout: InstanceLayout, dcs: Dcs, entry: Journal, steps: Steps) -> None:
    """Continue from the journal's phase until the data directory holds complete old or new data."""
    reason = "the pod stopped before the new data was complete"
    if entry.phase is Phase.STOP:
        try:
            checkpoint = _require_clean_stop(layout, dcs, entry)
            entry = journal.write(layout, replace(entry, phase=Phase.LINK, checkpoint=checkpoint))
            with listening(partial(report_progress, layout, dcs)), no_space.named(layout):
                steps.complete(layout, entry)
            entry = journal.write(layout, entry.at(Phase.LINKED))
        except InstanceError as error:
            # PostgreSQL's tools may fail to log why they fail.
            reason = no_space.describe(layout, WalVolume.of_pod()) or str(error)
            logger.error("%s", error)
    if entry.phase is Phase.LINKED:
        source, target = map(Generation, entry.identifiers, (int(entry.source), int(entry.target)))
        history.record_switch(SwitchKind(entry.kind), source, target, layout.data, entry.origin(layout))
        snapshot.delete(layout)
        entry = journal.write(layout, entry.exchange(entry.origin(layout), steps.before_swap(layout, entry)))
    if entry.phase is Phase.EXCHANGE:
        journal.exchange(layout, entry)
        entry = journal.write(layout, entry.at(Phase.ANNOUNCE))
    if entry.phase is Phase.ANNOUNCE:
        if _commit(layout, dcs, entry):
            return
        entry = journal.write(layout, entry.exchange_back(RESUMED_MEANWHILE))
    if entry.phase is Phase.RETURN:
        journal.exchange(layout, entry)
        snapshot.delete(layout)
        reason = entry.message
    logger.error("keeping the data of PostgreSQL %s: %s", entry.source, reason)
    steps.abort(layout, entry)
    if entry.phase is Phase.RETURN and entry.kind in (Kind.IN_PLACE, Kind.LOGICAL):
        dcs.revoke_identifier(*entry.identifiers)
    dcs.pause(paused=False)
    try:
        journal.write(layout, entry.at(Phase.FAILED, reason))
    finally:
        # The report needs no space on the volume.
        report_switch(layout, dcs, entry.operation, pgjobs.Phase.FAILED, reason)


def _give_up_unused_data(layout: InstanceLayout) -> None:
    """Begin the return to the old data if the new server has failed to start."""
    entry = journal.read(layout)
    if entry is not None and (reason := unused_data.failure(layout)):
        message = f"PostgreSQL {entry.target} does not start, so the cluster returns to {entry.source}: {reason}"
        journal.write(layout, entry.exchange_back(message))


def _require_clean_stop(layout: InstanceLayout, dcs: Dcs, entry: Journal) -> str:
    """Return the shutdown checkpoint. Raises InstanceError if there is none, or if another member may be the leader."""
    stopped = control(layout, layout.data)
    if (state := stopped.get("Database cluster state")) != "shut down":
        raise InstanceError(f"the server did not shut down cleanly (cluster state: {state})")
    if not dcs.waits_for_this_member(dcs.read(), entry.identifiers[0]):
        raise InstanceError(RESUMED_MEANWHILE)
    return stopped["Latest checkpoint location"]


def _commit(layout: InstanceLayout, dcs: Dcs, entry: Journal) -> bool:
    """Write the new identifier and position to the DCS. Return False if the cluster did not wait for this member."""
    if not dcs.identify(*entry.identifiers):
        return False
    checkpoint = control(layout, layout.data).get("Latest checkpoint location", "0/0")
    dcs.set_position(parse_lsn(checkpoint))
    unsent_wal.link(layout, entry)
    dcs.pause(paused=False)
    journal.write(layout, entry.at(Phase.FINISH))
    # Only now, because until this phase the old data can still be swapped back.
    if entry.kind is Kind.LOGICAL:
        previous.record_no_unique_rows(layout.beside(entry.folders[1]))
    report_switch(layout, dcs, entry.operation, pgjobs.Phase.RUN, "starting the new server")
    return True

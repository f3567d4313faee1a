"""The primary's steps between stopping the old server and starting the new one.

Runs in the main program before Patroni, while nothing else in the pod runs. Each phase is recorded before it begins, so
a restarted pod resumes here. It returns to the old version if ``pg_upgrade`` had not finished, and otherwise continues.

If the pod was down or cut off from the DCS for long, the other members may have been resumed on the old data. They have
then accepted writes, so every phase returns to the old version.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from typing import Any

from pgherd_instance.dcs.client import Dcs
from pgherd_instance.generations import journal, lineage, snapshot, superseded
from pgherd_instance.generations.join import complete_exchange, follow, report_kept_data
from pgherd_instance.generations.journal import Journal, Phase
from pgherd_instance.jobs.logical_upgrade import handover, rollback
from pgherd_instance.jobs.restore import restore_in_place
from pgherd_instance.jobs.upgrade.new_cluster import altered
from pgherd_instance.postgres.data_directory import CONTROL, control, delete_data
from pgherd_instance.postgres.pg_upgrade import error_message, pg_upgrade
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import tablespaces

logger = logging.getLogger(__name__)

RESUMED_MEANWHILE = "the cluster was resumed in the meantime and continues with its previous data"


def resume(layout: InstanceLayout, store: Dcs, entry: Journal) -> None:
    """Continue from the journal's phase until the data directory holds complete old or new data."""
    if entry.phase in (Phase.PAUSE, Phase.LINK):
        _abort(layout, store, entry, "the pod stopped before the new data was complete")
        return
    if entry.phase is Phase.STOP:
        reason = _objection(layout, store, entry)
        if not reason:
            entry, reason = _complete(layout, entry)
        if reason:
            _abort(layout, store, entry, reason)
            return
    if entry.phase is Phase.LINKED:
        origin = handover.origin(layout, entry)
        lineage.write(origin, (*lineage.read(layout.data), *entry.identifiers))
        if entry.moment or entry.logical:
            snapshot.forget(layout)
        elif entry.members > 1:
            snapshot.make(layout, entry)
        # Restored or copied data shares no hard links with the old data, which therefore allows a rollback.
        aside = layout.kept(entry.identifiers[0]) if entry.moment else layout.old
        if entry.logical:
            aside = layout.kept(entry.source)
        if entry.beside:
            rollback.forget(layout)
        entry = journal.write(layout, entry.exchange(origin, aside))
    if entry.phase is Phase.EXCHANGE:
        if not entry.identifiers:
            complete_exchange(layout, entry)
            return
        journal.exchange(layout, entry)
        if entry.logical and not entry.beside:
            superseded.record(layout.kept(entry.source))
        entry = journal.write(layout, entry.at(Phase.ANNOUNCE))
    if entry.phase is Phase.ANNOUNCE:
        if store.identify(*entry.identifiers):
            store.pause(paused=False)
            journal.write(layout, entry.at(Phase.FINISH))
            store.report(entry.report("run", "starting the new server"))
            return
        entry = journal.write(layout, entry.exchange_back(RESUMED_MEANWHILE))
    if entry.phase is Phase.RETURN:
        journal.exchange(layout, entry)
        snapshot.forget(layout)
        _abort(layout, store, entry, entry.message)


def _objection(layout: InstanceLayout, store: Dcs, entry: Journal) -> str:
    """Return why the switch must not continue: an unclean shutdown, or another possible leader. Else return ''."""
    state = control(layout, layout.data).get("Database cluster state")
    if state != "shut down":
        return f"the server did not shut down cleanly (cluster state: {state})"
    return "" if store.waits_for_this_member(store.read(), entry.identifiers[0]) else RESUMED_MEANWHILE


def _complete(layout: InstanceLayout, entry: Journal) -> tuple[Journal, str]:
    """Complete the new data. Return (journal entry, error message or '')."""
    if entry.logical:
        entry = journal.write(layout, entry.at(Phase.LINK))
        reason = handover.complete(layout, entry)
        return (entry, reason) if reason else (journal.write(layout, entry.at(Phase.LINKED)), "")
    return _begin_timeline(layout, entry) if entry.moment else _link(layout, entry)


def _link(layout: InstanceLayout, entry: Journal) -> tuple[Journal, str]:
    """Run ``pg_upgrade``. Return (journal entry, error message or '')."""
    checkpoint = control(layout, layout.data)["Latest checkpoint location"]
    entry = journal.write(layout, entry.stopped_at(checkpoint))
    (layout.new / "postgresql.auto.conf").write_text("".join(f"{line}\n" for line in altered(layout, entry.target)))
    logger.info("pg_upgrade begins: PostgreSQL %s → %s", entry.source, entry.target)
    done = pg_upgrade(layout, entry.source, entry.target)
    if done.returncode:
        return entry, error_message(done)
    logger.info("pg_upgrade has finished")
    return journal.write(layout, entry.at(Phase.LINKED)), ""


def _begin_timeline(layout: InstanceLayout, entry: Journal) -> tuple[Journal, str]:
    """Start the timeline of restored data. Return (journal entry, error message or '')."""
    entry = journal.write(layout, entry.at(Phase.LINK))
    if reason := restore_in_place.begin_timeline(layout, entry):
        return entry, reason
    return journal.write(layout, entry.at(Phase.LINKED)), ""


def _abort(layout: InstanceLayout, store: Dcs, entry: Journal, reason: str) -> None:
    """Return to the old data.

    No client has written through the new version, so it is enough to undo ``pg_upgrade``'s renaming of the control file
    (see PostgreSQL's documentation).
    """
    logger.error("keeping the data of PostgreSQL %s: %s", entry.source, reason)
    marked = layout.data / f"{CONTROL}.old"
    if marked.exists():
        marked.replace(layout.data / CONTROL)
    delete_data(layout.new)
    if entry.logical and not entry.beside:
        rollback.forget(layout)
    if entry.target != entry.source:
        tablespaces.remove(layout.data, entry.target)
    store.pause(paused=False)
    journal.write(layout, entry.at(Phase.FAILED, reason))
    store.report(entry.report("failed", reason))


def settle_data(layout: InstanceLayout, configuration: Mapping[str, Any], interrupted: Journal | None) -> None:
    """Resume an interrupted operation, then follow the DCS. See :class:`Dcs` for ``configuration``."""
    store = Dcs(configuration, reports=True)
    if interrupted is not None:
        resume(layout, store, interrupted)
    follow(layout, store)
    report_kept_data(layout, store)

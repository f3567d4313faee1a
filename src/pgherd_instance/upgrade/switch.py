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

from pgherd_instance.data import tablespaces
from pgherd_instance.logical_upgrade import handover, rollback
from pgherd_instance.upgrade import journal, lineage, restore_in_place, snapshot, superseded
from pgherd_instance.upgrade.follow import complete_exchange, follow, report_kept_data
from pgherd_instance.upgrade.journal import Journal, Phase
from pgherd_instance.upgrade.new_cluster import altered
from pgherd_instance.upgrade.pg_upgrade import error_message, pg_upgrade
from pgherd_instance.upgrade.place import CONTROL, Place, control, remove
from pgherd_instance.upgrade.store import Store

logger = logging.getLogger(__name__)

RESUMED_MEANWHILE = "the cluster was resumed in the meantime and continues with its previous data"


def resume(place: Place, store: Store, entry: Journal) -> None:
    """Continue from the journal's phase until the data directory holds complete old or new data."""
    if entry.phase in (Phase.PAUSE, Phase.LINK):
        _abort(place, store, entry, "the pod stopped before the new data was complete")
        return
    if entry.phase is Phase.STOP:
        reason = _objection(place, store, entry)
        if not reason:
            entry, reason = _complete(place, entry)
        if reason:
            _abort(place, store, entry, reason)
            return
    if entry.phase is Phase.LINKED:
        origin = handover.origin(place, entry)
        lineage.write(origin, (*lineage.read(place.data), *entry.identifiers))
        if entry.moment or entry.logical:
            snapshot.forget(place)
        elif entry.members > 1:
            snapshot.make(place, entry)
        # Restored or copied data shares no hard links with the old data, which therefore allows a rollback.
        aside = place.kept(entry.identifiers[0]) if entry.moment else place.old
        if entry.logical:
            aside = place.kept(entry.source)
        if entry.beside:
            rollback.forget(place)
        entry = journal.write(place, entry.exchange(origin, aside))
    if entry.phase is Phase.EXCHANGE:
        if not entry.identifiers:
            complete_exchange(place, entry)
            return
        journal.exchange(place, entry)
        if entry.logical and not entry.beside:
            superseded.record(place.kept(entry.source))
        entry = journal.write(place, entry.at(Phase.ANNOUNCE))
    if entry.phase is Phase.ANNOUNCE:
        if store.identify(*entry.identifiers):
            store.pause(paused=False)
            journal.write(place, entry.at(Phase.FINISH))
            store.report(entry.report("run", "starting the new server"))
            return
        entry = journal.write(place, entry.exchange_back(RESUMED_MEANWHILE))
    if entry.phase is Phase.RETURN:
        journal.exchange(place, entry)
        snapshot.forget(place)
        _abort(place, store, entry, entry.message)


def _objection(place: Place, store: Store, entry: Journal) -> str:
    """Return why the switch must not continue: an unclean shutdown, or another possible leader. Else return ''."""
    state = control(place, place.data).get("Database cluster state")
    if state != "shut down":
        return f"the server did not shut down cleanly (cluster state: {state})"
    return "" if store.waits_for_this_member(store.read(), entry.identifiers[0]) else RESUMED_MEANWHILE


def _complete(place: Place, entry: Journal) -> tuple[Journal, str]:
    """Complete the new data. Return (journal entry, error message or '')."""
    if entry.logical:
        entry = journal.write(place, entry.at(Phase.LINK))
        reason = handover.complete(place, entry)
        return (entry, reason) if reason else (journal.write(place, entry.at(Phase.LINKED)), "")
    return _begin_timeline(place, entry) if entry.moment else _link(place, entry)


def _link(place: Place, entry: Journal) -> tuple[Journal, str]:
    """Run ``pg_upgrade``. Return (journal entry, error message or '')."""
    checkpoint = control(place, place.data)["Latest checkpoint location"]
    entry = journal.write(place, entry.stopped_at(checkpoint))
    (place.new / "postgresql.auto.conf").write_text("".join(f"{line}\n" for line in altered(place, entry.target)))
    logger.info("pg_upgrade begins: PostgreSQL %s → %s", entry.source, entry.target)
    done = pg_upgrade(place, entry.source, entry.target)
    if done.returncode:
        return entry, error_message(done)
    logger.info("pg_upgrade has finished")
    return journal.write(place, entry.at(Phase.LINKED)), ""


def _begin_timeline(place: Place, entry: Journal) -> tuple[Journal, str]:
    """Start the timeline of restored data. Return (journal entry, error message or '')."""
    entry = journal.write(place, entry.at(Phase.LINK))
    if reason := restore_in_place.begin_timeline(place, entry):
        return entry, reason
    return journal.write(place, entry.at(Phase.LINKED)), ""


def _abort(place: Place, store: Store, entry: Journal, reason: str) -> None:
    """Return to the old data.

    No client has written through the new version, so it is enough to undo ``pg_upgrade``'s renaming of the control file
    (see PostgreSQL's documentation).
    """
    logger.error("keeping the data of PostgreSQL %s: %s", entry.source, reason)
    marked = place.data / f"{CONTROL}.old"
    if marked.exists():
        marked.replace(place.data / CONTROL)
    remove(place.new)
    if entry.logical and not entry.beside:
        rollback.forget(place)
    if entry.target != entry.source:
        tablespaces.remove(place.data, entry.target)
    store.pause(paused=False)
    journal.write(place, entry.at(Phase.FAILED, reason))
    store.report(entry.report("failed", reason))


def settle_data(place: Place, configuration: Mapping[str, Any], interrupted: Journal | None) -> None:
    """Resume an interrupted operation, then follow the DCS. See :class:`Store` for ``configuration``."""
    store = Store(configuration, reports=True)
    if interrupted is not None:
        resume(place, store, interrupted)
    follow(place, store)
    report_kept_data(place, store)

"""The primary's part between the end of the former server and the start of the new one.

Runs in the pod's main program, before Patroni, while no server and no other program of the pod runs. Each phase is
written down before it begins, so a pod that ended at any moment goes on here when it starts again: back to the former
version until ``pg_upgrade`` has finished, to the new one from then on.

It may have been away for so long, or unable to reach the store, that the others were let go on with the former data.
Then the way leads back from every phase, because they have taken writes.

Which data this member starts with, after an upgrade that was interrupted here, or that happened on the leader.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from typing import Any

from pgherd_instance.data import tablespaces
from pgherd_instance.logical_upgrade import handover, rollback
from pgherd_instance.upgrade import journal, lineage, restore_in_place, snapshot
from pgherd_instance.upgrade.follow import complete_exchange, follow, tell
from pgherd_instance.upgrade.journal import Journal, Phase
from pgherd_instance.upgrade.new_cluster import altered
from pgherd_instance.upgrade.pg_upgrade import complaint, pg_upgrade
from pgherd_instance.upgrade.place import CONTROL, Place, control, remove
from pgherd_instance.upgrade.store import Store

logger = logging.getLogger(__name__)

WENT_ON = "the cluster was taken out of its pause meanwhile, and goes on with its former data"


def carry_on(place: Place, store: Store, entry: Journal) -> None:
    """Afterwards the data folder holds whole data, of the former version or of the new one."""
    if entry.phase in (Phase.PAUSE, Phase.LINK):
        _return(place, store, entry, "the pod ended before the new data were whole")
        return
    if entry.phase is Phase.STOP:
        reason = _objection(place, store, entry)
        if not reason:
            entry, reason = _complete(place, entry)
        if reason:
            _return(place, store, entry, reason)
            return
    if entry.phase is Phase.LINKED:
        origin = handover.origin(place, entry)
        lineage.write(origin, (*lineage.read(place.data), *entry.identifiers))
        if entry.moment or entry.logical:
            snapshot.forget(place)
        elif entry.members > 1:
            snapshot.make(place, entry)
        # No link touches data that were restored or copied, so the former ones are the way back.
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
        entry = journal.write(place, entry.at(Phase.ANNOUNCE))
    if entry.phase is Phase.ANNOUNCE:
        if store.identify(*entry.identifiers):
            store.pause(paused=False)
            journal.write(place, entry.at(Phase.FINISH))
            store.report(entry.report("run", "the new server starts"))
            return
        entry = journal.write(place, entry.exchange_back(WENT_ON))
    if entry.phase is Phase.RETURN:
        journal.exchange(place, entry)
        snapshot.forget(place)
        _return(place, store, entry, entry.message)


def _objection(place: Place, store: Store, entry: Journal) -> str:
    """Why this member may not go on: its data are not at rest, or somebody else may lead by now."""
    state = control(place, place.data).get("Database cluster state")
    if state != "shut down":
        return f"the former server did not stop in order (it says: {state})"
    return "" if store.waits_for_this_member(store.look(), entry.identifiers[0]) else WENT_ON


def _complete(place: Place, entry: Journal) -> tuple[Journal, str]:
    """Make the new data whole: (the journal, why it failed)."""
    if entry.logical:
        entry = journal.write(place, entry.at(Phase.LINK))
        reason = handover.complete(place, entry)
        return (entry, reason) if reason else (journal.write(place, entry.at(Phase.LINKED)), "")
    return _begin_timeline(place, entry) if entry.moment else _link(place, entry)


def _link(place: Place, entry: Journal) -> tuple[Journal, str]:
    """(the journal, why it failed)."""
    checkpoint = control(place, place.data)["Latest checkpoint location"]
    entry = journal.write(place, entry.stopped_at(checkpoint))
    (place.new / "postgresql.auto.conf").write_text("".join(f"{line}\n" for line in altered(place, entry.target)))
    logger.info("pg_upgrade begins: PostgreSQL %s → %s", entry.source, entry.target)
    done = pg_upgrade(place, entry.source, entry.target)
    if done.returncode:
        return entry, complaint(done)
    logger.info("pg_upgrade has finished")
    return journal.write(place, entry.at(Phase.LINKED)), ""


def _begin_timeline(place: Place, entry: Journal) -> tuple[Journal, str]:
    """(the journal, why it failed)."""
    entry = journal.write(place, entry.at(Phase.LINK))
    if reason := restore_in_place.begin_timeline(place, entry):
        return entry, reason
    return journal.write(place, entry.at(Phase.LINKED)), ""


def _return(place: Place, store: Store, entry: Journal, reason: str) -> None:
    """The former data serve again. No server of the new version has taken a write on them: what ``pg_upgrade`` starts
    after linking knows no client, so taking its mark off the control file is enough (PostgreSQL's documentation)."""
    logger.error("the data of PostgreSQL %s stay: %s", entry.source, reason)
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
    """``configuration``: Patroni's, as far as it names the store and this member."""
    store = Store(configuration)
    if interrupted is not None:
        carry_on(place, store, interrupted)
    follow(place, store)
    tell(place, store)

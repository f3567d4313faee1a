"""An earlier moment is prepared while no server of the cluster runs.

No program can stop the servers in order here, and no member is known to have all rows. So nothing is exchanged in this
program: the prepared data become former data of this member, which the cluster can return to (:mod:`follow`). The
operator then names them in Patroni's store. This member leads with them, and each member keeps the data that it had.

Invariant: until the store names the prepared data, the present ones are untouched. Afterwards they are only renamed.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from pgarchive.archiver.disk import want_backup
from pgarchive.progress import listening
from pgherd_instance.upgrade import journal, restore_in_place
from pgherd_instance.upgrade.checks import Refused
from pgherd_instance.upgrade.follow import tell
from pgherd_instance.upgrade.journal import Journal
from pgherd_instance.upgrade.place import Place, identifier, kept
from pgherd_instance.upgrade.replaced import Replaced, end_of_wal
from pgherd_instance.upgrade.store import Store


def prepare(place: Place, store: Store, wish: Journal, *, only_check: bool) -> None:
    """Restore the moment beside the present data. Raises InstanceError, and then nothing has changed."""
    _require_no_primary(store)
    present = identifier(place, place.data)
    if not present:
        reason = "the control file of the present data cannot be read, so the cluster could not return to them"
        raise Refused(f"{reason}. Cure: restore into a new cluster")
    if not only_check and any(_is_prepared(folder, present, wish.moment) for folder in kept(place)):
        # The pod ended before it could report that.
        _tell_ready(place, store, wish)
        return
    found = restore_in_place.check(place, wish.moment)
    if only_check:
        timeline, position = end_of_wal(place)
        done = wish.report("done", f"nothing is in the way: {found}")
        store.report({**done, "wal": f"{timeline:08X}{position:016X}"})
        return
    beside = "no server runs; the data of that moment are restored beside the present ones"
    store.report(wish.report("check", beside))
    with listening(lambda line: store.report(wish.report("check", f"{beside}: {line}"))):
        timeline = restore_in_place.make(place, wish.moment)
    if reason := restore_in_place.begin_timeline(place, replace(wish, timeline=timeline)):
        raise Refused(reason)
    Replaced(present, wish.moment).write(place.new)
    prepared = place.kept(identifier(place, place.new))
    place.new.rename(prepared)
    journal.sync(prepared.parent)
    _tell_ready(place, store, wish)


def _is_prepared(folder: Path, present: str, moment: str) -> bool:
    replaced = Replaced.read(folder)
    return replaced is not None and (replaced.identifier, replaced.moment) == (present, moment)


def _tell_ready(place: Place, store: Store, wish: Journal) -> None:
    want_backup(place.data, f"the data of {wish.moment} take over")
    tell(place, store)
    store.report(wish.report("ready", f"the data of {wish.moment} are ready"))


def _require_no_primary(store: Store) -> None:
    """A member may hold the leader lock for some minutes while its server does not start."""
    leader = store.look().leader
    if leader is not None and leader.member.data.get("state") == "running":
        raise Refused(f"{leader.name} leads again. Cure: repeat the command")

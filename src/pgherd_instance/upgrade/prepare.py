"""``/scripts/inplace_upgrade.py MEMBERS``: the checks and the new data folder, beside a primary that goes on working.

Called as in the reference's image (spec lifecycle 6.4): ``PGVERSION`` names the version that is wanted, the argument
how many members there are. It returns as soon as the former server is about to stop; what comes of the upgrade then is
written on the member's pod (:data:`store.REPORT`). ``--check`` stops before anything has changed.

Nothing stops before every check has passed. A failure in here leaves the former version serving.
"""

from __future__ import annotations

import argparse
import logging
import os
import signal
from collections.abc import Callable, Sequence
from dataclasses import replace

import psycopg

from pgarchive.progress import listening
from pgherd_instance.errors import InstanceError
from pgherd_instance.logical_upgrade import begin, replica_copies, rollback
from pgherd_instance.server import connection
from pgherd_instance.upgrade import checks, journal, lock, own_extensions, restore_in_place, without_server
from pgherd_instance.upgrade.follow import tell
from pgherd_instance.upgrade.journal import Journal, Phase
from pgherd_instance.upgrade.place import Place, kept, major_of, remove
from pgherd_instance.upgrade.stop import stop_the_server
from pgherd_instance.upgrade.store import Store

logger = logging.getLogger(__name__)

STOPS_WITHIN = 90.0
"""Seconds from the word to stop until the pod's main program has taken over, or never will."""
OPERATION = "PGHERD_OPERATION"
"""Whatever it holds comes back in the reports."""
Way = Callable[[Place, Store, Journal, argparse.Namespace], None]
"""What is prepared. It raises InstanceError while the present data go on serving."""


def main(arguments: Sequence[str]) -> int:
    """0: it goes on by itself, or there is nothing to do; 1: refused; 2: called in a wrong way."""
    options = _options(arguments)
    patroni = connection.patroni()
    place, store = Place.configured(patroni), Store(patroni)
    if options.confirm:
        return _confirm(place, store)
    if options.give_up:
        lock.end_holder(place.folder)
        return 0
    if options.go:
        begin.say_go(place)
        return 0
    signal.signal(signal.SIGTERM, _given_up)
    wish, way = _wish(place, options)
    with lock.held(place.folder) as is_alone:
        if not is_alone or _goes_on(place, wish):
            logger.warning("an upgrade of this member is being prepared already")
            return 1
        if way is None:
            store.report(wish.report("done", f"the data are of PostgreSQL {wish.source} already"))
            return 0
        store.report(wish.report("check", "looking for what would be in the way"))
        try:
            _forget_interrupted(place, store)
            way(place, store, wish, options)
        except (InstanceError, psycopg.Error, OSError) as error:
            remove(place.new)
            own_extensions.create_again(place)
            store.report(wish.report("failed", str(error).strip()))
            logger.error("%s", error)
            return 1
    return 0


def _given_up(*_: object) -> None:
    raise checks.Refused("it was given up")


def _options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="inplace_upgrade.py")
    parser.add_argument("members", type=int, nargs="?", default=0)
    parser.add_argument("--check", action="store_true", help="only say what would be in the way")
    parser.add_argument("--no-way-back", action="store_true", help="no replica keeps the former data")
    parser.add_argument("--past", metavar="TIME", help="no upgrade: the data of that time, from the archive")
    parser.add_argument("--no-server", action="store_true", help="for --past, while no member's server runs")
    parser.add_argument("--logical", action="store_true", help="the new version follows first, and then takes over")
    parser.add_argument("--wait", action="store_true", help="for --go, and for the poolers")
    parser.add_argument("--go", action="store_true", help="let the version take over that waits for it")
    parser.add_argument("--copy", action="store_true", help="a replica has the version beforehand that follows")
    parser.add_argument("--give-up", action="store_true", help="end what is being prepared; nothing has changed then")
    parser.add_argument("--back", action="store_true", help="return to the former data, which have followed")
    parser.add_argument("--confirm", action="store_true", help="remove the former data that this member keeps")
    return parser.parse_args(arguments)


def _wish(place: Place, options: argparse.Namespace) -> tuple[Journal, Way | None]:
    """(what is wanted, how it is prepared; None when it is so already)."""
    source, target = major_of(place.data), os.environ.get("PGVERSION", "").partition(".")[0]
    if not target.isdecimal():
        raise InstanceError("PGVERSION names no version")
    wish = Journal(Phase.PAUSE, source, target, members=options.members, operation=os.environ.get(OPERATION, ""))
    if options.past:
        return replace(wish, target=source, moment=options.past), _turn_back
    if options.back:
        note = rollback.read(place)
        if note is None:
            return replace(wish, target=source), None
        former = major_of(place.data.with_name(note.folder))
        return replace(wish, target=former, logical=True, beside=note.folder), begin.go_back
    if int(target) <= int(source):
        return wish, None
    if options.copy:
        return wish, replica_copies.follow_copy
    return (replace(wish, logical=True), begin.follow_beside) if options.logical else (wish, _in_place)


def _in_place(place: Place, store: Store, wish: Journal, options: argparse.Namespace) -> None:
    checks.check(place, store, wish, only=options.check)
    keeper, why_nobody = ("", "nobody wants it") if options.no_way_back else checks.keeper(place, store)
    if options.check:
        remove(place.new)
        why_nobody = f": {why_nobody}" if why_nobody else ""
        kept_by = f"{keeper or 'no member'} will keep the former data{why_nobody}"
        store.report(wish.report("done", f"nothing is in the way; {kept_by}"))
        return
    stop_the_server(place, store, replace(wish, keeper=keeper), waits=options.wait)


def _turn_back(place: Place, store: Store, wish: Journal, options: argparse.Namespace) -> None:
    if options.no_server:
        without_server.prepare(place, store, wish, only_check=options.check)
        return
    checks.require_leader(store)
    found = restore_in_place.check(place, wish.moment)
    if options.check:
        store.report(wish.report("done", f"nothing is in the way: {found}"))
        return
    beside = "the data of that moment are restored beside the present ones, which serve"
    store.report(wish.report("check", beside))
    with listening(lambda line: store.report(wish.report("check", f"{beside}: {line}"))):
        timeline = restore_in_place.make(place, wish.moment)
    checks.require_leader(store)
    stop_the_server(place, store, replace(wish, timeline=timeline), waits=options.wait)


def _confirm(place: Place, store: Store) -> int:
    rollback.give_up(place)
    for folder in kept(place):
        remove(folder)
    tell(place, store)
    return 0


def _goes_on(place: Place, wish: Journal) -> bool:
    """Whether an earlier call for the same operation has just told the server to stop. Who asked may ask twice."""
    entry = journal.read(place)
    same = entry is not None and entry.operation == wish.operation != "" and entry.phase is Phase.STOP
    return same and journal.age(place) < STOPS_WITHIN


def _forget_interrupted(place: Place, store: Store) -> None:
    """An earlier run of this program was killed after it had paused Patroni: nobody would take over for ever."""
    entry = journal.read(place)
    if entry is not None and entry.phase in (Phase.PAUSE, Phase.STOP):
        store.pause(paused=False)
        journal.write(place, entry.at(Phase.FAILED, "the preparation was killed"))

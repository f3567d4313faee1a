"""An upgrade by logical replication, and the way back from it, as ``/scripts/inplace_upgrade.py`` begins them.

Both raise InstanceError while the present version goes on serving.
"""

from __future__ import annotations

import argparse
import time

from pgherd_instance.data import tablespaces
from pgherd_instance.logical_upgrade import preparation
from pgherd_instance.server import postmaster
from pgherd_instance.upgrade import checks
from pgherd_instance.upgrade.journal import Journal
from pgherd_instance.upgrade.place import Place, remove, require_none_kept
from pgherd_instance.upgrade.reporter import Reporter
from pgherd_instance.upgrade.stop import stop_the_server
from pgherd_instance.upgrade.store import Store

CLOSE_WITHIN = 120.0
GO = "go"
"""File in the folder of the upgrades: the new version may take over."""


def say_go(place: Place) -> None:
    """Whoever has asked for an upgrade that waits says when it goes on."""
    (place.folder / GO).touch()


def follow_beside(place: Place, store: Store, wish: Journal, options: argparse.Namespace) -> None:
    """The new version follows, and takes over; when ``options.wait``, as soon as somebody says so."""
    if tablespaces.are_there(place.data):
        # A copy beside the data would need the same folders, and whoever removes it would remove theirs.
        raise checks.Refused("there are tablespaces, which a copy in the same pod cannot have. Cure: upgrade in place")
    require_none_kept(place)
    checks.check(place, store, wish, only=True)
    remove(place.new)
    if options.check:
        store.report(wish.report("done", "nothing is in the way; the former version will follow the new one"))
        return
    (place.folder / GO).unlink(missing_ok=True)
    reporter = Reporter(store, wish)

    def may_end() -> bool:
        reporter.say("ready", f"PostgreSQL {wish.target} follows closely, and can take over")
        return not options.wait or (place.folder / GO).exists()

    source = preparation.Source.here(wish.source)
    preparation.prepare(place, source, wish.target, lambda text: reporter.say("check", text), may_end)
    reporter.end()
    try:
        checks.require_leader(store)
        stop_the_server(place, store, wish, waits=options.wait)
    except BaseException:
        preparation.forget(place, source)
        raise


def go_back(place: Place, store: Store, wish: Journal, options: argparse.Namespace) -> None:
    """The former version, which has followed, gets the last changes and takes over."""
    checks.require_leader(store)
    store.report(wish.report("check", "the former version gets the last changes; clients work"))
    deadline = time.monotonic() + CLOSE_WITHIN

    def limited(_: str) -> None:
        if time.monotonic() > deadline:
            raise checks.Refused("the former version does not come close to the present one")

    preparation.catch_up(place, preparation.Source.here(wish.source), say=limited)
    postmaster.end(place.data.with_name(wish.beside), gently=True)
    stop_the_server(place, store, wish, waits=options.wait)

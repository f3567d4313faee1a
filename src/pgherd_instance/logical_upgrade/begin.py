"""Starts a logical upgrade or its rollback for ``/scripts/inplace_upgrade.py``.

If either raises InstanceError, the current version keeps serving.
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
"""Marker file in the upgrade directory: the new version may take over."""


def say_go(place: Place) -> None:
    """Allow a waiting upgrade to continue."""
    (place.folder / GO).touch()


def follow_beside(place: Place, store: Store, wish: Journal, options: argparse.Namespace) -> None:
    """Replicate to the new version and switch to it. With ``options.wait``, wait for ``--go`` before switching."""
    if tablespaces.are_there(place.data):
        # The copy would share the tablespace directories, and removing it would remove the primary's files.
        raise checks.Refused("a logical upgrade does not support tablespaces. To fix: upgrade in place")
    require_none_kept(place)
    checks.check(place, store, wish, only=True)
    remove(place.new)
    if options.check:
        store.report(wish.report("done", "all checks passed; the previous version will replicate from the new one"))
        return
    (place.folder / GO).unlink(missing_ok=True)
    reporter = Reporter(store, wish)

    def may_end() -> bool:
        reporter.say("ready", f"PostgreSQL {wish.target} has caught up and can take over")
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
    """Let the previous version apply the last changes and take over."""
    checks.require_leader(store)
    store.report(wish.report("check", "the previous version is applying the last changes; the database is available"))
    deadline = time.monotonic() + CLOSE_WITHIN

    def limited(_: str) -> None:
        if time.monotonic() > deadline:
            raise checks.Refused("the previous version did not catch up in time")

    preparation.catch_up(place, preparation.Source.here(wish.source), say=limited)
    postmaster.end(place.data.with_name(wish.beside), gently=True)
    stop_the_server(place, store, wish, waits=options.wait)

"""Starts a logical upgrade or its rollback for ``/scripts/inplace_upgrade.py``.

If either raises InstanceError, the current version keeps serving.
"""

from __future__ import annotations

import argparse
import time

from pgherd_instance.data import tablespaces
from pgherd_instance.logical_upgrade import preparation, publisher, rollback
from pgherd_instance.server import postmaster
from pgherd_instance.upgrade import checks, lock
from pgherd_instance.upgrade.journal import Journal
from pgherd_instance.upgrade.place import Place, remove, require_none_kept
from pgherd_instance.upgrade.reporter import Reporter
from pgherd_instance.upgrade.stop import stop_the_server
from pgherd_instance.upgrade.store import Store

CATCH_UP_TIMEOUT = 120.0
GO = "go"
"""Marker file in the upgrade directory: the new version may take over."""


def approve(place: Place) -> None:
    """Allow a waiting upgrade to continue."""
    (place.directory / GO).touch()


def upgrade(place: Place, store: Store, request: Journal, options: argparse.Namespace) -> None:
    """Replicate to the new version and switch to it. With ``options.wait``, wait for ``--go`` before switching."""
    if tablespaces.exist(place.data):
        # The copy would share the tablespace directories, and removing it would remove the primary's files.
        raise checks.Refused("a logical upgrade does not support tablespaces. To fix: upgrade in place")
    if not options.check:
        # The operator deletes the data from before the last upgrade once the check has passed.
        require_none_kept(place)
    checks.check(place, store, request, only=True)
    remove(place.new)
    if options.check:
        store.report(request.report("done", "all checks passed; the previous version will replicate from the new one"))
        return
    (place.directory / GO).unlink(missing_ok=True)
    reporter = Reporter(store, request)

    def may_end() -> bool:
        reporter.say("ready", f"PostgreSQL {request.target} has caught up and can take over")
        return not options.wait or (place.directory / GO).exists()

    source = preparation.Source.here(request.source)
    preparation.prepare(place, source, request.target, lambda text: reporter.say("check", text), may_end)
    reporter.end()
    try:
        checks.require_leader(store)
        stop_the_server(place, store, request, waits=options.wait)
    except BaseException:
        preparation.forget(place, source)
        raise


def roll_back(place: Place, store: Store, request: Journal, options: argparse.Namespace) -> None:
    """Let the previous version apply the last changes and take over."""
    checks.require_leader(store)
    store.report(
        request.report("check", "the previous version is applying the last changes; the database is available")
    )
    deadline = time.monotonic() + CATCH_UP_TIMEOUT

    def limited(_: str) -> None:
        if rollback.read(place) is None:
            raise checks.Refused(
                "replication to the previous version has just ended (repeat the command to see what a rollback loses)"
            )
        if time.monotonic() > deadline:
            raise checks.Refused("the previous version did not catch up in time")

    source = preparation.Source.here(request.source)
    # The replication may have exited at a restart of the primary.
    with lock.awaiting_replication(place.directory):
        preparation.catch_up(place, source, limited)
    # The handover checks this again, but by then the clients are disconnected.
    publisher.require_complete(source.conninfo)
    postmaster.stop(place.data.with_name(request.beside), gently=True)
    stop_the_server(place, store, request, waits=options.wait)

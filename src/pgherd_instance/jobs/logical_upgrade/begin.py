"""Starts a logical upgrade or its rollback for ``/scripts/inplace_upgrade.py``.

If either raises InstanceError, the current version keeps serving.
"""

from __future__ import annotations

import argparse
import time

from pgherd_instance.dcs.client import Dcs
from pgherd_instance.generations import previous
from pgherd_instance.generations.journal import Journal
from pgherd_instance.jobs.logical_upgrade import preparation, publisher, rollback
from pgherd_instance.jobs.reporter import Reporter
from pgherd_instance.jobs.upgrade import checks
from pgherd_instance.jobs.upgrade.stop import stop_the_server
from pgherd_instance.postgres import postmaster
from pgherd_instance.postgres.data_directory import delete_data
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import lock, tablespaces

CATCH_UP_TIMEOUT = 120.0
GO = "go"
"""Marker file in the upgrade directory: the new version may take over."""


def approve(layout: InstanceLayout) -> None:
    """Allow a waiting upgrade to continue."""
    (layout.directory / GO).touch()


def upgrade(layout: InstanceLayout, store: Dcs, request: Journal, options: argparse.Namespace) -> None:
    """Replicate to the new version and switch to it. With ``options.wait``, wait for ``--go`` before switching."""
    if tablespaces.exist(layout.data):
        # The copy would share the tablespace directories, and removing it would remove the primary's files.
        raise checks.Refused("a logical upgrade does not support tablespaces. To fix: upgrade in place")
    if not options.check:
        # The operator deletes the data from before the last upgrade once the check has passed.
        previous.require_none(layout)
    checks.check(layout, store, request, only=True)
    delete_data(layout.new)
    if options.check:
        store.report(request.report("done", "all checks passed; the previous version will replicate from the new one"))
        return
    (layout.directory / GO).unlink(missing_ok=True)
    reporter = Reporter(store, request)

    def may_end() -> bool:
        reporter.say("ready", f"PostgreSQL {request.target} has caught up and can take over")
        return not options.wait or (layout.directory / GO).exists()

    source = preparation.Source.here(request.source)
    preparation.prepare(layout, source, request.target, lambda text: reporter.say("check", text), may_end)
    reporter.end()
    try:
        checks.require_leader(store)
        stop_the_server(layout, store, request, waits=options.wait)
    except BaseException:
        preparation.forget(layout, source)
        raise


def roll_back(layout: InstanceLayout, store: Dcs, request: Journal, options: argparse.Namespace) -> None:
    """Let the previous version apply the last changes and take over."""
    checks.require_leader(store)
    store.report(
        request.report("check", "the previous version is applying the last changes; the database is available")
    )
    deadline = time.monotonic() + CATCH_UP_TIMEOUT

    def limited(_: str) -> None:
        if rollback.read(layout) is None:
            raise checks.Refused(
                "replication to the previous version has just ended (repeat the command to see what a rollback loses)"
            )
        if time.monotonic() > deadline:
            raise checks.Refused("the previous version did not catch up in time")

    source = preparation.Source.here(request.source)
    # The replication may have exited at a restart of the primary.
    with lock.awaiting_replication(layout.directory):
        preparation.catch_up(layout, source, limited)
    # The handover checks this again, but by then the clients are disconnected.
    publisher.require_complete(source.conninfo)
    postmaster.stop(layout.beside(request.beside), gently=True)
    stop_the_server(layout, store, request, waits=options.wait)

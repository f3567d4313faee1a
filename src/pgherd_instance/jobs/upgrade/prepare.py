"""``/scripts/inplace_upgrade.py MEMBERS``: checks and prepares an upgrade while the primary keeps running.

The interface is Spilo's (spec lifecycle 6.4): ``PGVERSION`` is the target version and the argument is the number of
members. The program returns just before the old server stops. Later progress appears in a pod annotation
(:data:`store.REPORT`). ``--check`` changes nothing.

Nothing stops until all checks have passed. After a failure here, the old version keeps serving.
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
from pgherd_instance.dcs.client import Dcs
from pgherd_instance.generations import journal, previous
from pgherd_instance.generations.journal import Journal, Kind, Phase
from pgherd_instance.jobs.logical_upgrade import begin, preparation, replica_copies, rollback
from pgherd_instance.jobs.restore import restore_in_place, without_server
from pgherd_instance.jobs.upgrade import checks, own_extensions
from pgherd_instance.jobs.upgrade.stop import stop_the_server
from pgherd_instance.postgres import connection
from pgherd_instance.postgres.data_directory import delete_data, major_of
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import lock
from pgherd_instance.system.errors import InstanceError

logger = logging.getLogger(__name__)

STOPS_WITHIN = 90.0
"""Seconds after the stop request within which the main program takes over, if it ever does."""
OPERATION = "PGHERD_OPERATION"
"""Variable whose value is repeated in the reports."""
Strategy = Callable[[InstanceLayout, Dcs, Journal, argparse.Namespace], None]
"""A function that prepares one kind of operation. If it raises InstanceError, the current data keeps serving."""


def main(arguments: Sequence[str]) -> int:
    """Return 0 if the operation continues on its own or is unnecessary, 1 if it is refused. Usage errors exit with
    2."""
    options = _options(arguments)
    patroni = connection.patroni()
    layout, store = InstanceLayout.configured(patroni), Dcs(patroni)
    if options.confirm:
        return _confirm(layout, store)
    if options.give_up:
        lock.cancel_holder(layout.directory)
        return 0
    if options.go:
        begin.approve(layout)
        return 0
    signal.signal(signal.SIGTERM, _cancelled)
    request, strategy = _request(layout, options)
    with lock.held(layout.directory) as acquired:
        if not acquired or _is_in_progress(layout, request):
            logger.warning("an upgrade of this member is already being prepared")
            return 1
        if strategy is None:
            store.report(request.report("done", f"already on PostgreSQL {request.source}"))
            return 0
        store.report(request.report("check", "running the checks"))
        try:
            _forget_interrupted(layout, store)
            strategy(layout, store, request, options)
        except (InstanceError, psycopg.Error, OSError) as error:
            delete_data(layout.new)
            own_extensions.create_again(layout)
            store.report(request.report("failed", str(error).strip()))
            logger.error("%s", error)
            return 1
    return 0


def _cancelled(*_: object) -> None:
    raise checks.Refused("the operation was cancelled")


def _options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="inplace_upgrade.py")
    parser.add_argument("members", type=int, nargs="?", default=0)
    parser.add_argument("--check", action="store_true", help="only run the checks")
    parser.add_argument("--no-way-back", action="store_true", help="keep no previous data for a rollback")
    parser.add_argument("--past", metavar="TIME", help="restore to this time from the archive instead of upgrading")
    parser.add_argument("--no-server", action="store_true", help="with --past: no member has a running server")
    parser.add_argument("--logical", action="store_true", help="upgrade by logical replication")
    parser.add_argument("--wait", action="store_true", help="wait for --go, and for the poolers to pause")
    parser.add_argument("--go", action="store_true", help="let a waiting upgrade switch to the new version")
    parser.add_argument("--copy", action="store_true", help="on a replica: copy the new version before the switch")
    parser.add_argument("--give-up", action="store_true", help="cancel the preparation; nothing changes")
    parser.add_argument("--back", action="store_true", help="roll back a logical upgrade")
    parser.add_argument("--confirm", action="store_true", help="remove the previous data that this member keeps")
    return parser.parse_args(arguments)


def _request(layout: InstanceLayout, options: argparse.Namespace) -> tuple[Journal, Strategy | None]:
    """Return the requested operation and the function that prepares it, or None if there is nothing to do."""
    source, target = major_of(layout.data), os.environ.get("PGVERSION", "").partition(".")[0]
    if not target.isdecimal():
        raise InstanceError("PGVERSION is not a major version")
    request = Journal(Phase.PAUSE, source, target, members=options.members, operation=os.environ.get(OPERATION, ""))
    if options.past:
        return replace(request, kind=Kind.RESTORE, target=source, moment=options.past), _restore
    if options.back:
        note = rollback.read(layout)
        if note is None:
            return replace(request, target=source), None
        major = major_of(layout.beside(note.folder))
        return replace(request, kind=Kind.ROLLBACK, target=major, beside=note.folder), begin.roll_back
    if int(target) <= int(source):
        return request, None
    if options.copy:
        return request, replica_copies.follow_copy
    return (replace(request, kind=Kind.LOGICAL), begin.upgrade) if options.logical else (request, _in_place)


def _in_place(layout: InstanceLayout, store: Dcs, request: Journal, options: argparse.Namespace) -> None:
    # pg_upgrade would find the slots of the last logical upgrade unconsumed, but only after the server has stopped.
    if not options.check and rollback.read(layout) is not None:
        previous.require_none(layout)
    preparation.forget_abandoned(layout)
    checks.check(layout, store, request, only=options.check)
    keeper, reason = ("", "rollback is disabled") if options.no_way_back else checks.keeper(layout, store)
    if options.check:
        delete_data(layout.new)
        reason = f": {reason}" if reason else ""
        kept_by = f"{keeper or 'no member'} will keep the previous data{reason}"
        store.report(request.report("done", f"all checks passed; {kept_by}"))
        return
    stop_the_server(layout, store, replace(request, keeper=keeper), waits=options.wait)


def _restore(layout: InstanceLayout, store: Dcs, request: Journal, options: argparse.Namespace) -> None:
    if options.no_server:
        without_server.prepare(layout, store, request, only_check=options.check)
        return
    checks.require_leader(store)
    found = restore_in_place.check(layout, request.moment)
    if options.check:
        store.report(request.report("done", f"all checks passed: {found}"))
        return
    beside = "restoring next to the current data, which stays available"
    store.report(request.report("check", beside))
    with listening(lambda line: store.report(request.report("check", f"{beside}: {line}"))):
        timeline = restore_in_place.make(layout, request.moment)
    checks.require_leader(store)
    stop_the_server(layout, store, replace(request, timeline=timeline), waits=options.wait)


def _confirm(layout: InstanceLayout, store: Dcs) -> int:
    rollback.end_replication(layout)
    previous.delete_all(layout)
    previous.report(layout, store)
    return 0


def _is_in_progress(layout: InstanceLayout, request: Journal) -> bool:
    """Return True if an earlier call for this operation has just stopped the server. Callers may retry."""
    entry = journal.read(layout)
    same = entry is not None and entry.operation == request.operation != "" and entry.phase is Phase.STOP
    return same and journal.age(layout) < STOPS_WITHIN


def _forget_interrupted(layout: InstanceLayout, store: Dcs) -> None:
    """Resume Patroni if an earlier run was killed after pausing it. Otherwise failover would stay disabled."""
    entry = journal.read(layout)
    if entry is not None and entry.phase in (Phase.PAUSE, Phase.STOP):
        store.pause(paused=False)
        journal.write(layout, entry.at(Phase.FAILED, "the preparation was killed"))

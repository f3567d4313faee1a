"""Prepares an in-place restore while no server of the cluster is running.

The servers cannot be shut down cleanly, and no member is known to have all rows. So this program swaps nothing. It
stores the restored data like data that is kept for a rollback (:mod:`follow`), and the operator writes its identifier
to the DCS. This member then becomes the leader, and every member keeps its previous data.

Invariant: the current data is untouched until the DCS has the new identifier. After that it is only renamed.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from pgarchive.archiver.disk import request_backup
from pgarchive.progress import listening
from pgherd_instance.dcs.client import Dcs
from pgherd_instance.generations.join import report_kept_data
from pgherd_instance.generations.journal import Journal
from pgherd_instance.generations.replaced import Replaced, end_of_wal
from pgherd_instance.jobs.restore import restore_in_place
from pgherd_instance.jobs.upgrade.checks import Refused
from pgherd_instance.postgres.data_directory import identifier
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import kept


def prepare(layout: InstanceLayout, store: Dcs, request: Journal, *, only_check: bool) -> None:
    """Restore next to the current data. Raises InstanceError, in which case nothing has changed."""
    _require_no_primary(store)
    current = identifier(layout, layout.data)
    if not current:
        reason = "the control file of the current data is unreadable, so the restore could not be undone"
        raise Refused(f"{reason}. To fix: restore into a new cluster")
    if not only_check and any(_is_prepared(directory, current, request.moment) for directory in kept(layout)):
        # The pod stopped before it could report this.
        _report_ready(layout, store, request)
        return
    found = restore_in_place.check(layout, request.moment)
    if only_check:
        timeline, position = end_of_wal(layout)
        done = request.report("done", f"all checks passed: {found}")
        store.report({**done, "wal": f"{timeline:08X}{position:016X}"})
        return
    beside = "no server is running; restoring next to the current data"
    store.report(request.report("check", beside))
    with listening(lambda line: store.report(request.report("check", f"{beside}: {line}"))):
        timeline = restore_in_place.make(layout, request.moment)
    if reason := restore_in_place.begin_timeline(layout, replace(request, timeline=timeline)):
        raise Refused(reason)
    Replaced(current, request.moment).write(layout.new)
    prepared = layout.kept(identifier(layout, layout.new))
    layout.new.rename(prepared)
    whole_files.sync(prepared.parent)
    _report_ready(layout, store, request)


def _is_prepared(directory: Path, current: str, target_time: str) -> bool:
    replaced = Replaced.read(directory)
    return replaced is not None and (replaced.identifier, replaced.moment) == (current, target_time)


def _report_ready(layout: InstanceLayout, store: Dcs, request: Journal) -> None:
    request_backup(layout.data, f"the cluster is being restored to {request.moment}")
    report_kept_data(layout, store)
    store.report(request.report("ready", f"the data of {request.moment} is ready"))


def _require_no_primary(store: Dcs) -> None:
    """Raise Refused if a primary runs. A member whose server cannot start may hold the leader lock for minutes."""
    leader = store.read().leader
    if leader is not None and leader.member.data.get("state") == "running":
        raise Refused(f"{leader.name} is running as the primary again. To fix: repeat the command")

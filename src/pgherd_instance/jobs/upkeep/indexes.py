"""The commands that guard and repair indexes after a change of the sort order (:mod:`.repair`).

Invariant: a closed gate opens only once each unique index is in order or its table refuses new rows, or if the user
says so. The supervisor repeats the repair until then. Versions and the record change last, so an interrupted run is
repeated.
"""

from __future__ import annotations

from collections.abc import Sequence

from pgherd_instance.jobs import caller, restored_volume
from pgherd_instance.jobs.bootstrap import fault_reports
from pgherd_instance.jobs.upkeep.repair import Repair
from pgherd_instance.postgres import connection, gate, sessions
from pgherd_instance.postgres.restarts import repeat_after_restart
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.keys import CLOSED_GATE, MISORDERED_INDEXES, UNCHECKED_INDEXES

LOCK = 6023498113
"""Advisory lock that prevents concurrent runs."""


def compare(_: Sequence[str]) -> int:
    """``compare-order``: return 0 if this replica may accept writes as soon as it is promoted."""
    is_foreign = VolumeLayout(connection.data()).doubted_indexes.exists()
    return 1 if Repair(sessions.local(), is_foreign=is_foreign).at_risk else 0


def main(arguments: Sequence[str]) -> int:
    """``mend-indexes [--all | --open]``: return 0 once all indexes are in order. Waits for a run that has begun.

    ``--all`` trusts neither the record nor the versions. ``--open`` admits the clients first.
    """
    conninfo, layout = sessions.local(), VolumeLayout(connection.data())
    caller.become_owner()
    if "--open" in arguments:
        _open_gate(conninfo, layout)
    return 0 if repeat_after_restart(conninfo, lambda: run(conninfo, layout, checks_all="--all" in arguments)) else 1


def run(conninfo: str, layout: VolumeLayout, *, checks_all: bool = False) -> bool:
    """Return True if all indexes are in order. Raises psycopg.Error if the server is gone."""
    with sessions.exclusively(conninfo, LOCK):
        repair = Repair(conninfo, is_foreign=layout.doubted_indexes.exists(), checks_all=checks_all)
        if gate.is_closed(layout.data) and not _guard(repair):
            return False
        _open_gate(conninfo, layout)
        repair.b_trees()
        fault_reports.report(MISORDERED_INDEXES, repair.misordered)
        repair.finish()
        fault_reports.report(UNCHECKED_INDEXES, repair.unchecked)
        if repair.succeeded:
            layout.doubted_indexes.unlink(missing_ok=True)
        return repair.succeeded


def _guard(repair: Repair) -> bool:
    """Return True once clients may write."""
    with sessions.connect(repair.conninfo) as server:
        gate.end_clients(server.execute)  # one may have been logging in while the gate closed
    if not fault_reports.exist(CLOSED_GATE):
        fault_reports.publish(CLOSED_GATE, {name: ["the check is running"] for name in repair.at_risk})
    repair.guard()
    if repair.at_risk:
        fault_reports.report(CLOSED_GATE, repair.at_risk)
    return not repair.at_risk


def _open_gate(conninfo: str, layout: VolumeLayout) -> None:
    restored_volume.separate(layout, conninfo)
    with sessions.connect(conninfo) as server:
        gate.release(layout.data, server.execute)
    fault_reports.publish(CLOSED_GATE, {})

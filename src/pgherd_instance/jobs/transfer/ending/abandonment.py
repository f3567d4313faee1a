"""Prepares the cleanup of this cluster alone, after the user has declared the other server gone."""

from __future__ import annotations

from pgherd_instance.jobs.transfer.decision import Decision, latest_decision
from pgherd_instance.jobs.transfer.report import Report
from pgherd_instance.jobs.transfer.rows import replication
from pgherd_instance.jobs.transfer.servers import fence
from pgherd_instance.jobs.transfer.servers.sides import Transfer
from pgjobs import Phase


def settle(transfer: Transfer, *, opens: bool) -> Report:
    """Give each database of this cluster its latest decision, and return the last report.

    With ``opens``, the databases that have not settled that decision accept writes.
    """
    local = transfer.local
    latest = latest_decision(tuple(one.state.for_decision() for one in local.databases()))
    closed = []
    names = {}
    for database in local.databases():
        # The other server may have decided. Without a decision, the cleanup would open this one.
        database.state.decision.set(latest or Decision.SWITCHED)
        if opens and database.state.settled.get() is not latest:
            replication.unsubscribe(database)
            fence.open_(database)
        if fence.is_closed(database):
            closed.append(database.name)
        names[database.state.source_name.get()] = database.name
    message = "ended"
    if closed:
        reopen = f"reset their default_transaction_read_only, and drop their schema {local.name} with CASCADE"
        message += f"; {', '.join(closed)} stay read-only, because newer rows may be elsewhere (to open them, {reopen})"
    if latest is Decision.RETURNED:
        return Report(Phase.DONE, message, moved={})
    if transfer.request.is_export or closed:
        return Report(Phase.DONE, message)
    return Report(Phase.DONE, message, moved=names)

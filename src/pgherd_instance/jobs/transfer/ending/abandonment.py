"""Prepares the cleanup of this cluster alone, after the user has declared the other server gone.

Invariant: a database stays closed unless this cluster's own state proves that the other server takes no writes.
"""

from __future__ import annotations

from pgherd_instance.jobs.transfer.decision import Decision
from pgherd_instance.jobs.transfer.report import Report
from pgherd_instance.jobs.transfer.rows import replication
from pgherd_instance.jobs.transfer.servers import fence
from pgherd_instance.jobs.transfer.servers.sides import Transfer
from pgjobs import Phase


def settle(transfer: Transfer) -> Report:
    """Give each database of this cluster the latest known decision, and return the last report."""
    local, is_export = transfer.local, transfer.request.is_export
    states = [(one.state.decision.get(), fence.is_closed(one)) for one in local.databases()]
    stage = next((one for one in (Decision.RETURNED, Decision.SWITCHED) if one in dict(states)), Decision.NONE)
    if not stage and not (is_export and states and all(is_closed for _, is_closed in states)):
        return Report(Phase.CANCELLED, "cancelled", {})
    closed, moved = [], {}
    for database in local.databases():
        # An export whose fence is closed may have been decided at the other server.
        database.state.decision.set(stage or Decision.SWITCHED)
        if stage == (Decision.RETURNED if is_export else Decision.SWITCHED) and database.state.settled.get() != stage:
            replication.unsubscribe(database)
            fence.open_(database)
        if fence.is_closed(database):
            closed.append(database.name)
        moved[database.state.source_name.get()] = database.name
    message = "ended"
    if closed:
        reopen = f"reset their default_transaction_read_only, and drop their schema {local.name} with CASCADE"
        message += f"; {', '.join(closed)} stay read-only, because newer rows may be elsewhere (to open them, {reopen})"
    return Report(Phase.DONE, message, {} if stage == Decision.RETURNED else None if is_export or closed else moved)

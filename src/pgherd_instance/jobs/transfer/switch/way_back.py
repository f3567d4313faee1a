"""Replicates from the target to the source after the switch, so that a return loses no row."""

from __future__ import annotations

from pgarchive.system.progress import readable
from pgherd_instance.jobs.transfer.rows import replication
from pgherd_instance.jobs.transfer.schema import definitions
from pgherd_instance.jobs.transfer.schema.definitions import Definitions
from pgherd_instance.jobs.transfer.servers import tables
from pgherd_instance.jobs.transfer.servers.sides import Link, Transfer


def watch(link: Link, current: Definitions) -> str:
    """Return why the source no longer follows the target; empty if it does. A useless slot is dropped."""
    target = link.target
    if not target.state.has_way_back.get():
        return "the switch was made without --way-back"
    if not target.state.no_way_back.get():
        if (limit := target.state.exceeded_limit.get()) is not None:
            target.state.no_way_back.set(f"{target} retained more than {readable(limit)} of WAL for the way back")
        elif not replication.has_slot(link.back):
            target.state.no_way_back.set(f"{target} has lost its replication slot, as happens in a failover")
        elif definitions.checksum(current.of(target)) != target.state.definitions_at_switch.get():
            target.state.no_way_back.set(f"the definitions of {target} have changed")
        elif withdrawn := {table.name for table in tables.replicated(target)} - replication.published(target):
            target.state.no_way_back.set(f"the table {min(withdrawn)} of {target} was without a replica identity")
    if reason := target.state.no_way_back.get():
        replication.unpublish(target)
        replication.unsubscribe(link.source)
    return reason


def prepare(transfer: Transfer, link: Link) -> None:
    """Publish the target, and give the source a disabled subscription. :func:`handover.undo` removes both."""
    link.target.state.has_way_back.set(True)
    replication.publish(link.back)
    wanted = tables.replicated(link.target)
    added = {table.name for table in replication.add_all(link.target, wanted)}
    for table in wanted:
        if table.name not in added:
            replication.add(link.target, table)
    replication.subscribe(transfer, link.back, copy=False)
    replication.bypass_row_security(link.back, wanted)

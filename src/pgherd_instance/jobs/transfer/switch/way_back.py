"""Replicates from the target to the source after the switch, so that a return loses no row."""

from __future__ import annotations

from pgarchive.progress import readable
from pgherd_instance.jobs.transfer.rows import publisher_guard, replication
from pgherd_instance.jobs.transfer.schema import definitions
from pgherd_instance.jobs.transfer.schema.definitions import Definitions
from pgherd_instance.jobs.transfer.servers import tables
from pgherd_instance.jobs.transfer.servers.sides import Link, Transfer

NO_WAY_BACK = "no way back"


def watch(link: Link, current: Definitions) -> str:
    """Return why the source no longer follows the target; empty if it does. A useless slot is dropped."""
    target = link.target
    if not target.get("way back"):
        return "the switch was made without --way-back"
    if not target.get(NO_WAY_BACK):
        if limit := target.get(publisher_guard.EXCEEDED):
            target.put(NO_WAY_BACK, f"{target} retained more than {readable(int(limit))} of WAL for the way back")
        elif not replication.has_slot(link.back):
            target.put(NO_WAY_BACK, f"{target} has lost its replication slot, as happens in a failover")
        elif definitions.checksum(current.of(target)) != target.get("definitions"):
            target.put(NO_WAY_BACK, f"the definitions of {target} have changed")
        elif withdrawn := {table.name for table in tables.replicated(target)} - replication.published(target):
            target.put(NO_WAY_BACK, f"the table {min(withdrawn)} of {target} was without a replica identity")
    if reason := target.get(NO_WAY_BACK):
        replication.unpublish(target)
        replication.unsubscribe(link.source)
    return reason


def prepare(transfer: Transfer, link: Link) -> None:
    """Publish the target, and give the source a disabled subscription. :func:`handover.undo` removes both."""
    link.target.put("way back", "true")
    replication.publish(link.back)
    wanted = tables.replicated(link.target)
    added = {table.name for table in replication.add_all(link.target, wanted)}
    for table in wanted:
        if table.name not in added:
            replication.add(link.target, table)
    replication.subscribe(transfer, link.back, copy=False)
    replication.bypass_row_security(link.back, wanted)

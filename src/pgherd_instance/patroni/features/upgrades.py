"""Patches that major upgrades need.

* Patroni exits if the local system identifier differs from the one in the DCS. That is normal after an upgrade or a
  rollback, so a special exit status tells the main program to swap the data (:mod:`pgherd_instance.generations.join`).
* At startup, Patroni drops every slot that neither a member nor its configuration needs. The slots of a logical upgrade
  are exempt while they are in use. So are those of an import or export on a primary, whose worker watches them.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from pgherd_instance.system import lock
from pgherd_instance.system.patching import Original, wrap
from pgherd_instance.system.reexec import OTHER_DATA
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.transfer import PREFIX


def install() -> None:
    wrap("patroni.postgresql.slots.SlotsHandler.ignore_replication_slot", _keep_upgrade_slots)


def has_other_data(ha: Any) -> bool:
    """Return True if the DCS names other data than this member runs."""
    desired = ha.cluster.initialize if ha.cluster else None
    return bool(desired and ha.sysid_valid(desired) and ha.state_handler.sysid != desired)


def exit_for_other_data(cycle: Original, ha: Any) -> Any:
    try:
        return cycle(ha)
    except SystemExit as end:
        # SIGTERM also raises this, without a status. A member that has no data yet must then stop, not restart.
        if end.code and has_other_data(ha):
            raise SystemExit(OTHER_DATA) from None
        raise


def _keep_upgrade_slots(ignores: Original, slots: Any, cluster: Any, name: str) -> bool:
    directory = VolumeLayout(Path(slots._postgresql.data_dir)).directory
    # The subscriber of an export also has a slot for each table that it is copying.
    is_transfer = any(slot.startswith(PREFIX) for slot in slots._replication_slots)
    if is_transfer and slots._postgresql.role == "primary" and (name.startswith(PREFIX) or "_sync_" in name):
        return True
    return (name.startswith(lock.SLOTS) and lock.needs_slots(directory)) or bool(ignores(slots, cluster, name))

"""The steps of each kind of switch, which the main program passes to :mod:`pgherd_instance.generations.switch`."""

from __future__ import annotations

from pgherd_instance.generations.journal import Kind
from pgherd_instance.jobs.logical_upgrade import handover
from pgherd_instance.jobs.restore import restore_in_place
from pgherd_instance.jobs.upgrade import in_place

KINDS = {
    Kind.IN_PLACE: in_place.STEPS,
    Kind.LOGICAL: handover.UPGRADE,
    Kind.ROLLBACK: handover.ROLLBACK,
    Kind.RESTORE: restore_in_place.STEPS,
}

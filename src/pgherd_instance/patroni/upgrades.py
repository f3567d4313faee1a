"""A member whose data are not those that the store names says so with its exit status.

Patroni ends for ever then, because it cannot know better. Data that were upgraded have another identifier, and so have
those that are taken back; the pod's main program exchanges them (:mod:`pgherd_instance.upgrade.follow`).

Patroni leaves the replication slots of an upgrade alone as long as somebody needs them.

When it starts, it drops every slot that neither a member nor its configuration needs.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from patroni.ha import Ha
from patroni.postgresql.slots import SlotsHandler

from pgherd_instance.main.reexec import OTHER_DATA
from pgherd_instance.upgrade import lock


def install() -> None:
    """Before Patroni starts."""
    _exit_on_identifier_mismatch()
    _keep_upgrade_slots()


def _exit_on_identifier_mismatch() -> None:
    cycle = Ha._run_cycle

    def run_cycle(self: Any) -> Any:
        try:
            return cycle(self)
        except SystemExit:
            wanted = self.cluster.initialize if self.cluster else None
            if wanted and self.sysid_valid(wanted) and self.state_handler.sysid != wanted:
                raise SystemExit(OTHER_DATA) from None
            raise

    Ha._run_cycle = run_cycle


def _keep_upgrade_slots() -> None:
    ignores = SlotsHandler.ignore_replication_slot

    def ignores_ours(self: Any, cluster: Any, name: str) -> bool:
        folder = Path(self._postgresql.data_dir).with_name("upgrade")
        return (name.startswith(lock.SLOTS) and lock.needs_slots(folder)) or bool(ignores(self, cluster, name))

    SlotsHandler.ignore_replication_slot = ignores_ours

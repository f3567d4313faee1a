"""Patches that major upgrades need.

* Patroni exits if the local system identifier differs from the one in the DCS. That is normal after an upgrade or a
  rollback, so a special exit status tells the main program to swap the data (:mod:`pgherd_instance.generations.join`).
* A member that has set its data aside for a copy uses the same status if the leader or its data is gone. Patroni would
  wait with an empty directory, and never notice a rollback.
* An empty member chooses its programs before it copies. If the cluster's version changes in between, the copy fails
  or does not start. The same status makes the main program choose again.
* Patroni retries a failed start forever. If the old data of an upgrade can still return, the same status asks for it.
* At startup, Patroni drops every slot that neither a member nor its configuration needs. The slots of a logical upgrade
  are exempt while they are in use. So are those of an import or export on a primary, whose worker watches them.
"""

from __future__ import annotations

import logging
import time
from pathlib import Path
from typing import Any

from patroni.postgresql.misc import PostgresqlState

from pgherd_instance.generations import fallback
from pgherd_instance.patroni.features import failed_start
from pgherd_instance.system import lock
from pgherd_instance.system.patching import Original
from pgherd_instance.system.reexec import OTHER_DATA
from pgherd_instance.system.volume import VolumeLayout, major_of
from pgjobs.transfer import PREFIX

logger = logging.getLogger(__name__)

GIVEN_UP_AFTER = 10.0
"""Seconds for which the first start after an upgrade may fail."""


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


def exit_for_fallback(cycle: Original, ha: Any) -> Any:
    message = cycle(ha)
    aside = fallback.find(VolumeLayout(Path(ha.state_handler.data_dir)))
    if aside and ha.cluster and (ha.cluster.is_unlocked() or ha.cluster.initialize != aside.identifier):
        ha.state_handler.cancellable.cancel()
        raise SystemExit(OTHER_DATA)
    return message


class Programs:
    """Watches that the programs which an empty member has chosen still fit the cluster's data."""

    def __init__(self) -> None:
        self._compared_with = ""
        """The system identifier whose version the leader has reported."""

    def exit_for_other_version(self, cycle: Original, ha: Any) -> Any:
        server = ha.state_handler
        chosen = Path(server.pgcommand("postgres")).parent.parent
        needed = self._needed_version(ha)
        if needed and chosen.name.isdigit() and needed != chosen.name and chosen.with_name(needed).exists():
            logger.warning("the data needs PostgreSQL %s; starting again with its programs", needed)
            server.cancellable.cancel()
            raise SystemExit(OTHER_DATA)
        return cycle(ha)

    def _needed_version(self, ha: Any) -> str:
        """Return the version of data that does not start, or of the leader that this member copies; otherwise ''."""
        if of_data := major_of(Path(ha.state_handler.data_dir)):
            return of_data if ha.state_handler.state == PostgresqlState.START_FAILED else ""
        cluster = ha.cluster
        if not cluster or cluster.is_unlocked() or cluster.initialize == self._compared_with or ha.is_paused():
            return ""
        if cluster.leader.name == ha.state_handler.name or not cluster.leader.member.api_url:
            return ""
        status = ha.fetch_node_status(cluster.leader.member).data
        if "server_version" not in status or status.get("database_system_identifier") != cluster.initialize:
            return ""
        self._compared_with = cluster.initialize
        return str(status["server_version"] // 10000)


PROGRAMS = Programs()


class FirstStart:
    """Watches the first start on the data of an upgrade."""

    def __init__(self) -> None:
        self._fails_since: float | None = None

    def exit_if_it_fails(self, cycle: Original, ha: Any) -> Any:
        if ha.state_handler.state != PostgresqlState.START_FAILED:
            return cycle(ha)
        # Imported on demand: a healthy member saves its time and memory.
        from pgherd_instance.generations import unused_data

        layout = VolumeLayout(Path(ha.state_handler.data_dir))
        if unused_data.is_unused(layout):
            self._fails_since = self._fails_since or time.monotonic()
            if time.monotonic() - self._fails_since >= GIVEN_UP_AFTER:
                unused_data.note_failure(layout, failed_start.tags(ha).get(failed_start.TAG) or "see the pod's log")
                raise SystemExit(OTHER_DATA)
        return cycle(ha)


FIRST_START = FirstStart()


def keep_upgrade_slots(ignores: Original, slots: Any, cluster: Any, name: str) -> bool:
    directory = VolumeLayout(Path(slots._postgresql.data_dir)).directory
    # The subscriber of an export also has a slot for each table that it is copying.
    is_transfer = any(slot.startswith(PREFIX) for slot in slots._replication_slots)
    if is_transfer and slots._postgresql.role == "primary" and (name.startswith(PREFIX) or "_sync_" in name):
        return True
    return (name.startswith(lock.SLOTS) and lock.needs_slots(directory)) or bool(ignores(slots, cluster, name))

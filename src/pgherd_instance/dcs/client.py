"""Access to Patroni's DCS for programs that run before or next to Patroni."""

from __future__ import annotations

import functools
import json
import logging
import time
from collections.abc import Callable, Collection, Mapping
from concurrent import futures
from typing import Any

from patroni.dcs import Cluster
from patroni.exceptions import DCSError

from pgherd_instance.dcs import pod_annotations
from pgherd_instance.dcs.connect import connect
from pgherd_instance.dcs.kubernetes_api import Api
from pgherd_instance.dcs.writes import Writes, writes_of
from pgherd_instance.system import signals

logger = logging.getLogger(__name__)

PAUSE = 0.5
TRIES = 10


class Dcs:
    """A DCS client. ``configuration`` is the part of Patroni's configuration with the DCS and the member name.

    See :func:`~pgherd_instance.dcs.connect.connect` for ``reports``.
    """

    def __init__(self, configuration: Mapping[str, Any], *, reports: bool = False) -> None:
        self._reports = reports
        self.name = str(configuration["name"])
        self._configuration = configuration
        self._api = Api.of(configuration)

    @functools.cached_property
    def _dcs(self) -> Any:
        """Connects on first use, so that progress can be reported while etcd is down."""
        connecting = connect(self._configuration, reports=self._reports)
        while not futures.wait([connecting], PAUSE).done:
            wait()
        return connecting.result()

    @functools.cached_property
    def _writes(self) -> Writes:
        return writes_of(self._dcs, self._configuration)

    def read(self) -> Cluster:
        """Read the cluster's state, retrying until the DCS answers. Exits the process on a stop signal."""
        waits = False
        while True:
            try:
                return self._dcs.get_cluster()
            except DCSError as error:
                if not waits:
                    logger.warning("waiting for Patroni's DCS: %s", error)
                waits = True
                wait()

    def permanent_slots(self) -> Collection[str]:
        """Return the slots that Patroni recreates when they are missing."""
        configuration = self.read().config
        return dict((configuration.data.get("slots") if configuration else None) or {}).keys()

    def waits_for_this_member(self, cluster: Cluster, previous: str) -> bool:
        """Return True if no write can have happened since this member stopped.

        That holds if the cluster is paused, has no other leader, and still has the identifier ``previous``.
        """
        leader = cluster.leader.name if cluster.leader else ""
        return is_paused(cluster) and leader in ("", self.name) and cluster.initialize == previous

    def identify(self, previous: str, identifier: str) -> bool:
        """Change the cluster's system identifier from ``previous`` to ``identifier``.

        Returns False and changes nothing if the cluster did not wait for this member. The write fails if the pause
        changed since it was read.
        """
        while (cluster := self.read()).initialize != identifier:
            if not self.waits_for_this_member(cluster, previous):
                return False
            if not _attempt("write the new system identifier to the DCS", self._writes.identify, cluster, identifier):
                wait()
        self._writes.publish()
        return True

    def set_position(self, position: int) -> None:
        """Record the WAL position of the cluster's new data as that of its last leader.

        Once the leader lock has expired, Patroni promotes no member that is far behind the recorded position.
        """
        while not _attempt("write the position of the new data to the DCS", self._writes.set_position, position):
            wait()

    def revoke_identifier(self, previous: str, identifier: str) -> None:
        """Change the system identifier back to ``previous``, if it is ``identifier``. The cluster stays paused.

        This member takes a new leader lock first, because the replicas may lack its last rows.
        """
        while self.read().initialize == identifier:
            self.pause(paused=True)
            self.release_own_lock()
            clear_position(self._writes)
            is_leader = _attempt("take the leader lock", self._dcs.attempt_to_acquire_leader)
            if not is_leader or not self.identify(identifier, previous):
                wait()

    def pause(self, *, paused: bool) -> None:
        """Enable or disable Patroni's maintenance mode, which prevents failovers."""
        while is_paused(cluster := self.read()) != paused:
            dynamic = {**(cluster.config.data if cluster.config else {}), "pause": True}
            if not paused:
                del dynamic["pause"]
            version = cluster.config.version if cluster.config else None
            text = json.dumps(dynamic, separators=(",", ":"))
            if not _attempt("write the pause to the DCS", self._dcs.set_config_value, text, version):
                wait()
        self._writes.publish()

    def change_configuration(self, change: Callable[[Mapping[str, Any]], Mapping[str, Any]]) -> None:
        """Apply an idempotent change to the dynamic configuration, unless the store has none."""
        while (stored := self.read().config) and stored.data and (desired := change(stored.data)) != stored.data:
            text = json.dumps(desired, separators=(",", ":"))
            if not _attempt("write the configuration to the DCS", self._dcs.set_config_value, text, stored.version):
                wait()

    def reset_after_switch(self, *, swapped: bool) -> None:
        """Clear the state of the abandoned data, which would keep the cluster's data from getting a leader.

        The list of synchronous replicas bars all other members. Only a member that has ``swapped`` in previous data
        clears it. For any other member, the list may still name the replicas that have all commits.
        """
        clear_position(self._writes)
        if swapped:
            self._clear_synchronous()

    def release_own_lock(self) -> None:
        """Release the leader lock if this member has it. No server may run. A failure leaves the lock to expire."""
        if (leader := self.read().leader) and leader.name == self.name:
            _attempt("release the leader lock", self._dcs.delete_leader, leader)

    def _clear_synchronous(self) -> None:
        for _ in range(TRIES):
            sync = self.read().sync
            if sync.is_empty:
                self._writes.publish()
                return
            _attempt("clear the list of synchronous replicas in the DCS", self._dcs.delete_sync_state, sync.version)
            wait()

    def annotate(self, name: str, text: Mapping[str, object] | None) -> bool:
        """Annotate the pod, if there is one. Return False if the annotation has not arrived yet."""
        return self._api is None or pod_annotations.publish(self._api, name, text)


def clear_position(writes: Writes) -> None:
    """Clear the last leader's WAL position and the ``failsafe_mode`` member list.

    Either could keep the member with the cluster's data from becoming the leader. A leader that stopped last is alone
    in that list.
    """
    _attempt("clear the previous leader's position in the DCS", writes.clear_position)


def _attempt(what: str, write: Callable[..., object], *arguments: object) -> bool:
    """Return True if the write reports success. Each DCS has its own errors, and reports a refusal by its result."""
    try:
        return bool(write(*arguments))
    except Exception as error:
        logger.warning("cannot %s: %s", what, error)
        return False


def is_paused(cluster: Cluster) -> bool:
    return bool(cluster.config and cluster.config.data.get("pause"))


def wait(seconds: float = PAUSE) -> None:
    """Sleep until the next attempt. On a stop signal, exit here, between two steps."""
    deadline = time.monotonic() + seconds
    while (left := deadline - time.monotonic()) > 0:
        if signals.wait(left) in signals.STOP:
            raise SystemExit(0)

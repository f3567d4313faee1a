"""Patroni's store, asked and told by programs that run while Patroni does not, or beside it."""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Collection, Mapping
from typing import Any

from patroni.dcs import Cluster, get_dcs
from patroni.exceptions import DCSError

from pgherd_instance import signals

logger = logging.getLogger(__name__)

REPORT = "pgherd.io/upgrade"
"""Annotation of the member's own pod: how far its upgrade is, as JSON. Whoever asked for it reads it there."""
FORMER_DATA = "pgherd.io/former-data"
"""Annotation of a pod that keeps whole data of a former version: which, and their system identifier, as JSON."""
TIMES = {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}
PAUSE = 0.5
TRIES = 10


class Store:
    """``configuration``: Patroni's, as far as it names the store and this member."""

    def __init__(self, configuration: Mapping[str, Any]) -> None:
        self.name = str(configuration["name"])
        self._dcs = get_dcs({**TIMES, **configuration})

    def look(self) -> Cluster:
        """Waits until the store answers. Ends this process when it is asked to end meanwhile."""
        waits = False
        while True:
            try:
                return self._dcs.get_cluster()
            except DCSError as error:
                if not waits:
                    logger.warning("waiting for Patroni's store: %s", error)
                waits = True
                wait()

    def permanent_slots(self) -> Collection[str]:
        """Those that Patroni makes whenever they are missing."""
        configuration = self.look().config
        return dict((configuration.data.get("slots") if configuration else None) or {}).keys()

    def waits_for_this_member(self, cluster: Cluster, former: str) -> bool:
        """Whether nobody can have written anything since this member stopped: the cluster is paused, nobody else leads
        it, and its data are still those with the identifier ``former``."""
        leader = cluster.leader.name if cluster.leader else ""
        return is_paused(cluster) and leader in ("", self.name) and cluster.initialize == former

    def identify(self, former: str, identifier: str) -> bool:
        """From now on members serve data with this identifier only, and no longer those with the ``former`` one.

        False, and nothing has changed, when the cluster has not waited for that. Kubernetes takes the identifier only
        if the pause, which stands in the same object, is still as it was at the look.
        """
        while (cluster := self.look()).initialize != identifier:
            if not self.waits_for_this_member(cluster, former):
                return False
            try:
                self._dcs.initialize(create_new=False, sysid=identifier)
            except Exception as error:  # each store has its own; the next look decides
                logger.warning("the store did not take the new system identifier: %s", error)
                wait()
        return True

    def pause(self, *, paused: bool) -> None:
        """Patroni's maintenance mode, in which no member takes over."""
        while is_paused(cluster := self.look()) != paused:
            dynamic = {**(cluster.config.data if cluster.config else {}), "pause": True}
            if not paused:
                del dynamic["pause"]
            version = cluster.config.version if cluster.config else None
            try:
                self._dcs.set_config_value(json.dumps(dynamic, separators=(",", ":")), version)
            except Exception as error:  # as above
                logger.warning("the store did not take the pause: %s", error)
                wait()

    def forget_position(self) -> None:
        """Remove what keeps this member from leading: how far the former leader had written, and the members that may
        lead in Patroni's ``failsafe_mode``. A leader that ended last leaves only itself there."""
        try:
            self._dcs.write_leader_optime(0)
            if patch := getattr(self._dcs, "patch_or_create", None):  # Kubernetes keeps it beside the lock
                patch(self._dcs.leader_path, {"failsafe": None}, patch=True)
            else:
                self._dcs.write_failsafe({})
        except Exception as error:  # as above
            logger.warning("the position of the former leader stays in the store: %s", error)

    def forget_synchronous(self) -> None:
        """Remove the list of synchronous replicas, which is about other data than those that only this member has. No
        other member may lead as long as it exists."""
        for _ in range(TRIES):
            sync = self.look().sync
            if sync.is_empty:
                return
            try:
                self._dcs.delete_sync_state(version=sync.version)
            except Exception as error:  # as above
                logger.warning("the list of synchronous replicas stays in the store: %s", error)
            wait()

    def report(self, text: Mapping[str, str]) -> None:
        """How far the upgrade is, for whoever asked for it."""
        self._annotate(REPORT, text)

    def tell_former_data(self, version: str, identifier: str, state: str = "", *, spare: bool = False) -> None:
        """This member keeps whole data of a former version, which can come back; '' when it keeps none any more.

        ``spare``: another member has them, too, and returns to them.
        ``state``: whether they follow the present ones (:mod:`pgherd_instance.logical_upgrade.rollback`).
        """
        text = {"version": version, "identifier": identifier, **({"state": state} if state else {})}
        if spare:
            text["spare"] = "true"
        self._annotate(FORMER_DATA, text if version else None)

    def _annotate(self, name: str, text: Mapping[str, str] | None) -> None:
        """Only Kubernetes has pods; a failure costs a person's look and nothing else."""
        api, namespace = getattr(self._dcs, "_api", None), getattr(self._dcs, "_namespace", "")
        if api is None:
            return
        body = {"metadata": {"annotations": {name: json.dumps(text) if text else None}}}
        try:
            api.patch_namespaced_pod(self.name, namespace, body)
        except Exception as error:  # as above
            logger.warning("the state of the upgrade could not be written on the pod: %s", error)


def is_paused(cluster: Cluster) -> bool:
    return bool(cluster.config and cluster.config.data.get("pause"))


def wait() -> None:
    """Until the next try. A main program that was asked to end ends here, before anything has begun."""
    deadline = time.monotonic() + PAUSE
    while (left := deadline - time.monotonic()) > 0:
        if signals.wait(left) in signals.STOP:
            raise SystemExit(0)

"""The implementation of :class:`~pgherd_instance.dcs.writes.Writes` for etcd."""

from __future__ import annotations

import json
import logging
from typing import Any

from patroni.dcs import Cluster
from patroni.exceptions import DCSError

from pgherd_instance.dcs import copies
from pgherd_instance.dcs.bootstrap_keys import INITIALIZE
from pgherd_instance.dcs.etcd_keys import ABSENT, keys_of
from pgherd_instance.dcs.kubernetes_api import Api, ApiError
from pgjobs.keys import BOOTSTRAPPED_BY

logger = logging.getLogger(__name__)


class EtcdWrites:
    """``api`` is None outside Kubernetes."""

    def __init__(self, dcs: Any, api: Api | None) -> None:
        self._dcs, self._api, self._keys = dcs, api, keys_of(dcs)

    def identify(self, cluster: Cluster, identifier: str) -> bool:
        present = self._keys.get(INITIALIZE)
        if (present and present.value) != cluster.initialize:
            return False
        unchanged = {
            INITIALIZE: present.version if present else ABSENT,
            "config": str(cluster.config.version) if cluster.config else ABSENT,
        }
        return self._keys.change({INITIALIZE: identifier}, unchanged)

    def clear_position(self) -> None:
        self._keys.change({"status": self._status_at(0), "failsafe": None}, {})

    def set_position(self, position: int) -> bool:
        return self._keys.change({"status": self._status_at(position)}, {})

    def _status_at(self, position: int) -> str:
        """The key ``status`` also has the positions of the slots, which stay."""
        present = self._keys.get("status")
        return json.dumps({**json.loads(present.value if present else "{}"), "optime": position})

    def begin_bootstrap(self) -> bool:
        """Create the empty :data:`INITIALIZE` and name its owner. Return False if another member was first."""
        return self._keys.change({INITIALIZE: "", BOOTSTRAPPED_BY: self._dcs._name}, {INITIALIZE: ABSENT})

    def own_bootstrap(self) -> str | None:
        """Keys of one transaction have one version. So an owner of an earlier bootstrap does not count."""
        key, owner = self._keys.get(INITIALIZE), self._keys.get(BOOTSTRAPPED_BY)
        is_own = key and owner and (key.value, key.version, owner.value) == ("", owner.version, self._dcs._name)
        return key.version if key and is_own else None

    def release_bootstrap(self, version: str) -> None:
        self._keys.change({INITIALIZE: None, BOOTSTRAPPED_BY: None}, {INITIALIZE: version})

    def has_unlisted_members(self, cluster: Cluster) -> bool:
        """A member's key expires while it is down, but its pod stays."""
        try:
            return self._api is None or any(not cluster.has_member(_name(pod)) for pod in self._api.other_pods())
        except ApiError as error:
            logger.warning("cannot list the cluster's pods: %s", error)
            return True

    def publish(self) -> None:
        try:
            if self._api is not None:
                copies.write(self._api, self._dcs, ("config", "sync"), lambda: copies.of_state(copies.read(self._dcs)))
        except (ApiError, DCSError) as error:
            logger.warning("cannot copy the cluster's state to Kubernetes: %s", error)


def _name(pod: Any) -> str:
    return str(pod["metadata"]["name"])

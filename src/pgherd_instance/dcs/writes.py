"""What the pod needs from a store beyond Patroni's own interface."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Protocol

from patroni.dcs import Cluster
from patroni.dcs.kubernetes import Kubernetes

from pgherd_instance.dcs.bootstrap_keys import INITIALIZE
from pgherd_instance.dcs.kubernetes_api import Api
from pgjobs.keys import BOOTSTRAPPED_BY


class Writes(Protocol):
    """Each store raises its own errors."""

    def identify(self, cluster: Cluster, identifier: str) -> bool:
        """Write the system identifier, unless it or the dynamic configuration has changed since ``cluster``."""

    def clear_position(self) -> None:
        """Clear the last leader's WAL position and the ``failsafe_mode`` member list."""

    def set_position(self, position: int) -> bool:
        """Replace the last leader's WAL position."""

    def own_bootstrap(self) -> str | None:
        """Return the version of the empty :data:`INITIALIZE` if this member wrote it."""

    def release_bootstrap(self, version: str) -> None:
        """Remove :data:`INITIALIZE` if it still has this version."""

    def has_unlisted_members(self, cluster: Cluster) -> bool:
        """Return True if there may be members that ``cluster`` does not list, because they are down."""

    def publish(self) -> None:
        """Let the operator see what a program has written. A failure is only logged."""


def writes_of(dcs: Any, configuration: Mapping[str, Any]) -> Writes:
    """Return the implementation for Patroni's client."""
    if isinstance(dcs, Kubernetes):
        return KubernetesWrites(dcs)
    # Imported on demand: other pods save its time and memory.
    from pgherd_instance.dcs.etcd_writes import EtcdWrites

    return EtcdWrites(dcs, Api.of(configuration))


class KubernetesWrites:
    """The identifier, its owner and the configuration are annotations of one object. Every pod is a member."""

    def __init__(self, dcs: Any) -> None:
        self._dcs = dcs

    def identify(self, cluster: Cluster, identifier: str) -> bool:
        version = str(cluster.config.version) if cluster.config else None
        return bool(self._dcs.patch_or_create_config({INITIALIZE: identifier}, version))

    def clear_position(self) -> None:
        self._dcs.patch_or_create(self._dcs.leader_path, {"optime": "0", "failsafe": None}, patch=True)

    def set_position(self, position: int) -> bool:
        if self._dcs._kinds.get(self._dcs.leader_path) is None:
            return True
        return bool(self._dcs.patch_or_create(self._dcs.leader_path, {"optime": str(position)}, patch=True))

    def own_bootstrap(self) -> str | None:
        config = self._dcs._kinds.get(self._dcs.config_path)
        annotations = (config and config.metadata.annotations) or {}
        is_own = annotations.get(INITIALIZE) == "" and annotations.get(BOOTSTRAPPED_BY) == self._dcs._name
        return str(config.metadata.resource_version) if is_own else None

    def release_bootstrap(self, version: str) -> None:
        self._dcs.patch_or_create_config({INITIALIZE: None}, version)

    def has_unlisted_members(self, cluster: Cluster) -> bool:
        return False

    def publish(self) -> None:
        """The operator reads this store itself."""

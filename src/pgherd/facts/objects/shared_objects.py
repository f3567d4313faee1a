"""Views of objects shared between clusters: accounts, nodes, namespaces, leases, events.

Same rules as :mod:`pgherd.facts.objects.view`; none of these belongs to a single cluster.
"""

from __future__ import annotations

import msgspec
from msgspec.structs import force_setattr

from pgherd.facts.objects.view import EMPTY, Condition, Part, View


class ServiceAccount(View, frozen=True, kw_only=True):
    """``v1``: only its metadata matters."""


class Namespace(View, frozen=True, kw_only=True):
    """``v1``: only its metadata matters."""


class RoleBinding(View, frozen=True, kw_only=True):
    """``rbac.authorization.k8s.io/v1``: only its metadata matters."""


class PriorityClass(View, frozen=True, kw_only=True):
    """``scheduling.k8s.io/v1``: only its metadata matters."""


class LeaseSpec(Part, frozen=True, kw_only=True):
    """A lease without its timestamps, which come from the holder's clock and cannot be compared with another clock."""

    holder_identity: str | None = None
    lease_duration_seconds: int | None = None
    lease_transitions: int | None = None


class Lease(View, frozen=True, kw_only=True):
    """``coordination.k8s.io/v1``."""

    spec: LeaseSpec = LeaseSpec()


class Taint(Part, frozen=True, kw_only=True):
    """A taint of a node, without its value."""

    key: str = ""
    effect: str = ""


class NodeSpec(Part, frozen=True, kw_only=True):
    """``unschedulable`` is set by a cordon."""

    unschedulable: bool = False
    taints: tuple[Taint, ...] = ()


class NodeInfo(Part, frozen=True, kw_only=True):
    """Versions such as ``v1.35.1`` and ``containerd://2.1.4``."""

    kubelet_version: str = ""
    container_runtime_version: str = ""


class NodeStatus(Part, frozen=True, kw_only=True):
    """``Ready`` is among the conditions."""

    conditions: tuple[Condition, ...] = ()
    node_info: NodeInfo = NodeInfo()


class Node(View, frozen=True, kw_only=True):
    """``v1``."""

    spec: NodeSpec = NodeSpec()
    status: NodeStatus = NodeStatus()


class ObjectReference(Part, frozen=True, kw_only=True):
    """The subject of an event."""

    api_version: str = ""
    kind: str = ""
    namespace: str = ""
    name: str = ""
    uid: str = ""


class Event(View, frozen=True, kw_only=True):
    """``v1`` Event."""

    involved_object: ObjectReference = ObjectReference()
    reason: str = ""
    message: str = ""
    type: str = "Normal"
    count: int = 0
    last_timestamp: str | None = None

    @property
    def time(self) -> str:
        """When it last happened, in UTC."""
        return self.last_timestamp or self.metadata.creation_timestamp or ""


class CustomResourceDefinition(View, frozen=True, kw_only=True):
    """``apiextensions.k8s.io/v1``: its conditions say whether it is served."""

    status: NodeStatus = msgspec.field(default_factory=NodeStatus)


class CustomObject(View, frozen=True, kw_only=True):
    """A custom resource whose content only ``api/`` understands: ``OperatorConfiguration``, ``PostgresTeam``."""

    spec: msgspec.Raw = EMPTY
    configuration: msgspec.Raw = EMPTY
    status: msgspec.Raw = EMPTY

    def __post_init__(self) -> None:
        force_setattr(self, "spec", self.spec.copy())
        force_setattr(self, "configuration", self.configuration.copy())
        force_setattr(self, "status", self.status.copy())

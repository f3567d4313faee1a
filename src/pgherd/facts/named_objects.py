"""What stands in objects that the operator's configuration names: they carry no label of ours and have other owners.

``None`` means that there is no such object, or that none is named; ``Unknown`` that it may not be read. Of an
environment Secret only the keys are known: its values reach the pods by reference, and nobody here needs them.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from pgherd.errors import Fault
from pgherd.facts.certificates import ServerIdentity
from pgherd.facts.infrastructure_roles import InfrastructureRole
from pgherd.facts.unknown import Unknown


@dataclass(frozen=True, kw_only=True)
class NamedObjects:
    """``complaints`` are the faults of infrastructure roles that cannot be made; ``roles_unread`` says why there may be
    more roles than these. ``certificate``: by what the pods are recognised whose certificate the manifest names, or why
    it cannot be verified; None without a known authority. ``certificate_ends``: when it expires, in seconds since
    1970; None for those that pods sign themselves. ``missing``: what the manifest names and is not there, so that no
    pod can start. ``operator_namespace`` is empty while the operator is in no pod."""

    operator_namespace: str = ""
    pod_configmap: Mapping[str, str] | Unknown | None = None
    pod_secret_keys: tuple[str, ...] | Unknown | None = None
    backup_secret_keys: tuple[str, ...] | Unknown | None = None
    infrastructure_roles: Mapping[str, InfrastructureRole] = field(default_factory=dict)
    complaints: tuple[Fault, ...] = ()
    roles_unread: str = ""
    certificate: ServerIdentity | Fault | None = None
    certificate_ends: float | None = None
    missing: Fault | None = None

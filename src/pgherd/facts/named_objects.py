"""Contents of the objects that the operator configuration refers to. They have other owners and none of our labels.

``None`` means that the object is missing or not configured, and ``Unknown`` that it may not be read. Only the keys of
an environment Secret are kept, because pods get the values by reference.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from pgherd.errors import Fault
from pgherd.facts.certificates import ServerIdentity
from pgherd.facts.secret import Secret
from pgherd.facts.unknown import Unknown


@dataclass(frozen=True, kw_only=True)
class InfrastructureRole:
    """One role with its password. ``flags`` are as written, in any letter case; ``admin`` may grant the role."""

    password: Secret = field(repr=False)
    flags: tuple[str, ...] = ()
    member_of: tuple[str, ...] = ()
    admin: str = ""
    settings: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class NamedObjects:
    """Referenced objects of one cluster.

    ``complaints``: errors of infrastructure roles. ``roles_unread``: why the roles may be incomplete. ``certificate``:
    the identity expected from pods with the manifest's certificate, or why it cannot be verified; None without a known
    authority. ``certificate_ends``: expiry as Unix time; None if self-signed. ``missing``: an absent object or
    key that keeps pods from starting. ``operator_namespace`` is empty if the operator runs outside a pod.
    """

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
    tls_fault: Fault | None = None
    """The reason why no server would start with the files of ``spec.tls``."""
    passwords: Mapping[str, Secret | Fault] = field(default_factory=dict, repr=False)
    """The password of each role with ``passwordFrom``, or why its source has none."""
    secret_without_key: str | Unknown = ""
    """The Secret that no longer has the key with which the leader encrypts the archive."""

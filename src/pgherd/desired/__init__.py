"""Desired state of a cluster's child objects: pure functions from resource, configuration and facts to manifests."""

from pgherd.desired.children import desired_children
from pgherd.desired.context import Context, Credential
from pgherd.desired.databases.secrets import RoleSecret, role_secrets
from pgherd.desired.manifest import Manifest, revealed
from pgherd.desired.pods.service_account import desired_shared

__all__ = [
    "Context",
    "Credential",
    "Manifest",
    "RoleSecret",
    "desired_children",
    "desired_shared",
    "revealed",
    "role_secrets",
]

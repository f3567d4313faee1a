"""Chooses the kind of hash for a role's password.

Invariant: an adopted cluster keeps its kinds of hashes until its manifest sets ``password_encryption``. The Zalando
operator 1.x stores MD5, and the cluster's clients may not support SCRAM.
"""

from __future__ import annotations

from pgherd.desired.databases.roles import DesiredRoles
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.facts.databases.verifiers import MD5, method_of
from pgherd.plan.cluster import Cluster


def method_of_new_roles(roles: DesiredRoles, catalogs: Catalogs) -> str:
    """Return MD5 if another role with a Secret has it. A rotated login serves the same clients as the one before."""
    if not roles.keeps_hashes:
        return roles.method
    hashed = (role for role in roles.roles.values() if role.password and not method_of(role.password.reveal()))
    return MD5 if any(_stored_method(catalogs.roles.get(role.name)) == MD5 for role in hashed) else roles.method


def method_of_role(roles: DesiredRoles, existing: RoleFacts, of_new_roles: str) -> str:
    return (_stored_method(existing) if roles.keeps_hashes else "") or of_new_roles


def method_without_catalogs(cluster: Cluster) -> str:
    """Return the method while no hash can be read. The default of initdb shows the release that created the pods."""
    is_md5 = cluster.roles.keeps_hashes and cluster.context.inherited.auth_host == MD5
    return MD5 if is_md5 else cluster.roles.method


def _stored_method(existing: RoleFacts | None) -> str:
    return existing.verifier.method if existing is not None and existing.verifier is not None else ""

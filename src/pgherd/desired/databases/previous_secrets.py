"""Secrets that a role had under another name: the option ``secret_name_template`` changed, or the role's namespace.

Invariant: a previous Secret holds the same credentials as the current one until the user deletes it. Applications that
read it keep working, even after a rotation.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from pgherd.desired.databases.rotation import login_date
from pgherd.facts import fingerprint
from pgherd.facts.config_and_storage import SecretObject

REPLACED_BY = "pgherd.io/replaced-by"
"""Annotation of a previous Secret: the name of the Secret that replaced it."""

_DATE_LENGTH = len("261231")


def by_role(secrets: Iterable[SecretObject], roles: Collection[str]) -> dict[str, list[SecretObject]]:
    """Group the credential Secrets that an operator wrote by role, the newest first."""
    found: dict[str, list[SecretObject]] = {}
    for secret in secrets:
        if _is_written_by_operator(secret) and secret.data.get("password") and (role := _role_of(secret, roles)):
            found.setdefault(role, []).append(secret)
    for several in found.values():
        several.sort(key=lambda secret: (secret.metadata.creation_timestamp or "", secret.metadata.name), reverse=True)
    return found


def _role_of(secret: SecretObject, roles: Collection[str]) -> str:
    """The role whose login the Secret holds; empty for any other Secret. No label names the role."""
    username = secret.data.get("username")
    login = username.reveal() if username else ""
    if login in roles:
        return login
    role = login[:-_DATE_LENGTH]
    return role if role in roles and login_date(role, login) else ""


def _is_written_by_operator(secret: SecretObject) -> bool:
    metadata = secret.metadata
    return bool(metadata.ownership) or metadata.adoptable or fingerprint.APPLIED in metadata.annotations

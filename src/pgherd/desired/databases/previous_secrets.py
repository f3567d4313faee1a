"""Secrets that a role had under another name: the option ``secret_name_template`` changed, or the role's namespace.

Invariant: a previous Secret holds the same credentials as the current one until the user deletes it. Applications that
read it keep working, even after a rotation.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Any

from pgherd.facts.databases.dated_logins import login_date
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.view import fields
from pgherd.facts.objects.workloads import StatefulSet
from pgjobs.keys import APPLIED

_DATE_LENGTH = len("261231")
_ROLE = "{username}"


def name_forms(role: str, name: str) -> Iterator[str]:
    """Yield each *form* that gives the role this Secret name: a template in which only ``{username}`` is left."""
    spelled = name_in(_ROLE, role)
    for start in range(len(name)):
        if spelled and name.startswith(spelled, start):
            yield name[:start] + _ROLE + name[start + len(spelled) :]


def name_in(form: str, role: str) -> str:
    """Return the name of the role's Secret in this form."""
    return form.replace(_ROLE, role.replace("_", "-"))


def form_in_template(statefulset: StatefulSet) -> str:
    """Return the form that fits the Secrets of both system roles in the pod template; empty if none does."""
    role, name = _pod_login(statefulset, "STANDBY")
    forms = name_forms(*_pod_login(statefulset, "SUPERUSER"))
    return next((form for form in forms if name_in(form, role) == name), "")


def _pod_login(statefulset: StatefulSet, suffix: str) -> tuple[str, str]:
    """Return a role and the name of its Secret; both empty if the pod template has none."""
    spec: dict[str, Any] = fields(statefulset.spec.template).get("spec") or {}
    variables = {
        variable.get("name"): variable
        for container in spec.get("containers") or ()
        for variable in container.get("env") or ()
    }
    user = variables.get(f"PGUSER_{suffix}", {}).get("value") or ""
    source = variables.get(f"PGPASSWORD_{suffix}", {}).get("valueFrom") or {}
    return user, (source.get("secretKeyRef") or {}).get("name") or ""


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
    return bool(metadata.ownership) or metadata.adoptable or APPLIED in metadata.annotations

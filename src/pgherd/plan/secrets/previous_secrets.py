"""Finds the Secrets that roles had before ``secret_name_template`` or their namespace changed.

Invariant: a Secret's name decides its role. A previous Secret receives the role's password, or supplies it, and its
editor can write any ``username``, label and annotation. So the name must be the role's in a form that the cluster has
used. The evidence for a form is never in that Secret alone:

* the pod template names its Secrets in this form, or the Secret of another system role has it;
* a Secret of this form holds its role's current password;
* the StatefulSet has recorded the form, as it does while such Secrets exist.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from pgherd.desired.databases.previous_secrets import by_role, form_in_template, name_forms, name_in
from pgherd.desired.databases.secrets import RoleOrigin, RoleSecret
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.observed import Observed
from pgherd.facts.secret_owner import claimed_by
from pgherd.plan.steps import Manifest
from pgjobs.keys import PREVIOUS_SECRET_NAMES

PreviousSecrets = Mapping[str, Sequence[SecretObject]]
"""Role → its Secrets under previous names or in a previous namespace, the newest first."""


def previous_secrets(observed: Observed, desired: Sequence[RoleSecret]) -> PreviousSecrets:
    found: dict[str, list[SecretObject]] = {}
    for role, secret, _ in _verified(observed, desired):
        found.setdefault(role, []).append(secret)
    return found


def with_previous_names(observed: Observed, desired: Sequence[RoleSecret], statefulset: Manifest) -> Manifest:
    """Record the forms, because the user may delete the Secrets that prove them."""
    forms = {form for _, _, form in _verified(observed, desired) if form}
    if not forms:
        return statefulset
    metadata = statefulset["metadata"]
    annotations = {**metadata.get("annotations", {}), PREVIOUS_SECRET_NAMES: ",".join(sorted(forms))}
    return {**statefulset, "metadata": {**metadata, "annotations": annotations}}


def _verified(observed: Observed, desired: Sequence[RoleSecret]) -> Iterator[tuple[str, SecretObject, str]]:
    """Yield each previous Secret with its role and its form. The form is empty if only the namespace differs."""
    candidates = list(_candidates(observed, desired))
    known = _forms_of_statefulset(observed) if candidates else set()
    system = [secret.role for secret in desired if secret.origin is RoleOrigin.SYSTEM]
    for current, secret in candidates:
        if secret.metadata.name == current.name:
            yield current.role, secret, ""
            continue
        for form in name_forms(current.role, secret.metadata.name):
            has_sibling = any(observed.child("Secret", name_in(form, role)) for role in system if role != current.role)
            if form in known or has_sibling or _has_password(observed, current, secret):
                yield current.role, secret, form
                break


def _candidates(observed: Observed, desired: Sequence[RoleSecret]) -> Iterator[tuple[RoleSecret, SecretObject]]:
    """Yield the Secrets that claim a role by their ``username``, each with the role's current Secret."""
    by_name = {secret.role: secret for secret in desired}
    present = {(secret.namespace, secret.name) for secret in desired}
    others = [
        secret
        for secret in observed.secrets.values()
        if (secret.metadata.namespace, secret.metadata.name) not in present
        and claimed_by(secret) in ("", str(observed.key))
    ]
    for role, secrets in by_role(others, by_name.keys()).items():
        yield from ((by_name[role], secret) for secret in secrets if _may_hold(observed, by_name[role], secret))


def _may_hold(observed: Observed, current: RoleSecret, secret: SecretObject) -> bool:
    """A Secret in another namespace counts only for the roles that belong there, because its users choose its name."""
    namespace = secret.metadata.namespace
    if namespace == observed.key.namespace:
        return True
    belongs = namespace == current.namespace or current.role.startswith(f"{namespace}.")
    return belongs and claimed_by(secret) == str(observed.key)


def _has_password(observed: Observed, current: RoleSecret, secret: SecretObject) -> bool:
    """Only the cluster's namespace gives this evidence, because the form then counts for all roles."""
    live = observed.child("Secret", current.name, current.namespace)
    is_local = secret.metadata.namespace == observed.key.namespace
    return is_local and isinstance(live, SecretObject) and live.data.get("password") == secret.data["password"]


def _forms_of_statefulset(observed: Observed) -> set[str]:
    statefulset = observed.statefulset
    if statefulset is None:
        return set()
    return {*statefulset.metadata.annotations.get(PREVIOUS_SECRET_NAMES, "").split(","), form_in_template(statefulset)}

"""Reads the existing user lists of a cluster's poolers, for :mod:`pgherd.desired.poolers.user_list`."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.desired.names import ServiceRole, pooler_auth_secret, pooler_name
from pgherd.desired.poolers.container import PLACES
from pgherd.desired.poolers.settings import poolers
from pgherd.desired.poolers.user_list import VERSION_VARIABLE
from pgherd.facts.databases.user_lists import FILE, UserList, Version, listed_passwords
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.view import fields
from pgherd.facts.objects.workloads import Deployment
from pgherd.facts.observed import Observed
from pgherd.plan.apply import is_foreign
from pgjobs.keys import USER_LIST_VERSION


def user_lists(observed: Observed, ctx: Context) -> dict[str, UserList]:
    """Return the lists by the names of their Secrets. A pooler without a list and without a pod template has none."""
    found = {}
    for role in poolers(ctx):
        name, passwords = pooler_auth_secret(ctx, role), None
        # The pod templates keep the version of a deleted list.
        versions = list(_template_versions(observed, ctx, role))
        if isinstance(secret := observed.child("Secret", name), SecretObject):
            versions.append(Version.parse(secret.metadata.annotations.get(USER_LIST_VERSION)))
            # Pods of the Zalando operator may have another list than its Secret.
            if FILE in secret.data and not is_foreign(secret):
                passwords = listed_passwords(secret.data[FILE])
        if versions:
            found[name] = UserList(max(versions), passwords)
    return found


def template_version(deployment: Deployment) -> Version:
    """Return the version of the user list for which the pod template was written."""
    metadata = fields(deployment.spec.template).get("metadata") or {}
    return Version.parse((metadata.get("annotations") or {}).get(USER_LIST_VERSION))


def _template_versions(observed: Observed, ctx: Context, role: ServiceRole) -> Iterator[Version]:
    if isinstance(deployment := observed.child("Deployment", pooler_name(ctx, role)), Deployment):
        yield template_version(deployment)
    pod = fields(observed.statefulset.spec.template).get("spec") if observed.statefulset is not None else None
    for container in (pod or {}).get("containers") or ():
        if container["name"] == PLACES[role].container:
            variables = {one["name"]: one.get("value") for one in container.get("env") or ()}
            yield Version.parse(variables.get(VERSION_VARIABLE))

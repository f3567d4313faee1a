"""Deletes a temporary clone when it expires or is refreshed. Its lifetime begins when it is ready.

Invariant: only a cluster that was created as a temporary clone is deleted, and only at the observed resource version,
so a concurrent extension wins. Its volume is deleted regardless of the configuration, because the source's archive has
the same data.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta

from pgherd.facts.temporary_clone import awaits_refresh, expiry_of, lifetime_of
from pgherd.plan.annotate import annotate
from pgherd.plan.cluster import Cluster
from pgherd.plan.deletion.tear_down import confirmation, unconfirmed
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Delete, Step
from pgjobs.keys import CLONE_LIFETIME, CLONE_UNTIL
from pgjobs.values import format_time

GIVEN_UP = timedelta(days=1)
"""A clone that is neither ready nor copying is deleted this long after it would have expired."""


def plan_clone_expiry(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Delete the clone if it has expired. The controller schedules a pass for the expiry time."""
    observed, resource = cluster.observed, cluster.observed.resource
    if resource is None or resource.metadata.deleting or CLONE_UNTIL not in resource.metadata.annotations:
        return
    subject, until = "deletion of the temporary clone", expiry_of(resource.metadata.annotations)
    lifetime = lifetime_of(resource.metadata.annotations)
    # Every member has a volume. If none is visible, the cluster's origin cannot be verified.
    if not observed.is_temporary_clone or (observed.instances and not observed.claims):
        doubt = "its volumes were not created for a temporary clone, or cannot be read"
        yield Blocked(subject, f"{doubt}. To fix: remove the annotation {CLONE_UNTIL}", needs_user=True)
    elif awaits_refresh(resource):
        yield _end(cluster, "pgherd clone --refresh replaces the temporary clone")
    elif until is None:
        yield Blocked(
            subject,
            f"the annotation {CLONE_UNTIL} must be a time with a time zone. To fix: write it like 2026-12-31T14:05:00Z",
            needs_user=True,
        )
    elif lifetime is not None and observed.leader is not None and observed.leader.is_confirmed_leader:
        yield _begin_lifetime(cluster, max(until, cluster.now + lifetime))
    elif until <= cluster.now and not (lifetime is not None and _may_become_ready(cluster, until)):
        yield _end(cluster, f"the temporary clone expired at {until:%Y-%m-%d %H:%M} UTC")


def _may_become_ready(cluster: Cluster, until: datetime) -> bool:
    is_copying = any(instance.member and instance.member.copying for instance in cluster.observed.instances)
    return is_copying or cluster.now < until + GIVEN_UP


def _begin_lifetime(cluster: Cluster, until: datetime) -> Step:
    resource = cluster.observed.resource
    assert resource is not None
    changes = {CLONE_UNTIL: format_time(until), CLONE_LIFETIME: None}
    return annotate(resource, changes, "the temporary clone is ready", "set the expiry time", if_unchanged=True)


def _end(cluster: Cluster, reason: str) -> Step:
    """Delete the clone, after adding any delete protection annotations that the admission webhook requires."""
    resource, key, today = cluster.observed.resource, cluster.observed.key, cluster.now.date().isoformat()
    assert resource is not None
    if unconfirmed(key.name, resource.metadata.annotations, cluster.config, today):
        changes = confirmation(key.name, cluster.config, today)
        return annotate(resource, changes, reason, "confirm the deletion", if_unchanged=True)
    return Delete(
        reason=reason,
        kind="postgresql",
        namespace=key.namespace,
        name=key.name,
        uid=resource.metadata.uid,
        resource_version=resource.metadata.resource_version,
        destroys_data=True,
    )

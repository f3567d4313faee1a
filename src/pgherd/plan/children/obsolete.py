"""Deletes the child objects of disabled features once nothing depends on them (spec lifecycle 2.9).

Invariant: an object is deleted only if it has our labels and was written by pgherd or the Zalando operator. An
unrelated object with the same name is kept. Objects that hold data are never deleted here.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator

import msgspec

from pgherd.desired.labels import base_labels
from pgherd.desired.obsolete import Obsolete, obsolete_children
from pgherd.desired.streams.event_streams import stream_object_names
from pgherd.facts.objects.event_streams import FabricEventStream
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.publications import leftovers
from pgherd.plan.secrets.secret_access import controller_of
from pgherd.plan.steps import Delete, Step
from pgjobs.keys import REPLACED_BY


def plan_obsolete(cluster: Cluster) -> Iterator[Step]:
    obsolete = obsolete_children(cluster.context)
    for child in (*obsolete, *_previous_secrets(cluster, obsolete), *_vanished_streams(cluster)):
        view = cluster.observed.child(child.kind, child.name)
        if view is None or view.metadata.deleting or not view.metadata.labels.items() >= child.labels.items():
            continue
        if child.kind == "Secret" and (_may_be_needed(cluster, child.name) or controller_of(view, cluster.observed)):
            continue
        if view.metadata.ownership or view.metadata.adoptable:
            yield Delete(
                reason="the manifest no longer needs it",
                kind=child.kind,
                namespace=view.metadata.namespace,
                name=child.name,
                uid=view.metadata.uid,
                ends_pooler=child.kind == "Deployment",
            )


def _may_be_needed(cluster: Cluster, secret: str) -> bool:
    """True if the Secret is named by a member, the stored pod template, or the one to which members may return."""
    if any(pod.mounts(secret) for pod in cluster.observed.pods):
        return True
    live, record = cluster.observed.statefulset, cluster.context.last_working
    templates = (live.spec.template if live else None, record.template if record else None)
    return msgspec.json.encode(secret) in msgspec.json.encode(templates)


def plan_unlisted(cluster: Cluster, kind: str, label: str, listed: Container[str]) -> Iterator[Step]:
    """Delete the objects with this label that the manifest no longer lists."""
    for name, view in sorted(cluster.observed.children.get(kind, {}).items()):
        metadata = view.metadata
        if label in metadata.labels and metadata.ownership and name not in listed and not metadata.deleting:
            reason = "the manifest no longer lists it"
            yield Delete(reason=reason, kind=kind, namespace=metadata.namespace, name=name, uid=metadata.uid)


def _previous_secrets(cluster: Cluster, obsolete: Iterable[Obsolete]) -> Iterator[Obsolete]:
    """Yield the copies that obsolete Secrets have under previous names."""
    labels = {child.name: child.labels for child in obsolete if child.kind == "Secret"}
    for name, secret in cluster.observed.secrets.items():
        if (present := secret.metadata.annotations.get(REPLACED_BY)) in labels:
            yield Obsolete("Secret", name, labels[present])


def _vanished_streams(cluster: Cluster) -> Iterator[Obsolete]:
    """Yield removed streams once their publications are dropped. Until then they show that cleanup is needed."""
    if leftovers(cluster.context, cluster.observed.catalogs):
        return
    application_ids = {stream.application_id for stream in cluster.postgresql.spec.streams or ()}
    names = stream_object_names(cluster.context)
    for name, view in sorted(cluster.observed.children.get("FabricEventStream", {}).items()):
        if (
            isinstance(view, FabricEventStream)
            and view.spec.application_id not in application_ids
            and name not in names
        ):
            yield Obsolete("FabricEventStream", name, base_labels(cluster.context))

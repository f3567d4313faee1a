"""Finds the EndpointSlices that a move to Endpoints has left to the primary Service.

When a Service loses its selector, Kubernetes neither updates nor deletes the slices of that selector
(kubernetes/kubernetes#118376). A share of all connections would go to the address of the old pod forever.
"""

from __future__ import annotations

from dataclasses import replace

from pgherd.desired.store_situation import was_moved
from pgherd.errors import Forbidden
from pgherd.facts.objects.services import Service
from pgherd.facts.observed import Observed
from pgherd.kube.client import Kube, Selection
from pgherd.kube.resources import ENDPOINT_SLICES

OF_SELECTOR = {"endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io"}
SERVICE_NAME = "kubernetes.io/service-name"


async def with_stale_slices(kube: Kube, observed: Observed) -> Observed:
    """Add those slices to the children. They are listed only during a move, because nothing else needs them."""
    key, kind = observed.key, ENDPOINT_SLICES.kind
    service = observed.child("Service", key.name)
    is_deleted = observed.resource is None or observed.resource.metadata.deleting
    if is_deleted or not was_moved(observed) or not isinstance(service, Service) or service.spec.selector:
        return observed
    selection = Selection.with_labels(key.namespace, {**OF_SELECTOR, SERVICE_NAME: key.name})
    try:
        slices = await kube.list(ENDPOINT_SLICES, selection)
    except Forbidden as refusal:
        return replace(observed, unread={**observed.unread, kind: str(refusal)})
    return replace(observed, children={**observed.children, kind: {one.metadata.name: one for one in slices}})

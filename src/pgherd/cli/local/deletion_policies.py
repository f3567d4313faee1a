"""The rules of the chart's admission policies for localkube, which cannot evaluate their expressions."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from localkube.api import Api, Object, Status
from pgherd.facts.deletion_protection import only_copy_refusal, refusal, refusal_for
from pgherd.facts.key import Key
from pgjobs.keys import ONLY_COPY, PROTECTED

CLUSTERS = "postgresqls.acid.zalan.do"


def refuse_deletion(api: Api, resource: str, obj: Object) -> str:
    """Return why a client may not delete this object; empty if it may."""
    if resource == CLUSTERS:
        return refusal_for(obj)
    return next(filter(None, _of_namespace(api, obj["metadata"]["name"])), "") if resource == "namespaces" else ""


def _of_namespace(api: Api, namespace: str) -> Iterator[str]:
    with suppress(Status):  # the CRD may be missing
        yield from map(refusal_for, api.list(CLUSTERS, namespace))
    for claim in api.list("persistentvolumeclaims", namespace):
        for label, message in ((PROTECTED, refusal), (ONLY_COPY, only_copy_refusal)):
            cluster = (claim["metadata"].get("labels") or {}).get(label)
            if cluster and not claim["metadata"].get("deletionTimestamp"):
                yield message(Key(namespace, cluster))

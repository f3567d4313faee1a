"""Checks the current user's permissions with SelfSubjectAccessReviews, and which kinds exist."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from pgherd.errors import KubernetesError
from pgherd.kube import views
from pgherd.kube.call import Call
from pgherd.kube.light_client import LightClient
from pgherd.kube.resources import Resource

REVIEWS = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
NO_REVIEWS = (404, 405, 501)
"""Status codes of a server without authorization."""


@dataclass(frozen=True)
class Right:
    """``verb`` on a resource, ``subresource`` empty for the object itself."""

    verb: str
    resource: Resource[Any]
    subresource: str = ""

    def __str__(self) -> str:
        return f"{self.verb} {self.resource}{f'/{self.subresource}' if self.subresource else ''}"


async def may(kube: LightClient, right: Right, namespace: str = "") -> bool:
    """True if the action is allowed. An empty ``namespace`` means all namespaces.

    A server without access reviews allows everything. Raises KubernetesError if the review itself is refused.
    """
    attributes = {"verb": right.verb, "group": right.resource.group, "resource": right.resource.plural}
    attributes |= {"subresource": right.subresource} if right.subresource else {}
    attributes |= {"namespace": namespace} if namespace else {}
    review = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": attributes},
    }
    try:
        body = await kube.connection.fetch(Call("POST", REVIEWS, "review own rights", body=review))
    except KubernetesError as error:
        if error.code in NO_REVIEWS:
            return True
        raise
    return bool(views.mapping.decode(body).get("status", {}).get("allowed"))

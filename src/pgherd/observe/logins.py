"""Reads pending login requests. The API server both identifies and authorises the requester."""

from __future__ import annotations

import msgspec

from pgherd.errors import PgherdError
from pgherd.facts.key import Key
from pgherd.facts.objects.logins import LoginRequest, PendingLogin
from pgherd.kube import views
from pgherd.kube.caches import Caches
from pgherd.kube.call import Call
from pgherd.kube.client import Kube

REVIEWS = "/apis/authorization.k8s.io/v1/subjectaccessreviews"


async def pending_logins(kube: Kube, caches: Caches, cluster: Key) -> tuple[PendingLogin, ...]:
    """Return the cluster's unanswered requests. If an access review fails, its request waits for the next pass."""
    pending = []
    for request in caches.login_requests():
        cluster_and_verifier = request.cluster_and_verifier
        if cluster_and_verifier is None or cluster_and_verifier[0] != cluster or request.is_answered:
            continue
        try:
            allowed = await _may(kube, request, cluster, "create", "login")
            edits = allowed and await _may(kube, request, cluster, "update", "")
        except PgherdError:
            continue
        pending.append(
            PendingLogin(
                request=request.metadata.name,
                resource_version=request.metadata.resource_version,
                user=request.spec.username,
                verifier=cluster_and_verifier[1],
                created=request.metadata.creation_timestamp or "",
                allowed=allowed,
                edits=edits,
            )
        )
    return tuple(pending)


async def _may(kube: Kube, request: LoginRequest, cluster: Key, verb: str, subresource: str) -> bool:
    user = request.spec
    attributes = {
        "group": "acid.zalan.do",
        "resource": "postgresqls",
        "subresource": subresource,
        "verb": verb,
        "namespace": cluster.namespace,
        "name": cluster.name,
    }
    review = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SubjectAccessReview",
        "spec": {
            "user": user.username,
            "uid": user.uid,
            "groups": list(user.groups),
            "extra": msgspec.to_builtins(user.extra),
            "resourceAttributes": attributes,
        },
    }
    answer = await kube.connection.fetch(Call("POST", REVIEWS, f"review the rights of {user.username}", body=review))
    return views.mapping.decode(answer).get("status", {}).get("allowed") is True

"""Names the user of a command, for the record. The client states the name, so it proves nothing."""

from __future__ import annotations

import os

from pgherd.client.session import Session
from pgherd.errors import KubernetesError
from pgherd.kube import views
from pgherd.kube.call import Call

API = "authentication.k8s.io/v1"


async def author_of(session: Session) -> str:
    """Return the user's name in Kubernetes. If the API server does not tell it, return the local one, or ''."""
    review = {"apiVersion": API, "kind": "SelfSubjectReview"}
    call = Call("POST", f"/apis/{API}/selfsubjectreviews", "ask for the user's name", body=review)
    try:
        answer = views.mapping.decode(await session.kube.connection.fetch(call))
    except KubernetesError:
        return os.environ.get("USER", "")
    return str(answer["status"]["userInfo"].get("username", ""))

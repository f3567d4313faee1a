"""Read-only checks of the operator's requirements on Kubernetes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

from pgherd.api.crd import crds
from pgherd.api.release import released
from pgherd.api.types import KUBERNETES_VERSIONS
from pgherd.client.permissions import Right, may
from pgherd.client.session import Session
from pgherd.client.views.checks import Check, CheckState
from pgherd.errors import KubernetesError, NotFound
from pgherd.facts import fingerprint
from pgherd.kube.resources import CHILDREN, CUSTOM_RESOURCE_DEFINITIONS, LEASES, POSTGRESQLS, SECRETS


async def installation(session: Session) -> AsyncIterator[Check]:
    """Check the API server's version and the CRDs. Raises PgherdError if the server is unreachable."""
    yield _version(await session.kube.server_version(), session.server)
    for definition in crds():
        yield await _definition(session, definition["metadata"]["name"], fingerprint.intent(released(definition)))


def _version(text: str, server: str) -> Check:
    server_version = f"{text} at {server}"
    major_minor = ".".join(text.lstrip("v").split("+")[0].split(".")[:2])
    if major_minor in KUBERNETES_VERSIONS:
        return Check("API server", CheckState.OK, server_version)
    supported = f"{KUBERNETES_VERSIONS[0]} to {KUBERNETES_VERSIONS[-1]}"
    return Check("API server", CheckState.WARNING, server_version, f"pgherd is tested with Kubernetes {supported}")


async def _definition(session: Session, name: str, intent: str) -> Check:
    title = f"definition {name.partition('.')[0]}"
    try:
        definition = await session.kube.get(CUSTOM_RESOURCE_DEFINITIONS.at("", name))
    except NotFound:
        fix = "pgherd run installs it at startup; or: pgherd crd | kubectl apply --server-side -f -"
        return Check(title, CheckState.WARNING, "not installed", fix)
    except KubernetesError as error:
        return Check(title, CheckState.WARNING, str(error), "ask for permission to get customresourcedefinitions")
    if definition.metadata.annotations.get(fingerprint.APPLIED) == intent:
        return Check(title, CheckState.OK, "up to date")
    return Check(
        title, CheckState.OK, "another version is installed; pgherd run updates it unless CRD registration is off"
    )


def _needed() -> list[Right]:
    """Permissions that the operator requires."""
    needed = []
    for resource in (POSTGRESQLS, *CHILDREN):
        verbs = ["list", "watch", "patch"] if resource is POSTGRESQLS else ["list", "watch", "patch", "delete"]
        verbs += ["create"] if resource is SECRETS else []
        needed += [Right(verb, resource) for verb in verbs]
    return [*needed, *(Right(verb, LEASES) for verb in ("create", "update", "patch"))]


async def rights(session: Session) -> Check:
    """Check whether this kubeconfig has the operator's permissions."""
    needed = _needed()
    try:
        answers = await asyncio.gather(*(may(session.kube, right) for right in needed))
    except KubernetesError as error:
        return Check("rights", CheckState.WARNING, str(error))
    lacking = [str(right) for right, allowed in zip(needed, answers, strict=True) if not allowed]
    if lacking:
        fix = "this checks your kubeconfig; the operator needs these permissions in its own role"
        return Check("rights", CheckState.WARNING, f"may not: {', '.join(lacking)}", fix)
    return Check("rights", CheckState.OK, "this kubeconfig has the operator's permissions")

"""What the operator needs of a cluster, and whether it is there. Nothing is changed."""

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
    """API server and definitions. Raises PgherdError when the server does not answer."""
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
        cure = "pgherd run makes it at its start; or: pgherd crd | kubectl apply --server-side -f -"
        return Check(title, CheckState.WARNING, "not installed", cure)
    except KubernetesError as error:
        return Check(title, CheckState.WARNING, str(error), "ask for the right to get customresourcedefinitions")
    if definition.metadata.annotations.get(fingerprint.APPLIED) == intent:
        return Check(title, CheckState.OK, "as this version has it")
    return Check(
        title, CheckState.OK, "there, of another version; pgherd run brings it up to date unless that is switched off"
    )


def _needed() -> list[Right]:
    """Rights without which the operator cannot work."""
    needed = []
    for resource in (POSTGRESQLS, *CHILDREN):
        verbs = ["list", "watch", "patch"] if resource is POSTGRESQLS else ["list", "watch", "patch", "delete"]
        verbs += ["create"] if resource is SECRETS else []
        needed += [Right(verb, resource) for verb in verbs]
    return [*needed, *(Right(verb, LEASES) for verb in ("create", "update", "patch"))]


async def rights(session: Session) -> Check:
    """Whether this kubeconfig may do what the operator does."""
    needed = _needed()
    try:
        answers = await asyncio.gather(*(may(session.kube, right) for right in needed))
    except KubernetesError as error:
        return Check("rights", CheckState.WARNING, str(error))
    lacking = [str(right) for right, allowed in zip(needed, answers, strict=True) if not allowed]
    if lacking:
        cure = "these are the rights of this kubeconfig; the operator needs them in its own role"
        return Check("rights", CheckState.WARNING, f"may not: {', '.join(lacking)}", cure)
    return Check("rights", CheckState.OK, "this kubeconfig may do what the operator does")

"""The applications' Secrets, which the operator redirects, and the Deployments that must restart to read them.

The label and the restarts use the caller's rights, not the operator's.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, NamedTuple

from pgherd.client.session import Session
from pgherd.client.waiting import attempts
from pgherd.desired import redirect
from pgherd.desired.redirect import Route
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.kube.reader import Selection
from pgherd.kube.resources import DEPLOYMENTS, SECRETS
from pgjobs.keys import REDIRECT, REDIRECT_DATABASES

RESTARTED = "kubectl.kubernetes.io/restartedAt"
PAUSE = 0.3


class Review(NamedTuple):
    """The effects of a switch on the Secrets.

    It names keys, never values. ``secrets`` have the annotations that the operator needs.
    """

    obstacles: list[str]
    notes: list[str]
    secrets: list[SecretObject]


async def secrets_of(session: Session, cluster: str, names: Sequence[str] = ()) -> list[SecretObject]:
    """Return the labelled Secrets and the named ones. Raises PgherdError if one is missing."""
    try:
        labelled = await session.kube.list(SECRETS, Selection(session.namespace, f"{REDIRECT}={cluster}"))
    except Forbidden as refusal:
        session.unread.add("the applications' Secrets that the switch redirects", refusal)
        labelled = []
    return list({secret.metadata.name: secret for secret in (*labelled, *await named(session, names))}.values())


async def named(session: Session, names: Sequence[str]) -> list[SecretObject]:
    """Return the Secrets, each given as ``NAME`` or ``NAME=DATABASE``. Raises PgherdError if one is missing."""
    found = []
    for name, _, databases in (entry.partition("=") for entry in names):
        if (secret := await session.kube.find(SECRETS.at(session.namespace, name))) is None:
            fix = "name a Secret in the cluster's namespace"
            raise PgherdError(f"--app-secret: Secret {session.namespace}/{name} does not exist. To fix: {fix}")
        found.append(redirect.stating(secret, [databases]) if databases else secret)
    return found


def review(secrets: Sequence[SecretObject], route: Route, cluster: str, staying: Sequence[str]) -> Review:
    """Find what the switch would do to each Secret. ``staying`` are the source's databases that do not move."""
    found = Review([], [], [])
    for given in secrets:
        # If every database moves under its name, so does that of a connection that names none.
        is_implied = not staying and route.keeps_names(list(route.databases)) and not redirect.stated(given)
        secret = redirect.stating(given, route.databases) if is_implied and redirect.unnamed(given, route) else given
        found.secrets.append(secret)
        if obstacle := _obstacle(secret, route, cluster, staying):
            found.obstacles.append(obstacle)
        else:
            found.notes.extend(_notes(secret, route))
    return found


def _obstacle(secret: SecretObject, route: Route, cluster: str, staying: Sequence[str]) -> str:
    name = secret.metadata.name
    other = secret.metadata.labels.get(REDIRECT, cluster)
    it = f"Secret {name}"
    leave = f"pass --no-app-secret {name}" if REDIRECT in secret.metadata.labels else "omit it"
    if reason := redirect.unusable(secret) or (other != cluster and f"it follows the cluster {other}"):
        return f"{it} cannot be redirected, because {reason}. To fix: name another Secret"
    renamed = [old for old, new in route.databases.items() if old != new]
    if (keys := redirect.unnamed(secret, route)) and not redirect.stated(secret):
        problem = f"the key {keys[0]} of {it} leads to the source, but its database is unknown and may not move"
        return f"{problem}. To fix: name its database with --app-secret {name}=DATABASE, or {leave}"
    if old := [one for one in redirect.stated(secret) if one in renamed and keys]:
        return f"{it} has no key in which the database {old[0]} can be renamed. To fix: keep that name, or {leave}"
    if keys := redirect.naming(secret, route, [*staying, *renamed]) if not redirect.stated(secret) else []:
        problem = f"the key {keys[0]} of {it} has the name of a database that stays or is renamed"
        fix = f"if the application uses only moved databases, name one with --app-secret {name}=DATABASE; or {leave}"
        return f"{problem}, and the application may look for it at the new host. To fix: {fix}"
    if not redirect.rewritten(secret, route) and redirect.PREVIOUS not in secret.data:
        fix = f"use the host and port that the application uses, and move its database; or {leave}"
        return f"no key of {it} leads to a moved database of the source. To fix: {fix}"
    return ""


def _notes(secret: SecretObject, route: Route) -> Iterator[str]:
    it = f"Secret {secret.metadata.name}"
    if changes := redirect.rewritten(secret, route):
        yield f"the switch points these keys of {it} at {route.host}: {', '.join(sorted(changes))}"
        if left := redirect.left(secret, route):
            yield f"these keys of {it} keep the source's host: {', '.join(left)}"
        if redirect.verifies_certificate(secret, route):
            yield f"{it} verifies the server's certificate, so the application must trust the target's"
        if owner := next((owner for owner in secret.metadata.owner_references if owner.controller), None):
            yield f"{owner.kind} {owner.name} manages {it} and may undo the change, so change it there too"


async def label(session: Session, cluster: str, secrets: Sequence[SecretObject]) -> None:
    """Allow the operator to redirect the Secrets, and store the databases that they state."""
    for secret in secrets:
        databases = ",".join(redirect.stated(secret))
        if databases or secret.metadata.labels.get(REDIRECT) != cluster:
            metadata = {"labels": {REDIRECT: cluster}, "annotations": {REDIRECT_DATABASES: databases or None}}
            await session.kube.patch(SECRETS.at(session.namespace, secret.metadata.name), {"metadata": metadata})


async def release(session: Session, secrets: Sequence[SecretObject]) -> None:
    """Undo :func:`label`."""
    for secret in secrets:
        patch = {"metadata": redirect.released(secret)}
        await session.kube.patch(SECRETS.at(session.namespace, secret.metadata.name), patch)


async def readers(session: Session, secrets: Sequence[SecretObject]) -> list[str]:
    """Return the Deployments whose pods use one of the Secrets."""
    names = {secret.metadata.name for secret in secrets}
    try:
        deployments = await session.kube.list(DEPLOYMENTS.whole(), Selection(session.namespace)) if names else []
    except Forbidden as refusal:
        session.unread.add("the Deployments that need a restart after the switch", refusal)
        return []
    return [one["metadata"]["name"] for one in deployments if names & set(_secret_names(one["spec"]["template"]))]


async def restart(session: Session, name: str) -> str:
    """Restart as ``kubectl rollout restart`` does, because a process keeps its variables. Return any problem."""
    patch = {"spec": {"template": {"metadata": {"annotations": {RESTARTED: datetime.now(UTC).isoformat()}}}}}
    try:
        await session.kube.patch(DEPLOYMENTS.at(session.namespace, name), patch)
    except PgherdError as error:
        fix = f"kubectl -n {session.namespace} rollout restart deployment/{name}"
        return f"cannot restart deployment/{name}: {error}. To fix: {fix}"
    return ""


async def is_available(session: Session, name: str, seconds: float) -> bool:
    """True if, within the timeout, all pods of the Deployment are new and available."""
    async for _ in attempts(seconds, PAUSE):
        with suppress(PgherdError):
            deployment = await session.kube.get(DEPLOYMENTS.whole().at(session.namespace, name))
            status = deployment.get("status") or {}
            wanted = deployment["spec"].get("replicas", 1)
            counts = {status.get(key, 0) for key in ("replicas", "updatedReplicas", "availableReplicas")}
            if status.get("observedGeneration", 0) >= deployment["metadata"]["generation"] and counts == {wanted}:
                return True
    return False


def _secret_names(node: Any) -> Iterator[str]:
    """Yield the Secrets that variables and volumes refer to."""
    if not isinstance(node, dict | list):
        return
    children = node.items() if isinstance(node, dict) else enumerate(node)
    for key, value in children:
        if key in ("secretKeyRef", "secretRef", "secret") and isinstance(value, dict):
            yield value.get("name") or value.get("secretName", "")
        else:
            yield from _secret_names(value)

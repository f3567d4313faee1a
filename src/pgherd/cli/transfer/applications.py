"""The applications' Secrets, which the operator redirects, and the Deployments that must restart to read them.

The label and the restarts use the caller's rights, not the operator's.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import Any

from pgherd.cli import output
from pgherd.client.session import Session
from pgherd.desired import redirect
from pgherd.desired.redirect import LABEL, Route
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.config_and_storage import SecretObject
from pgherd.kube.reader import Selection
from pgherd.kube.resources import DEPLOYMENTS, SECRETS

RESTARTED = "kubectl.kubernetes.io/restartedAt"


async def secrets_of(session: Session, cluster: str, names: Sequence[str] = ()) -> list[SecretObject]:
    """Return the labelled Secrets and the named ones. Raises PgherdError if one is missing."""
    try:
        labelled = await session.kube.list(SECRETS, Selection(session.namespace, f"{LABEL}={cluster}"))
    except Forbidden as refusal:
        session.unread.add("the applications' Secrets that the switch redirects", refusal)
        labelled = []
    found = {secret.metadata.name: secret for secret in labelled}
    for name in names:
        if (secret := await session.kube.find(SECRETS.at(session.namespace, name))) is None:
            fix = "name a Secret in the cluster's namespace"
            raise PgherdError(f"--app-secret: Secret {session.namespace}/{name} does not exist. To fix: {fix}")
        found[name] = secret
    return list(found.values())


def findings(secrets: Sequence[SecretObject], route: Route, cluster: str) -> tuple[list[str], list[str]]:
    """Return the obstacles and the notes. They name keys, never values."""
    obstacles, notes = [], []
    for secret in secrets:
        it, changes = f"Secret {secret.metadata.name}", redirect.rewritten(secret, route)
        other = secret.metadata.labels.get(LABEL, cluster)
        if reason := redirect.unusable(secret) or (other != cluster and f"it follows the cluster {other}"):
            obstacles.append(f"{it} cannot be redirected, because {reason}. To fix: name another Secret")
        elif not changes and redirect.PREVIOUS not in secret.data:
            fix = "use the host and port that the application uses, and move its database"
            obstacles.append(f"no key of {it} leads to a moved database of the source. To fix: {fix}")
        elif changes:
            notes.append(f"the switch points these keys of {it} at {route.host}: {', '.join(sorted(changes))}")
            if left := redirect.left(secret, route):
                notes.append(f"these keys of {it} keep the source's host: {', '.join(left)}")
            if redirect.verifies_certificate(secret, route):
                notes.append(f"{it} verifies the server's certificate, so the application must trust the target's")
            if owner := next((owner for owner in secret.metadata.owner_references if owner.controller), None):
                notes.append(f"{owner.kind} {owner.name} manages {it} and may undo the change, so change it there too")
    return obstacles, notes


async def label(session: Session, cluster: str | None, names: Sequence[str]) -> None:
    for name in names:
        await session.kube.patch(SECRETS.at(session.namespace, name), {"metadata": {"labels": {LABEL: cluster}}})


async def readers(session: Session, secrets: Sequence[SecretObject]) -> list[str]:
    """Return the Deployments whose pods use one of the Secrets."""
    names = {secret.metadata.name for secret in secrets}
    try:
        deployments = await session.kube.list(DEPLOYMENTS.whole(), Selection(session.namespace)) if names else []
    except Forbidden as refusal:
        session.unread.add("the Deployments that need a restart after the switch", refusal)
        return []
    return [one["metadata"]["name"] for one in deployments if names & set(_secret_names(one["spec"]["template"]))]


async def restart(session: Session, deployments: Sequence[str]) -> None:
    """Restart as ``kubectl rollout restart`` does, because a running process keeps its variables."""
    patch = {"spec": {"template": {"metadata": {"annotations": {RESTARTED: datetime.now(UTC).isoformat()}}}}}
    for name in deployments:
        try:
            await session.kube.patch(DEPLOYMENTS.at(session.namespace, name), patch)
            output.say(f"deployment/{name} restarted")
        except PgherdError as error:
            fix = f"kubectl -n {session.namespace} rollout restart deployment/{name}"
            output.note(f"cannot restart deployment/{name}: {error}. To fix: {fix}", style="yellow")


def _secret_names(node: Any) -> Iterator[str]:
    """Yield the Secrets that variables and volumes refer to."""
    for key, value in node.items() if isinstance(node, dict) else enumerate(node) if isinstance(node, list) else ():
        if key in ("secretKeyRef", "secretRef", "secret") and isinstance(value, dict):
            yield value.get("name") or value.get("secretName", "")
        else:
            yield from _secret_names(value)

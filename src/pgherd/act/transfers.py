"""Starts the worker of an import or export in the primary's pod, and redirects the applications' Secrets.

The URL of the other server and the applications' logins go from their Secrets to the worker's standard input, and
nowhere else.
"""

from __future__ import annotations

import json
from datetime import UTC, datetime

from pgherd.act.superuser import CONTAINER
from pgherd.desired import redirect
from pgherd.errors import Conflict, Fenced, PgherdError
from pgherd.facts.config_and_storage import SecretObject
from pgherd.facts.secret import Secret
from pgherd.facts.transfers import PROGRAM, REPORT, UNSTARTED, URL, failure_of
from pgherd.kube.client import Kube
from pgherd.kube.execute import Command, execute
from pgherd.kube.reader import Selection
from pgherd.kube.resources import PODS, SECRETS
from pgherd.plan.operations.steps import AbandonTransfer, RedirectSecrets, RunTransfer

ABANDONED_WITHIN = 45.0
TransferStep = RunTransfer | RedirectSecrets | AbandonTransfer


async def run(kube: Kube, step: TransferStep) -> None:
    match step:
        case RunTransfer():
            await _start(kube, step)
        case RedirectSecrets():
            await _redirect(kube, step)
        case AbandonTransfer():
            await _abandon(kube, step)


async def _start(kube: Kube, step: RunTransfer) -> None:
    """Start the worker, or report on the pod why that is impossible. Raises Conflict if the pod was replaced."""
    ref = PODS.at(step.namespace, step.member)
    if (await kube.get(ref)).metadata.uid != step.uid:
        raise Conflict(f"{ref} was replaced; the next pass retries", code=409)
    if not (url := await _url(kube, step)):
        problem = f"Secret {step.secret} with the key {URL} does not exist. To fix: create it"
    else:
        route = redirect.Route.of(step.request["direction"], step.namespace, step.cluster, url, {})
        logins = [login for secret in await _labelled(kube, step) for login in redirect.logins(secret, route)]
        request = json.dumps({**step.request, "url": url.reveal().strip(), "logins": logins}).encode()
        done = await execute(kube, ref, Command([*PROGRAM, "start"], CONTAINER, request))
        if not done.exit_code:
            return
        problem = failure_of(done.exit_code, done.stderr)
    at = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    report = {"token": step.request["token"], "phase": UNSTARTED, "message": problem, "at": at}
    await kube.patch(ref, {"metadata": {"annotations": {REPORT: json.dumps(report)}}})


async def _redirect(kube: Kube, step: RedirectSecrets) -> None:
    """Raises Conflict if a Secret has changed in between."""
    url, route = await _url(kube, step), None
    if step.moved is not None:
        route = redirect.Route.of(step.direction, step.namespace, step.cluster, url, step.moved)
    for secret in await _labelled(kube, step):
        if patch := redirect.patch(secret, route, is_last=step.is_last):
            version = secret.metadata.resource_version
            await kube.patch(SECRETS.at(step.namespace, secret.metadata.name), patch, version=version)


async def _abandon(kube: Kube, step: AbandonTransfer) -> None:
    """Raises PgherdError with the manual fix. The deletion continues anyway."""
    problem = "no member is running"
    if step.member:
        try:
            request = json.dumps({**step.request, "url": (await _url(kube, step)).reveal().strip()}).encode()
            command = Command([*PROGRAM, "abandon"], CONTAINER, request, timeout=ABANDONED_WITHIN)
            done = await execute(kube, PODS.at(step.namespace, step.member), command)
            problem = failure_of(done.exit_code, done.stderr) if done.exit_code else ""
        except Fenced:
            raise
        except PgherdError as error:
            problem = str(error)
    if problem:
        names = f"pgherd_transfer_{step.request['id']}"
        fix = f"drop its replication slots and subscriptions whose names start with {names} or contain _sync_"
        raise PgherdError(f"cannot clean up the other server: {problem}. To fix: {fix}")


async def _url(kube: Kube, step: TransferStep) -> Secret:
    """Return the URL of the other server; empty if its Secret is missing."""
    secret = await kube.find(SECRETS.at(step.namespace, step.secret))
    return secret.data.get(URL, Secret("")) if secret is not None else Secret("")


async def _labelled(kube: Kube, step: RunTransfer | RedirectSecrets) -> list[SecretObject]:
    return await kube.list(SECRETS, Selection(step.namespace, f"{redirect.LABEL}={step.cluster}"))

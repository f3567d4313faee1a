"""Starts the worker of an import or export in the primary's pod, and redirects the applications' Secrets.

The URL of the other server and the applications' logins go from their Secrets to the worker's standard input, and
nowhere else.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

import msgspec

from pgherd.act import jobs
from pgherd.desired import redirect
from pgherd.errors import JobError, NotLeading, PgherdError
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.reports.jobs import URL
from pgherd.facts.secret import Secret
from pgherd.kube.client import Kube
from pgherd.kube.reader import Selection
from pgherd.kube.resources import PODS, SECRETS
from pgherd.plan.operations.steps import AbandonTransfer, RedirectSecrets, RunTransfer
from pgjobs import ABANDON_TRANSFER, TRANSFER, Phase, Report, annotation_of
from pgjobs.keys import REDIRECT, REDIRECT_DATABASES
from pgjobs.transfer import Stage, TransferRequest
from pgjobs.values import format_time

STARTED_WITHIN = 60.0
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


def arguments_of(
    request: TransferRequest, namespace: str, cluster: str, url: Secret, applications: Sequence[SecretObject]
) -> TransferRequest:
    """Add the URL and what the applications' Secrets contribute to the request."""
    route = redirect.Route.of(request.direction, namespace, cluster, url, {})
    logins = [login for secret in applications for login in redirect.logins(secret, route)]
    arguments = msgspec.structs.replace(request, url=url.reveal().strip(), logins=tuple(logins))
    if request.stage == Stage.SWITCH:
        for secret in applications:
            if (keys := redirect.unnamed(secret, route)) and not redirect.stated(secret):
                name = secret.metadata.name
                problem = f"the key {keys[0]} of Secret {name} leads to the source, but its database is unknown"
                fix = f"kubectl -n {namespace} annotate secret {name} {REDIRECT_DATABASES}=DATABASE"
                return msgspec.structs.replace(
                    arguments, refusal=f"{problem}. To fix: {fix}, then request the switch again"
                )
    return arguments


async def _start(kube: Kube, step: RunTransfer) -> None:
    """Start the worker, or report on the pod why that is impossible. Raises Conflict if the pod was replaced."""
    ref = await jobs.pod_of(kube, step)
    if not (url := await _url(kube, step)):
        fix = f"create it, or correct spec.{step.request.direction}.secretName"
        problem = f"Secret {step.secret} with the key {URL} does not exist. To fix: {fix}"
    else:
        arguments = arguments_of(step.request, step.namespace, step.cluster, url, await _labelled(kube, step))
        try:
            await jobs.submit(kube, ref, arguments.as_job(TRANSFER), STARTED_WITHIN)
        except JobError as error:
            problem = str(error)
        else:
            return
    at = format_time(datetime.now(UTC))
    report = Report(id=step.request.token, phase=Phase.UNSTARTED, message=problem, at=at)
    await kube.patch(
        ref, {"metadata": {"annotations": {annotation_of(TRANSFER): msgspec.json.encode(report).decode()}}}
    )


async def _redirect(kube: Kube, step: RedirectSecrets) -> None:
    """Raises Conflict if a Secret has changed in between."""
    url = await _url(kube, step)
    route = None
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
            url = await _url(kube, step)
            arguments = msgspec.structs.replace(step.request, url=url.reveal().strip())
            request = arguments.as_job(ABANDON_TRANSFER)
            await jobs.submit(kube, PODS.at(step.namespace, step.member), request, ABANDONED_WITHIN)
            problem = ""
        except NotLeading:
            raise
        except PgherdError as error:
            problem = str(error)
    if problem:
        names = step.request.name
        fix = f"drop its replication slots and subscriptions whose names start with {names} or contain _sync_"
        raise PgherdError(f"cannot clean up the other server: {problem}. To fix: {fix}")


async def _url(kube: Kube, step: TransferStep) -> Secret:
    """Return the URL of the other server; empty if its Secret is missing."""
    secret = await kube.find(SECRETS.at(step.namespace, step.secret))
    return secret.data.get(URL, Secret("")) if secret is not None else Secret("")


async def _labelled(kube: Kube, step: RunTransfer | RedirectSecrets) -> list[SecretObject]:
    return await kube.list(SECRETS, Selection(step.namespace, f"{REDIRECT}={step.cluster}"))

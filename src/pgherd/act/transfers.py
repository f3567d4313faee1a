"""Starts the worker of an import or export in the primary's pod.

The URL of the other server goes from its Secret to the worker's standard input, and nowhere else.
"""

from __future__ import annotations

import json
from datetime import UTC, datetime

from pgherd.act.superuser import CONTAINER
from pgherd.errors import Conflict
from pgherd.facts.transfers import PROGRAM, REPORT, UNSTARTED, URL, failure_of
from pgherd.kube.client import Kube
from pgherd.kube.execute import Command, execute
from pgherd.kube.resources import PODS, SECRETS
from pgherd.plan.operations.steps import RunTransfer


async def run(kube: Kube, step: RunTransfer) -> None:
    """Start the worker, or report on the pod why that is impossible. Raises Conflict if the pod was replaced."""
    ref = PODS.at(step.namespace, step.member)
    if (await kube.get(ref)).metadata.uid != step.uid:
        raise Conflict(f"{ref} was replaced; the next pass retries", code=409)
    secret = await kube.find(SECRETS.at(step.namespace, step.secret))
    if secret is None or not (url := secret.data.get(URL)):
        problem = f"Secret {step.secret} with the key {URL} does not exist. To fix: create it"
    else:
        request = json.dumps({**step.request, "url": url.reveal().strip()}).encode()
        done = await execute(kube, ref, Command([*PROGRAM, "start"], CONTAINER, request))
        if not done.exit_code:
            return
        problem = failure_of(done.exit_code, done.stderr)
    at = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    report = {"token": step.request["token"], "phase": UNSTARTED, "message": problem, "at": at}
    await kube.patch(ref, {"metadata": {"annotations": {REPORT: json.dumps(report)}}})

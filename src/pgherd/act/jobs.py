"""Submits the requests of steps to database pods (:mod:`pgjobs`)."""

from __future__ import annotations

from typing import Any

from pgherd.act import spilo
from pgherd.errors import Conflict, JobError, UnknownJob
from pgherd.kube import jobs
from pgherd.kube.client import Kube
from pgherd.kube.resources import PODS, Ref
from pgherd.plan.operations.steps import PodStep, ReadUpgrade, SubmitJob
from pgjobs import Request

TIMEOUT = 30.0


async def submit(kube: Kube, pod: Ref[Any], request: Request, timeout: float = TIMEOUT) -> Any:
    """Return the result of a request to a pod with any image. Raises JobError with the pod's message."""
    try:
        return await jobs.submit(kube, pod, request, timeout=timeout)
    except UnknownJob:
        await spilo.submit(kube, pod, request, timeout)
        return True


async def run(kube: Kube, step: SubmitJob | ReadUpgrade) -> Any:
    """Raises Conflict if the pod was replaced, Forbidden without permission to exec, and JobError."""
    pod = await pod_of(kube, step)
    try:
        if isinstance(step, ReadUpgrade):
            return await spilo.publish_script_progress(kube, pod, step.job, TIMEOUT)
        return await submit(kube, pod, step.request)
    except JobError as error:
        raise JobError(f"{step.describe()}: {error}") from None


async def pod_of(kube: Kube, step: PodStep) -> Ref[Any]:
    """Raises Conflict if the pod was replaced."""
    ref = PODS.at(step.namespace, step.member)
    if (await kube.get(ref)).metadata.uid != step.uid:
        raise Conflict(f"{ref} was replaced; the next pass retries", code=409)
    return ref

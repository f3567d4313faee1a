"""Sends a request to a database pod (:mod:`pgjobs`)."""

from __future__ import annotations

from typing import Any

import msgspec

from pgherd.errors import JobError, UnknownJob
from pgherd.kube.client import Kube
from pgherd.kube.execute import Command, execute
from pgherd.kube.resources import Ref
from pgjobs import SCRIPT, Answer, Request, earlier_queries

CONTAINER = "postgres"
NOT_FOUND, UNKNOWN_COMMAND = 127, 2
"""Exit statuses of a pod without the protocol. Under ``pgherd up``, the script can outlive the code that wrote it."""
# PGHERD_POD_ROOT is empty in a container; under localkube it holds the pod's files. An image without the script still
# reads the request, or the connection could close while it is being sent.
PROGRAM = (
    "sh",
    "-c",
    f'job="$PGHERD_POD_ROOT"/scripts/{SCRIPT}; [ -x "$job" ] && exec "$job"; read -r _; exit {NOT_FOUND}',
)


async def submit(kube: Kube, pod: Ref[Any], request: Request, *, timeout: float = 60.0, reads: bool = False) -> Any:
    """Return the result of the request. ``reads`` marks a query that changes nothing.

    Raises UnknownJob if the image lacks the protocol or this kind of request, and JobError with the pod's message if
    the request fails. See :func:`execute` for other errors.
    """
    line = msgspec.json.encode(request) + b"\n"
    done = await execute(kube, pod, Command(PROGRAM, CONTAINER, line, timeout, reads=reads, keeps_input=True))
    try:
        answer = msgspec.json.decode(_last_line(done.stdout), type=Answer)
    except msgspec.MsgspecError:
        if done.exit_code in (NOT_FOUND, UNKNOWN_COMMAND):
            raise UnknownJob(f"the image of {pod} does not know the request {request.kind}") from None
        raise JobError(_last_line(done.stderr) or f"{request.kind} exited with status {done.exit_code}") from None
    if answer.error:
        raise (UnknownJob if answer.is_unknown else JobError)(answer.error)
    return answer.result


async def query(kube: Kube, pod: Ref[Any], request: Request, *, timeout: float = 60.0, reads: bool = False) -> Any:
    """As :func:`submit`, for a query that images of earlier versions answer with their own command."""
    try:
        return await submit(kube, pod, request, timeout=timeout, reads=reads)
    except UnknownJob:
        command = Command(earlier_queries.command(request), CONTAINER, timeout=timeout, reads=reads)
    done = await execute(kube, pod, command)
    output, errors = (stream.decode("utf-8", "replace") for stream in (done.stdout, done.stderr))
    answer = earlier_queries.answer(request.kind, done.exit_code, output, errors)
    if answer.error:
        raise JobError(answer.error)
    return answer.result


def _last_line(output: bytes) -> str:
    return output.decode("utf-8", "replace").strip().rpartition("\n")[2]

"""Sends a request to a database pod (:mod:`pgjobs`)."""

from __future__ import annotations

from typing import Any

import msgspec

from pgherd.errors import JobError, UnknownJob
from pgherd.kube.execute import Command, execute
from pgherd.kube.light_client import LightClient
from pgherd.kube.resources import Ref
from pgjobs import SCRIPT, Answer, Request

CONTAINER = "postgres"
NOT_FOUND = 127
"""Exit status of a pod without the protocol, such as Spilo's."""
# PGHERD_POD_ROOT is empty in a container; under localkube it holds the pod's files. An image without the script still
# reads the request, or the connection could close while it is being sent.
PROGRAM = (
    "sh",
    "-c",
    f'job="$PGHERD_POD_ROOT"/scripts/{SCRIPT}; [ -x "$job" ] && exec "$job"; read -r _; exit {NOT_FOUND}',
)


async def submit(
    kube: LightClient, pod: Ref[Any], request: Request, *, timeout: float = 60.0, reads: bool = False
) -> Any:
    """Return the result of the request. ``reads`` marks a query that changes nothing.

    Raises UnknownJob if the image lacks the protocol or this kind of request, and JobError with the pod's message if
    the request fails. See :func:`execute` for other errors.
    """
    line = msgspec.json.encode(request) + b"\n"
    done = await execute(kube, pod, Command(PROGRAM, CONTAINER, line, timeout, reads=reads, keeps_input=True))
    try:
        answer = msgspec.json.decode(_last_line(done.stdout), type=Answer)
    except msgspec.MsgspecError:
        if done.exit_code == NOT_FOUND:
            raise UnknownJob.of(pod, request.kind) from None
        raise JobError(_last_line(done.stderr) or f"{request.kind} exited with status {done.exit_code}") from None
    if answer.error:
        raise UnknownJob.of(pod, request.kind) if answer.is_unknown else JobError(answer.error)
    return answer.result


def _last_line(output: bytes) -> str:
    return output.decode("utf-8", "replace").strip().rpartition("\n")[2]

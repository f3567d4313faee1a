"""Finds out whether the machines of pods answer at all, whatever the state of their processes."""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Sequence

from pgherd.facts.objects.pods import Pod

PORT = 5432
"""Members and poolers listen here."""
TIMEOUT = 2.0
"""Seconds for the TCP handshake. They include one retransmission."""
_SILENCE = (errno.EHOSTUNREACH, errno.ENETUNREACH)


async def reachable(pods: Sequence[Pod], port: int = PORT) -> dict[str, bool]:
    """Return pod name → whether its machine answers. A pod is left out if the attempt failed on our side."""
    answers = await asyncio.gather(*(_answers(pod.status.pod_ip, port) for pod in pods))
    return {pod.metadata.name: answer for pod, answer in zip(pods, answers, strict=True) if answer is not None}


async def accepts_connections(pod: Pod, port: int = PORT) -> bool:
    """True if the pod's server listens."""
    try:
        await _connect(pod.status.pod_ip, port)
    except OSError:
        return False
    return True


async def _answers(address: str, port: int) -> bool | None:
    try:
        await _connect(address, port)
    except ConnectionError:
        return True  # only a running machine refuses or resets
    except TimeoutError:
        return False
    except OSError as error:
        return False if error.errno in _SILENCE else None
    return True


async def _connect(address: str, port: int) -> None:
    async with asyncio.timeout(TIMEOUT):
        _, writer = await asyncio.open_connection(address, port)
    writer.close()

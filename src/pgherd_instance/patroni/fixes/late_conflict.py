"""The end of an API server's pause does not stop a primary in failsafe mode.

After a pause, the server may apply a renewal that Patroni has given up. The next renewal then conflicts with it. If
less than a second of ``retry_timeout`` is left, ``Kubernetes._update_leader_with_retry`` reports a lost lock without
reading it. No setting avoids that second, and it can be a third of the time.

So such a late refusal counts as no answer. This is as safe as the timeout that would have come a second later: the
primary continues only if all members confirm it.
"""

from __future__ import annotations

import time
from typing import Any

from patroni.dcs.kubernetes import KubernetesError

from pgherd_instance.system.patching import Original, wrap

TIME_TO_READ = 1.0
"""Seconds of ``retry_timeout`` that Patroni needs to read the lock after a conflict."""


def install() -> None:
    wrap("patroni.dcs.kubernetes.Kubernetes._update_leader_with_retry", _time_out_if_late)


def _time_out_if_late(renew: Original, dcs: Any, *arguments: Any) -> bool:
    late = time.monotonic() + dcs._retry.deadline - TIME_TO_READ
    is_renewed = bool(renew(dcs, *arguments))
    if not is_renewed and time.monotonic() >= late:
        raise KubernetesError("the renewal of the leader lock was refused, and no time is left to read the lock")
    return is_renewed

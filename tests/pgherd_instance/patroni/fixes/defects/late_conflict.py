"""Kubernetes: a late conflict with the leader's own renewal demotes it, even in failsafe mode

## What happens

The API server pauses. A renewal of the lock times out, and Patroni sends it again. The server then applies
the first request and answers the second with 409. If less than a second of `retry_timeout` is left,
`Kubernetes._update_leader_with_retry` returns False, and the primary is demoted although it holds the lock. With no
answer at all, failsafe mode would have kept it.

## What should happen

The primary asks the other members, as after a timeout.

## A possible fix

Raise `KubernetesError` instead of returning False when no time is left.
"""

from __future__ import annotations

import time
from typing import Any

from harness import Setting, main, until
from patroni.dcs import get_dcs
from patroni.exceptions import DCSError

RETRY_TIMEOUT = 5


def a_leader_gives_up_its_own_lock(setting: Setting) -> bool:
    kubernetes = {"context": setting.context, "labels": {}}
    timings = {"ttl": 600, "loop_wait": 1, "retry_timeout": RETRY_TIMEOUT}
    dcs = get_dcs({"scope": setting.scope, "name": "leader", "kubernetes": kubernetes, **timings})
    dcs.get_cluster()
    assert dcs.attempt_to_acquire_leader()
    until(lambda: dcs.get_cluster().leader)
    patch = dcs._api.patch_namespaced_kind

    def sent_twice_in_a_pause(*arguments: Any, **_: Any) -> Any:
        time.sleep(RETRY_TIMEOUT - 1)
        patch(*arguments)
        return patch(*arguments)

    dcs._api.patch_namespaced_kind = sent_twice_in_a_pause
    try:
        return not dcs.update_leader(dcs.get_cluster(), None)
    except DCSError:
        return False


CASES = (a_leader_gives_up_its_own_lock,)
NEEDS = ("--context",)

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)

"""Kubernetes: a late conflict with the leader's own renewal demotes it, even in failsafe mode

## What happens

The API server pauses. A renewal of the lock times out, and Patroni sends it again. The server then applies
the first request and answers the second with 409. If less than a second of `retry_timeout` is left,
`Kubernetes._update_leader_with_retry` returns False, and the primary is demoted although it holds the lock. With no
answer at all, failsafe mode would have kept it.

If the pause outlasts `ttl`, `attempt_to_acquire_leader` fails in the same way. It also fails with time
left, if the applied request is from an earlier cycle.

## What should happen

The primary asks the other members, as after a timeout.

## A possible fix

Raise `KubernetesError` instead of returning False when no time is left, or when the lock named this member.
"""

from __future__ import annotations

import time
from typing import Any

from harness import Setting, main, until
from patroni import global_config
from patroni.dcs import get_dcs
from patroni.exceptions import DCSError

RETRY_TIMEOUT = 5


def leader_before_a_pause(setting: Setting, ttl: int) -> Any:
    """Return the DCS of a leader in failsafe mode, whose next write is sent twice."""
    kubernetes = {"context": setting.context, "labels": {}}
    timings = {"ttl": ttl, "loop_wait": 1, "retry_timeout": RETRY_TIMEOUT}
    global_config.update(None, {"failsafe_mode": True})
    dcs = get_dcs({"scope": setting.scope, "name": "leader", "kubernetes": kubernetes, **timings})
    dcs.get_cluster()
    assert dcs.attempt_to_acquire_leader()
    until(lambda: dcs.get_cluster().leader)
    patch = dcs._api.patch_namespaced_kind

    def sent_twice(*arguments: Any, **_: Any) -> Any:
        time.sleep(RETRY_TIMEOUT - 1)
        patch(*arguments)
        return patch(*arguments)

    dcs._api.patch_namespaced_kind = sent_twice
    return dcs


def a_leader_gives_up_its_lock(setting: Setting) -> bool:
    dcs = leader_before_a_pause(setting, ttl=600)
    try:
        return not dcs.update_leader(dcs.get_cluster(), None)
    except DCSError:
        return False


def a_leader_loses_its_expired_lock_to_itself(setting: Setting) -> bool:
    dcs = leader_before_a_pause(setting, ttl=3)
    until(lambda: dcs.get_cluster().is_unlocked())
    try:
        return not dcs.attempt_to_acquire_leader()
    except DCSError:
        return False


CASES = (a_leader_gives_up_its_lock, a_leader_loses_its_expired_lock_to_itself)
NEEDS = ("--context",)

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)

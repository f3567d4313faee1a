"""Kubernetes: a slow member takes the leader lock although another one has led in between

## What happens

A member finds the lock free, judges itself healthiest, and is then delayed. Another member takes the lock, leads, and
releases it. `Kubernetes.attempt_to_acquire_leader` of the first member reads the lock again, and takes it because it is
free now. Its promotion would discard the commits of the leader in between. This happens with ConfigMaps and with
Endpoints.

## What should happen

The attempt fails if the lock has changed since the member judged itself. Its next cycle compares the members again.

## A possible fix

Keep the lock's annotations as the HA loop has read them, and write only if they are still the same. Keep them for each
thread, because `GET /cluster` also reads the lock.
"""

from __future__ import annotations

import functools
import itertools
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness import Setting, main, until
from patroni.dcs import get_dcs


def a_late_member_misses_a_leader(setting: Setting, *, use_endpoints: bool, was_released: bool) -> bool:
    kubernetes = {"context": setting.context, "labels": {}, "use_endpoints": use_endpoints, "pod_ip": "127.0.0.9"}
    common = {"scope": setting.scope, "ttl": 600, "loop_wait": 1, "retry_timeout": 120, "kubernetes": kubernetes}
    winner, loser = (get_dcs({**common, "name": name}) for name in ("winner", "loser"))

    def await_leader(name: str | None) -> None:
        until(lambda: ((leader := loser.get_cluster().leader) and leader.name) == name)

    def wins() -> Any:
        winner.get_cluster()
        return winner.attempt_to_acquire_leader()

    with ThreadPoolExecutor(1) as other_thread:
        if was_released:
            assert other_thread.submit(wins).result()
            await_leader("winner")
            assert winner.delete_leader(None)
        await_leader("" if was_released else None)
        assert other_thread.submit(wins).result()
        other_thread.submit(await_leader, "winner").result()  # what GET /cluster does
        assert winner.delete_leader(None)
        other_thread.submit(await_leader, "").result()
    return bool(loser.attempt_to_acquire_leader())


CASES = tuple(
    functools.partial(a_late_member_misses_a_leader, use_endpoints=use_endpoints, was_released=was_released)
    for use_endpoints, was_released in itertools.product((False, True), repeat=2)
)
NEEDS = ("--context",)

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)

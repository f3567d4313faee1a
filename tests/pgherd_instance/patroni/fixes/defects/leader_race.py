"""A member that was slow in the race takes the leader lock, although another one has led in between."""

from __future__ import annotations

import functools
import itertools
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from patroni.dcs import get_dcs

from tests.pgherd_instance.patroni.fixes.setting import Setting, until


def _race(setting: Setting, *, use_endpoints: bool, was_released: bool) -> bool:
    kubernetes = {"context": setting.context, "labels": {}, "use_endpoints": use_endpoints, "pod_ip": "127.0.0.9"}
    scope = setting.scope.replace("_", "-")
    common = {"scope": scope, "ttl": 600, "loop_wait": 1, "retry_timeout": 120, "kubernetes": kubernetes}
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
    functools.partial(_race, use_endpoints=use_endpoints, was_released=was_released)
    for use_endpoints, was_released in itertools.product((False, True), repeat=2)
)

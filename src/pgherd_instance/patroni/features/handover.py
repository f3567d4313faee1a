"""Saves up to four seconds when the leader lock moves to another member.

The old primary checks once a second whether its shutdown checkpoint is written, and then always gives the replicas
another second to receive it. Both usually take milliseconds. The conditions for releasing the lock stay the same.

The new primary sleeps for two seconds after it has chosen a synchronous standby, and labels its pod only afterwards. A
Service that selects by this label would have no endpoint in that time.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from types import FunctionType, SimpleNamespace
from typing import Any

import patroni.postgresql
from patroni.ha import Ha
from patroni.postgresql.misc import PostgresqlRole

POLL_INTERVAL = 0.1


def install() -> None:
    """Patch Patroni before it starts."""
    assert patroni.postgresql.STOP_POLLING_INTERVAL
    patroni.postgresql.STOP_POLLING_INTERVAL = POLL_INTERVAL
    initialize, synchronize = Ha.__init__, Ha.process_sync_replication

    def with_quick_stop(self: Any, *arguments: Any) -> None:
        initialize(self, *arguments)
        stop = self.state_handler.stop

        def quick_stop(*arguments: Any, **options: Any) -> Any:
            if options.get("on_shutdown") is not None:
                options["on_shutdown"] = _without_fixed_pause(self, options["on_shutdown"])
            return stop(*arguments, **options)

        self.state_handler.stop = quick_stop

    def label_first(self: Any) -> None:
        member = self.cluster.get_member(self.state_handler.name, False)
        if member is not None and member.data.get("role") != PostgresqlRole.PRIMARY:
            self.touch_member()
        synchronize(self)

    Ha.__init__, Ha.process_sync_replication = with_quick_stop, label_first


def _without_fixed_pause(ha: Any, on_shutdown: FunctionType) -> Callable[[int, int], None]:
    """Return a copy of Patroni's callback whose ``time.sleep`` ends once a replica has the checkpoint."""

    def call(checkpoint: int, previous: int) -> None:
        def sleep(seconds: float) -> None:
            deadline = time.monotonic() + seconds
            while not ha.is_failover_possible(cluster_lsn=checkpoint) and time.monotonic() < deadline:
                time.sleep(POLL_INTERVAL)

        names = {**on_shutdown.__globals__, "time": SimpleNamespace(**{**vars(time), "sleep": sleep})}
        FunctionType(on_shutdown.__code__, names, closure=on_shutdown.__closure__)(checkpoint, previous)

    return call

"""A cycle spends at most ``retry_timeout`` on requests that etcd does not answer.

Patroni's timings allow for that much. But after a request has timed out, its client asks the same servers for the list
of etcd's members, which takes as long again, and a cycle has several requests. If etcd hangs, the watchdog would then
stop the primary before failsafe mode could keep it.

So each request of a cycle runs in a thread, which is abandoned when the time is up. Like any request that has timed
out, it may still arrive.
"""

from __future__ import annotations

import threading
import time
from typing import Any

import etcd
import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works
from patroni.dcs.etcd import AbstractEtcdClientWithFailover
from patroni.ha import Ha

from pgherd_instance.dcs.connect import in_background


def install() -> None:
    """Patch Patroni before it starts."""
    execute, cycle = AbstractEtcdClientWithFailover.api_execute, Ha.run_cycle
    this_thread = threading.local()

    def with_limit(self: Any) -> Any:
        this_thread.lost = 0.0
        try:
            return cycle(self)
        finally:
            del this_thread.lost

    def within_limit(self: Any, *arguments: Any, **options: Any) -> Any:
        if not hasattr(this_thread, "lost"):
            return execute(self, *arguments, **options)
        begun, left = time.monotonic(), self.read_timeout - this_thread.lost
        try:
            if left <= 0:
                raise TimeoutError
            return in_background(lambda: execute(self, *arguments, **options)).result(left)
        except TimeoutError:
            this_thread.lost = self.read_timeout
            raise etcd.EtcdConnectionFailed(f"no answer from etcd in {self.read_timeout} s") from None
        except etcd.EtcdException:
            this_thread.lost += time.monotonic() - begun
            raise

    Ha.run_cycle = with_limit
    AbstractEtcdClientWithFailover.api_execute = within_limit

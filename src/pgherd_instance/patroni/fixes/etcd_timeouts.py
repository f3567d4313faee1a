"""A cycle spends at most ``retry_timeout`` on requests that etcd does not answer.

Patroni's timings allow for that much. But after a request has timed out, ``api_execute`` asks the same servers for the
list of etcd's members, which takes as long again, and a cycle has several requests. If etcd accepts connections but
hangs, the watchdog would then stop the primary before failsafe mode could keep it.

So each request of a cycle runs in a thread, which is abandoned when the time is up. Like any request that has timed
out, it may still arrive.
"""

from __future__ import annotations

import threading
import time
from typing import Any

import etcd

from pgherd_instance.dcs.connect import in_background
from pgherd_instance.system.patching import Original

_this_thread = threading.local()


def limit_cycle(cycle: Original, ha: Any) -> Any:
    _this_thread.lost = 0.0
    try:
        return cycle(ha)
    finally:
        del _this_thread.lost


def limit_request(execute: Original, client: Any, *arguments: Any, **options: Any) -> Any:
    if not hasattr(_this_thread, "lost"):
        return execute(client, *arguments, **options)
    begun, left = time.monotonic(), client.read_timeout - _this_thread.lost
    try:
        if left <= 0:
            raise TimeoutError
        return in_background(lambda: execute(client, *arguments, **options)).result(left)
    except TimeoutError:
        _this_thread.lost = client.read_timeout
        raise etcd.EtcdConnectionFailed(f"no answer from etcd in {client.read_timeout} s") from None
    except etcd.EtcdException:
        _this_thread.lost += time.monotonic() - begun
        raise

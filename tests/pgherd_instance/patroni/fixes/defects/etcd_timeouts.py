"""A cycle outlasts ``retry_timeout`` if etcd hangs."""

from __future__ import annotations

import os
import signal
import time

from tests.pgherd_instance.patroni.fixes.setting import Setting, cycle


def a_cycle_waits_twice(setting: Setting) -> bool:
    """With API version 2, each cycle asks etcd, even on a member without data."""
    member = setting.member(setting.data("one"), "etcd", retry_timeout=4)
    os.kill(setting.etcd_pid, signal.SIGSTOP)
    try:
        began = time.monotonic()
        cycle(member)
        return time.monotonic() - began > 1.8 * member.config["retry_timeout"]
    finally:
        os.kill(setting.etcd_pid, signal.SIGCONT)


CASES = (a_cycle_waits_twice,)

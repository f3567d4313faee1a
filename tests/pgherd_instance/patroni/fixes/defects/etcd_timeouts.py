"""etcd: a cycle takes a multiple of retry_timeout if etcd hangs

## What happens

etcd accepts connections, but does not answer. After a request has timed out, `api_execute` asks the same servers for
the list of their members, which takes as long again. A cycle can have several requests. A watchdog can then stop the
primary before failsafe mode gets the chance to keep it.

## What should happen

A cycle spends at most `retry_timeout` on requests that etcd does not answer.

## A possible fix

Give all requests of a cycle one budget of time, including those for the list of etcd's members.
"""

from __future__ import annotations

import os
import signal
import time

from harness import Setting, cycle, main


def a_cycle_waits_twice(setting: Setting) -> bool:
    """With API version 2, each cycle asks etcd, even on a member without data."""
    member = setting.member(setting.data("one"), "etcd", retry_timeout=4)
    os.kill(int(setting.etcd_pid), signal.SIGSTOP)
    try:
        began = time.monotonic()
        cycle(member)
        return time.monotonic() - began > 1.8 * member.config["retry_timeout"]
    finally:
        os.kill(int(setting.etcd_pid), signal.SIGCONT)


CASES = (a_cycle_waits_twice,)
NEEDS = ("--etcd", "--etcd-pid")

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)

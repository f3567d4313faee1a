"""The supervisor is the watchdog of a primary.

Invariant: **this pod's PostgreSQL accepts no write after another member may have taken the leader lock.** A working
Patroni ensures this itself, by demoting a primary that cannot renew the lock. A hung Patroni (stopped, deadlocked or
blocked on a dead disk) cannot, which would leave two primaries. So the supervisor stops the primary before the lock
expires.

The deadline:

* The lock expires no earlier than ``ttl`` seconds after its last renewal. The pod does not know when a renewal reached
  the DCS, so it counts from just *before* the last successful renewal was sent.
* Patroni decides when the watchdog is active, and how long a renewal lasts: ``ttl`` minus ``safety_margin``. A changed
  ``ttl`` applies from the first renewal that carries it. The supervisor acts like a hardware watchdog
  (``patroni.keepalive``): active from the promotion until PostgreSQL has no clients left, inactive on replicas and
  during a pause, and renewed in failsafe mode if all members agree.
* A slow loop is harmless if a renewal arrives in time. Otherwise Patroni demotes the primary before the deadline, and
  disables the watchdog once the last client is gone.
* The clock keeps counting while the machine is suspended. If the whole pod or machine was frozen, the supervisor wakes
  up together with PostgreSQL and checks the clock first.

At the deadline, Patroni is killed first, so that it cannot start PostgreSQL again. Then the container exits. This
proves to the operator that the primary is dead, and a synchronous standby takes over at once.

A container that started less than ten minutes ago does not exit, but starts its programs again. Kubernetes could delay
its restart by up to five minutes (``CrashLoopBackOff``). If no replica is synchronous at that time, only this member
may become the primary, and the cluster would be down for the whole delay.

The two processes share eight bytes of memory, which hold the deadline. The supervisor imports this module, so it has
few imports.
"""

from __future__ import annotations

import math
import os
import struct
import time

VARIABLE = "PGHERD_WATCHDOG"
"""The environment variable that tells Patroni the file descriptor."""
NEVER = math.inf
BACK_OFF_RESET = 600.0
"""Seconds that a container must run until the kubelet forgets its earlier restarts."""
_SECONDS = struct.Struct("d")


def now() -> float:
    """Return monotonic seconds, including any time during which the machine was suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def restart_may_be_delayed() -> bool:
    """Return True if the kubelet may wait before it restarts the container of this main process."""
    with open("/proc/self/stat") as stat:
        # Field 22 of proc_pid_stat(5). Unlike a variable, it survives exec.
        started = int(stat.read().rpartition(")")[2].split()[19]) / os.sysconf("SC_CLK_TCK")
    return now() - started < BACK_OFF_RESET


class Deadline:
    """The time (see ``now``) at which this pod's primary must stop, or ``NEVER``."""

    def __init__(self, file: int) -> None:
        self.file = file

    @classmethod
    def create(cls) -> Deadline:
        deadline = cls(os.memfd_create("pgherd-watchdog"))
        deadline.set(NEVER)
        return deadline

    def set(self, seconds: float) -> None:
        os.pwrite(self.file, _SECONDS.pack(seconds), 0)

    def get(self) -> float:
        return float(_SECONDS.unpack(os.pread(self.file, _SECONDS.size, 0))[0])

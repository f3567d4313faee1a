"""The supervisor is the watchdog of a primary.

Invariant: **no PostgreSQL of this pod takes a write after another member may have taken the leader lock.** While
Patroni works, it sees to that itself: a primary that cannot renew the lock is demoted. A Patroni that stands still
(stopped, deadlocked, waiting for a dead disk) cannot, and its PostgreSQL would go on beside the next primary. So the
process above Patroni ends the primary before the lock can pass.

How it knows the moment:

* The lock passes ``ttl`` seconds after its last renewal, at the earliest. Nobody here knows when the renewal reached
  the store, only when it was sent. So the time runs from the moment *before* the last renewal that succeeded was sent.
* Patroni decides when its watchdog is on, and for how long one renewal counts (``ttl`` less ``safety_margin``; it tells
  a changed ``ttl`` with the first renewal that carries it). We are one of its watchdogs (``patroni.keepalive``), so all
  of this is as for a hardware watchdog: on from the promotion until PostgreSQL has no more clients, off for replicas
  and during a pause, and renewed in failsafe mode when all members agree.
* A slow loop harms nothing as long as a renewal arrives in time. If none does, Patroni demotes its primary earlier than
  we would end it, and switches us off as soon as the last client is gone.
* The clock is the one that goes on while the machine is suspended. When a whole pod or machine stood still, the
  supervisor wakes up together with PostgreSQL and looks at that clock first.

At the deadline, Patroni is killed first, so that it cannot start PostgreSQL again. Then the container exits. This
proves to the operator that the primary is dead, and a synchronous standby takes over at once.

A container that started less than ten minutes ago does not exit, but starts its programs again. Kubernetes could delay
its restart by up to five minutes (``CrashLoopBackOff``). If no replica is synchronous at that time, only this member
may become the primary, and the cluster would be down for the whole delay.

The two processes share eight bytes of memory: the moment at which the primary has to end. The supervisor imports this
module, so it imports little.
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
_MOMENT = struct.Struct("d")


def now() -> float:
    """Seconds; also counts the time during which the machine was suspended, and is never set."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def restart_may_be_delayed() -> bool:
    """Return True if the kubelet may wait before it restarts the container of this main process."""
    with open("/proc/self/stat") as stat:
        # Field 22 of proc_pid_stat(5). Unlike a variable, it survives exec.
        started = int(stat.read().rpartition(")")[2].split()[19]) / os.sysconf("SC_CLK_TCK")
    return now() - started < BACK_OFF_RESET


class Deadline:
    """The moment (see ``now``) at which the primary of this pod has to end; ``NEVER`` when there is none."""

    def __init__(self, file: int) -> None:
        self.file = file

    @classmethod
    def create(cls) -> Deadline:
        deadline = cls(os.memfd_create("pgherd-watchdog"))
        deadline.set(NEVER)
        return deadline

    def set(self, moment: float) -> None:
        os.pwrite(self.file, _MOMENT.pack(moment), 0)

    def get(self) -> float:
        return float(_MOMENT.unpack(os.pread(self.file, _MOMENT.size, 0))[0])

"""Patroni's side of the watchdog: passes the primary's deadline to the supervisor.

See :mod:`pgherd_instance.system.watchdog` for the design. Patroni calls ``keepalive`` after each successful renewal of
the leader lock, and the deadline counts from just before that renewal was sent. A device in Patroni's section
``watchdog`` replaces ours, and ``mode: off`` disables it.
"""

from __future__ import annotations

import functools
import os
from typing import Any

from patroni.watchdog.base import WatchdogBase

from pgherd_instance.system.patching import Original, wrap
from pgherd_instance.system.watchdog import NEVER, VARIABLE, Deadline, now

# Methods after which Patroni calls ``open`` or ``keepalive`` itself. ``hooks`` adds ``acquire_lock``.
RENEWALS = ("update_lock", "check_failsafe_topology", "post_bootstrap")


class Supervisor(WatchdogBase):  # type: ignore[misc]
    """A watchdog device for Patroni. ``sent`` is the time just before the latest renewal attempt."""

    def __init__(self, deadline: Deadline) -> None:
        self.sent = now()
        self._deadline = deadline
        self._renewed = NEVER
        self._timeout = 0

    @property
    def is_running(self) -> bool:
        return self._renewed != NEVER

    @property
    def is_healthy(self) -> bool:
        return True

    def open(self) -> None:
        """Patroni sets the timeout right after this; until then there is no deadline."""
        self._renewed = self.sent

    def close(self) -> None:
        self._renewed = NEVER
        self._deadline.set(NEVER)

    def keepalive(self) -> None:
        self._renewed = self.sent
        self._deadline.set(self._renewed + self._timeout)

    def has_set_timeout(self) -> bool:
        return True

    def set_timeout(self, timeout: int) -> None:
        """Set the timeout in seconds. It also applies to the last renewal, which already carried the new ``ttl``."""
        self._timeout = timeout
        self._deadline.set(self._renewed + timeout)

    def get_timeout(self) -> int:
        return self._timeout

    def describe(self) -> str:
        return "The pod's supervisor as watchdog"


def install() -> None:
    _supervisor()  # before Patroni starts a process that would inherit the file
    wrap("patroni.watchdog.base.WatchdogConfig.get_impl", _choose_device)
    for name in RENEWALS:
        wrap(f"patroni.ha.Ha.{name}", note_time)


@functools.cache
def _supervisor() -> Supervisor | None:
    file = os.environ.pop(VARIABLE, "")
    if not file:
        return None
    os.set_inheritable(int(file), False)
    return Supervisor(Deadline(int(file)))


def _choose_device(device: Original, config: Any) -> Any:
    """Without a supervisor, Patroni keeps its own watchdogs."""
    is_named = config.driver != "default" or config.driver_config
    return device(config) if is_named or _supervisor() is None else _supervisor()


def note_time(renew: Original, *arguments: Any, **options: Any) -> Any:
    if supervisor := _supervisor():
        supervisor.sent = now()
    return renew(*arguments, **options)

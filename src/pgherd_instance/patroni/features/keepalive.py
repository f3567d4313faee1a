"""Patroni's side of the watchdog: passes the primary's deadline to the supervisor.

See :mod:`pgherd_instance.system.watchdog` for the design. Patroni calls ``keepalive`` after each successful renewal of
the leader lock, and the deadline counts from just before that renewal was sent. A device in Patroni's section
``watchdog`` replaces ours, and ``mode: off`` disables it.
"""

from __future__ import annotations

import functools
import os
from collections.abc import Callable
from typing import Any

import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works
from patroni.ha import Ha
from patroni.watchdog.base import WatchdogBase, WatchdogConfig

from pgherd_instance.system.watchdog import NEVER, VARIABLE, Deadline, now

# Methods that acquire or renew leadership. After each of them Patroni calls ``open`` or ``keepalive``.
RENEWALS = ("acquire_lock", "update_lock", "check_failsafe_topology", "post_bootstrap")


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
    """Patch Patroni before it starts. Without a supervisor, Patroni keeps its own watchdogs."""
    file = os.environ.pop(VARIABLE, "")
    if not file:
        return
    os.set_inheritable(int(file), False)
    supervisor = Supervisor(Deadline(int(file)))
    for name in RENEWALS:
        setattr(Ha, name, _noting_the_time(supervisor, getattr(Ha, name)))
    device = WatchdogConfig.get_impl

    def choose(self: Any) -> Any:
        named = self.driver != "default" or self.driver_config
        return device(self) if named else supervisor

    WatchdogConfig.get_impl = choose


def _noting_the_time(supervisor: Supervisor, renew: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(renew)
    def renew_and_note(*arguments: Any, **options: Any) -> Any:
        supervisor.sent = now()
        return renew(*arguments, **options)

    return renew_and_note

"""Saves up to four seconds when the leader lock moves to another member.

The old primary checks once a second whether its shutdown checkpoint is written. If the postmaster has exited by then,
Patroni releases the lock at once. Otherwise it always gives the replicas another second, although the exit usually
follows within milliseconds. So we check more often, and wait for the exit first. Both ways of releasing the lock remain
Patroni's own.

The new primary sleeps for two seconds after it has chosen a synchronous standby, and labels its pod only afterwards. A
Service that selects by this label would have no endpoint in that time.
"""

from __future__ import annotations

import functools
import time
from typing import Any

from patroni.postgresql.misc import PostgresqlRole

from pgherd_instance.system.patching import Original, replace, wrap

POLL_INTERVAL = 0.1
EXIT_WAIT = 1.0
"""Seconds. A postmaster exits when its connected replicas and its archive have all WAL."""


def install() -> None:
    replace("patroni.postgresql.STOP_POLLING_INTERVAL", POLL_INTERVAL)
    wrap("patroni.ha.Ha.process_sync_replication", _label_first)
    wrap("patroni.postgresql.Postgresql.stop", _stop_quickly)


def _label_first(synchronize: Original, ha: Any) -> None:
    member = ha.cluster.get_member(ha.state_handler.name, False)
    if member is not None and member.data.get("role") != PostgresqlRole.PRIMARY:
        ha.touch_member()
    synchronize(ha)


def _stop_quickly(stop: Original, server: Any, *arguments: Any, **options: Any) -> Any:
    if options.get("on_shutdown") is not None:
        options["on_shutdown"] = functools.partial(_unless_it_exits, server, options["on_shutdown"])
    return stop(server, *arguments, **options)


def _unless_it_exits(server: Any, on_shutdown: Original, *positions: int) -> None:
    """Call Patroni's ``on_shutdown`` only if the postmaster outlives its checkpoint by :data:`EXIT_WAIT`."""
    deadline = time.monotonic() + EXIT_WAIT
    while server.is_running():
        if time.monotonic() > deadline:
            on_shutdown(*positions)
            return
        time.sleep(POLL_INTERVAL / 10)

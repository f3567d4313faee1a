"""Saves up to four seconds when the leader lock moves to another member.

The old primary checks once a second whether its shutdown checkpoint is written. If the postmaster has exited by then,
Patroni releases the lock at once. Otherwise it always gives the replicas another second, although the exit usually
follows within milliseconds. So we check more often, and wait for the exit first. Both ways of releasing the lock remain
Patroni's own.

The new primary waits up to two seconds after it has chosen a synchronous standby, and labels its pod only afterwards. A
Service that selects by this label would have no endpoint in that time.

kube-proxy applies changes at most once a second, so the new primary is reachable a second after the old one has left
the Service. So in a switchover, the old one gives up its label when its shutdown begins, not when that has ended. It
refuses all logins from then on.
"""

from __future__ import annotations

import functools
from typing import Any

from patroni.postgresql.misc import PostgresqlRole, PostgresqlState

from pgarchive.system.waiting import within
from pgherd_instance.system.patching import Original, replace, wrap

POLL_INTERVAL = 0.05
EXIT_WAIT = 1.0
"""Seconds. A postmaster exits when its connected replicas and its archive have all WAL."""


def install() -> None:
    replace("patroni.postgresql.STOP_POLLING_INTERVAL", POLL_INTERVAL)
    wrap("patroni.ha.Ha.process_sync_replication", _label_first)
    wrap("patroni.postgresql.Postgresql.stop", _stop_quickly)
    wrap("patroni.dcs.kubernetes.Kubernetes.touch_member", _without_label_if_leaving)
    wrap("patroni.ha.Ha.notify_mpp_coordinator", _publish_shutdown)


def _publish_shutdown(notify: Original, ha: Any, event: str) -> None:
    """Start a cycle, which publishes the state. A request from this thread could delay the shutdown."""
    notify(ha, event)
    if event == "before_demote":
        ha.wakeup()


def _without_label_if_leaving(publish: Original, dcs: Any, member: dict[str, Any]) -> Any:
    cluster, label = dcs.cluster, dcs._leader_label_value
    if cluster and cluster.failover and member["state"] in (PostgresqlState.STOPPING, PostgresqlState.STOPPED):
        dcs._leader_label_value = None
    try:
        return publish(dcs, member)
    finally:
        dcs._leader_label_value = label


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
    if not within(EXIT_WAIT, lambda: not server.is_running(), POLL_INTERVAL / 5):
        on_shutdown(*positions)

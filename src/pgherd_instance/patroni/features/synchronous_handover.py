"""A replica hands the synchronous role to another one before it stops as planned.

Patroni's replica waits only until the primary has released it. The primary names the successor only afterwards. If it
failed in between, no member could be promoted, and the only other copy of the last commits would be down.

The replica waits before each restart and shutdown. The operator also sends ``POST /step_aside`` before it deletes a
replica's data. The answer is 503 if the primary has failed meanwhile, because that data is then needed.
"""

from __future__ import annotations

import contextlib
import logging
import threading
from collections.abc import Callable, Iterator
from http import HTTPStatus
from typing import Any

from patroni import global_config
from patroni.api import check_access
from patroni.exceptions import DCSError

from pgarchive.system.waiting import attempts
from pgherd_instance.system.patching import Original, add, wrap

logger = logging.getLogger(__name__)

POLL_INTERVAL = 0.1
CONFIRMED_WITHIN = 4.0
"""Seconds beyond its cycles in which the primary confirms a new synchronous standby."""
STAYS_ASIDE = 30.0
"""Seconds after the operator's request in which the replica does not become synchronous again."""


def install() -> None:
    wrap("patroni.ha.Ha.while_not_sync_standby", _hand_over_first)
    add("patroni.api.RestApiHandler.do_POST_step_aside", check_access(_answer_request))


def _hand_over_first(while_released: Original, ha: Any, stop: Callable[[], Any]) -> Any:
    if not _successors(ha) or not ha.is_sync_standby(ha.cluster):
        return while_released(ha, stop)
    ha.patroni.shutdown_guard.extend_grace(2 * _patience(ha) + 2 * ha.patroni.config["retry_timeout"])
    with _not_synchronous(ha):
        _await_successor(ha)
        return while_released(ha, stop)


def _answer_request(handler: Any) -> None:
    if handler._read_json_content(body_is_optional=True) is None:
        return
    ha = handler.server.patroni.ha
    is_spare = not ha.is_leader() and (not _successors(ha) or _stay_aside(ha))
    cluster = ha.cluster
    if is_spare and not cluster.is_unlocked() and ha.fetch_node_status(cluster.leader.member).in_recovery is False:
        handler.write_response(HTTPStatus.OK, "a running primary no longer needs this member")
    else:
        handler.write_response(HTTPStatus.SERVICE_UNAVAILABLE, "no running primary has released this member")


def _stay_aside(ha: Any) -> bool:
    """Hand the role over, and keep it away for a while. Return False if the primary has not released this member."""
    with contextlib.ExitStack() as aside:
        aside.enter_context(_not_synchronous(ha))
        if is_released := _await_successor(ha):
            ending = threading.Timer(STAYS_ASIDE, aside.pop_all().close)
            ending.daemon = True
            ending.start()
    return is_released


@contextlib.contextmanager
def _not_synchronous(ha: Any) -> Iterator[None]:
    """Publish the tag ``nosync``, in the way of Patroni's own restart."""
    with ha._member_state_lock:
        ha._disable_sync += 1
    try:
        ha.touch_member()
        yield
    finally:
        with ha._member_state_lock:
            ha._disable_sync -= 1


def _await_successor(ha: Any) -> bool:
    """Wait for the successor, and return True if the primary has released this member by the end of the wait."""
    with contextlib.suppress(DCSError):
        for _ in attempts(_patience(ha), POLL_INTERVAL):
            if (cluster := ha.dcs.get_cluster()).is_unlocked():
                return False
            is_released = not cluster.sync.matches(ha.state_handler.name)
            needed = min(global_config.synchronous_node_count, len(_successors(ha, cluster)))
            if is_released and len(cluster.sync.voters) >= needed:
                return True
        logger.warning("no other replica has become synchronous within %.0f s", _patience(ha))
        return is_released
    return False


def _successors(ha: Any, cluster: Any = None) -> list[Any]:
    """Return the other replicas that can become synchronous."""
    cluster = cluster or ha.cluster
    if not cluster or not ha.is_synchronous_mode() or ha.is_standby_cluster():
        return []
    others = (one for one in cluster.members if one.name not in (ha.state_handler.name, cluster.leader_name))
    return [one for one in others if one.data.get("replication_state") == "streaming" and not one.nosync]


def _patience(ha: Any) -> float:
    return float(2 * ha.dcs.loop_wait + CONFIRMED_WITHIN)

"""Starts a cycle when there is something to do or to publish. Patroni would wait for ``loop_wait``.

* The leader wakes when a replica's record changes. A replica wakes when the leader's record or the synchronous
  standbys change. This needs Kubernetes as the DCS, where Patroni already watches these objects.
* A member wakes when a replication stream that it expects has begun.

Invariant: a settled cluster gets no additional cycle or query. A replica gets none when its leader stops, because each
cycle makes it ask the archive, and its promotion would wait for the answer.
"""

from __future__ import annotations

import contextlib
import json
import threading
from typing import Any

from patroni import psycopg
from patroni.exceptions import PatroniException
from patroni.postgresql.misc import PostgresqlState

from pgarchive.system.waiting import within
from pgherd_instance.system.patching import Original, wrap

NEWS = ("state", "role", "conn_url", "timeline", "replication_state", "checkpoint_after_promote")
"""The fields of a member's record on which others act, besides its tag ``nosync``."""
EXPECTED_FOR, POLL_INTERVAL = 10.0, 0.1
"""Seconds. A stream that takes longer is left to the regular cycles."""
_STREAMS = """
SELECT application_name FROM pg_catalog.pg_stat_replication WHERE state = 'streaming'
UNION ALL SELECT '' FROM pg_catalog.pg_stat_wal_receiver WHERE status = 'streaming'
"""
OWN_STREAM = ""


def install() -> None:
    wrap("patroni.dcs.kubernetes.ObjectCache.set", _wake_for_news)


def _wake_for_news(store: Original, cache: Any, name: str, value: Any) -> Any:
    is_newer, previous = store(cache, name, value)
    if is_newer and _is_news(cache._dcs, name, previous, value):
        cache._dcs.wakeup()
    return is_newer, previous


def _is_news(dcs: Any, name: str, previous: Any, present: Any) -> bool:
    """True if this version of the named object gives this member something to do."""
    if not (cluster := dcs.cluster) or name == dcs._name:
        return False
    if present.kind != "Pod":
        return name == dcs.sync_path and not cluster.is_unlocked() and cluster.leader_name != dcs._name
    news = _news(present)
    is_concerned = cluster.leader_name in (name, dcs._name)
    return is_concerned and news.get("state") == PostgresqlState.RUNNING and news != _news(previous)


def _news(pod: Any) -> dict[str, Any]:
    """Return that part of the pod's record; nothing if the pod or its record is missing or damaged."""
    try:
        record = json.loads(pod.metadata.annotations.get("status"))
        return {"nosync": record.get("tags", {}).get("nosync"), **{field: record.get(field) for field in NEWS}}
    except (AttributeError, TypeError, ValueError):
        return {}


class Streams:
    """Watches for a replica's own stream, and for those of the standbys that a synchronous primary could choose."""

    def __init__(self) -> None:
        self._expected: tuple[str | None, frozenset[str]] = (None, frozenset())

    def expect(self, ha: Any) -> None:
        """Call this after a cycle."""
        expected = (ha.cluster.leader_name if ha.cluster else None, _missing_streams(ha))
        if expected != self._expected:
            self._expected = expected
            if expected[1]:
                threading.Thread(target=self._watch, args=(ha, expected), name="streams", daemon=True).start()

    def _watch(self, ha: Any, expected: tuple[str | None, frozenset[str]]) -> None:
        def has_begun() -> bool:
            return any(name in expected[1] for (name,) in ha.patroni.api.query(_STREAMS))

        def is_outdated() -> bool:
            return self._expected is not expected or ha.state_handler.state != PostgresqlState.RUNNING

        with contextlib.suppress(PatroniException, psycopg.Error):
            if within(EXPECTED_FOR, lambda: is_outdated() or has_begun(), POLL_INTERVAL) and not is_outdated():
                ha.wakeup()


STREAMS = Streams()


def _missing_streams(ha: Any) -> frozenset[str]:
    """Return the streams that this cycle has not found. It reads only what the cycle has already asked the server."""
    server, cluster = ha.state_handler, ha.cluster
    if server.state != PostgresqlState.RUNNING or ha._async_executor.busy or not cluster or cluster.is_unlocked():
        return frozenset()
    with contextlib.suppress(PatroniException, psycopg.Error):
        if not server.is_primary():
            return frozenset(() if server.replication_state() == "streaming" else (OWN_STREAM,))
        if ha.is_synchronous_mode():
            others = (one for one in cluster.members if one.name != server.name)
            candidates = frozenset(one.name for one in others if one.is_running and not one.nosync)
            return candidates - {row["application_name"] for row in server.pg_stat_replication()}
    return frozenset()

"""Lets the subscriptions of many databases take turns, because each running one is a connection to the source.

At most :data:`MAX_ENABLED` are enabled. The slot of a disabled one keeps its changes, so a turn loses nothing. The
cost is in the pause of a switch: each disabled one with undelivered changes needs a turn there.

The subscription that gives way is one that copies no table, and of those the one with the least lag. So a long
transaction is not interrupted again and again.
"""

from __future__ import annotations

import contextlib
import re
import threading
from collections.abc import Iterator
from typing import NamedTuple

from pgarchive.system.waiting import within
from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgherd_instance.replication import subscriptions
from pgherd_instance.replication.slots import Slots

MAX_ENABLED = 3
TURN_LOCK = threading.RLock()
"""Held while a subscription must stay enabled or disabled, because the guard gives turns from its own thread."""
ENDS_WITHIN = 5.0
"""Seconds to wait for the end of a worker."""
STARTS_WITHIN = 2.0
"""Seconds to wait for its start. The launcher may also wait for ``wal_retrieve_retry_interval``."""
SUBSCRIPTIONS = """
SELECT s.subname::text, d.datname::text, s.subenabled, coalesce(w.applies, false), coalesce(w.copies, '{{}}')
FROM pg_subscription s JOIN pg_database d ON d.oid = s.subdbid LEFT JOIN (
  SELECT subname, true, array_remove(array_agg(relid ORDER BY relid), NULL) FROM pg_stat_subscription
  WHERE pid IS NOT NULL GROUP BY 1
) w (name, applies, copies) ON w.name = s.subname
WHERE strpos(s.subname, %s) = 1 AND (s.subenabled OR w.applies OR s.subname = %s)
"""
RETRY_INTERVAL = "SELECT setting::float8 / 1000 FROM pg_settings WHERE name = 'wal_retrieve_retry_interval'"
_reserved: list[str] = []


class Subscription(NamedTuple):
    """A subscription. ``copies`` are the OIDs of the tables whose initial copy is running."""

    name: str
    database: str
    is_enabled: bool
    is_running: bool
    copies: list[int]


def active(target: Database, also: str = "") -> dict[str, Subscription]:
    """Return the transfer's enabled or running subscriptions in the whole server, and the one named ``also``."""
    return {row[0]: Subscription(*row) for row in target.run(SUBSCRIPTIONS, f"{target.server.name}_", also).fetchall()}


def take_if_free(link: Link, name: str) -> None:
    """Enable the subscription, unless another one would have to give way."""
    if len(active(link.target).keys() - {name}) < MAX_ENABLED:
        subscriptions.enable(link.target.session, name)


@contextlib.contextmanager
def reserved(name: str) -> Iterator[None]:
    """Keep other threads from enabling or disabling the subscription. Fewer than :data:`MAX_ENABLED` may do so."""
    with TURN_LOCK:
        _reserved.append(name)
    try:
        yield
    finally:
        _reserved.remove(name)


def is_reserved(name: str) -> bool:
    return name in _reserved


def take(link: Link, name: str) -> bool:
    """Make the subscription run, if it exists. Return True if it was disabled."""
    with reserved(name):
        with TURN_LOCK:
            if not _enable(link, name):
                return False
        seconds = STARTS_WITHIN + link.target.value(RETRY_INTERVAL)
        within(seconds, lambda: any(one.is_running for one in active(link.target).values() if one.name == name))
    return True


def _enable(link: Link, name: str) -> bool:
    others = active(link.target, name)
    if (own := others.pop(name, None)) is None:
        return False
    enabled = [one for one in others.values() if one.is_enabled]
    if (surplus := len(enabled) + 1 - MAX_ENABLED) > 0:
        lag = Slots(link.source.session, f"^{re.escape(link.source.server.name)}").lag()
        enabled.sort(key=lambda one: (is_reserved(one.name), bool(one.copies), one.is_running, lag.get(one.name, 0)))
        for one in enabled[:surplus]:
            with Database(link.target.server, one.database).with_new_session() as database:
                subscriptions.disable_one(database.session, one.name)
        within(ENDS_WITHIN, lambda: len(active(link.target).keys() - {name}) < MAX_ENABLED)
    if not own.is_enabled:
        subscriptions.enable(link.target.session, name)
    return not own.is_enabled


def is_another_copying(link: Link, name: str) -> bool:
    """True if another database copies tables. Each of those is a connection too."""
    return any(one.copies for one in active(link.target).values() if one.name != name)

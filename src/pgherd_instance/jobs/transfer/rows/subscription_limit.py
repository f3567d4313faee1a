"""Lets the subscriptions of many databases take turns, because each running one is a connection to the source.

At most :data:`SEATS` are enabled. The slot of a disabled one keeps its changes, so a turn loses nothing. The cost is
in the pause of a switch: the databases that have no seat catch up one after the other.

The subscription that gives way is one that copies no table, and of those the one with the least lag. So a long
transaction is not interrupted again and again.
"""

from __future__ import annotations

import re
import threading
from typing import NamedTuple

from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgherd_instance.replication import catch_up, subscriptions
from pgherd_instance.replication.slots import Slots

SEATS = 3
IN_TURN = threading.RLock()
"""Held while a subscription must stay enabled or disabled, because :mod:`publisher_guard` gives turns from its own thread."""
ENDS_WITHIN, STARTS_WITHIN = 5.0, 2.0
"""Seconds to wait for a worker. The launcher may also wait for ``wal_retrieve_retry_interval``."""
SUBSCRIPTIONS = """
SELECT s.subname::text, d.datname::text, s.subenabled, coalesce(w.applies, false), coalesce(w.copies, '{{}}')
FROM pg_subscription s JOIN pg_database d ON d.oid = s.subdbid LEFT JOIN (
  SELECT subname, true, array_remove(array_agg(relid ORDER BY relid), NULL) FROM pg_stat_subscription
  WHERE pid IS NOT NULL GROUP BY 1
) w (name, applies, copies) ON w.name = s.subname
WHERE strpos(s.subname, %s) = 1 AND (s.subenabled OR w.applies OR s.subname = %s)
"""
RETRY_INTERVAL = "SELECT setting::float8 / 1000 FROM pg_settings WHERE name = 'wal_retrieve_retry_interval'"


class Seat(NamedTuple):
    """A subscription. ``copies`` are the OIDs of the tables whose initial copy is running."""

    name: str
    database: str
    is_enabled: bool
    is_running: bool
    copies: list[int]


def seats(target: Database, also: str = "") -> dict[str, Seat]:
    """Return the transfer's enabled or running subscriptions in the whole server, and the one named ``also``."""
    return {row[0]: Seat(*row) for row in target.run(SUBSCRIPTIONS, f"{target.server.name}_", also).fetchall()}


def take_if_free(link: Link, name: str) -> None:
    """Enable the subscription, unless another one would have to give way."""
    if len(seats(link.target).keys() - {name}) < SEATS:
        subscriptions.enable(link.target.session, name)


def take(link: Link, name: str) -> bool:
    """Make the subscription run, if it exists. Return True if it was disabled."""
    others = seats(link.target, name)
    if (own := others.pop(name, None)) is None:
        return False
    enabled = [seat for seat in others.values() if seat.is_enabled]
    if (surplus := len(enabled) + 1 - SEATS) > 0:
        lag = Slots(link.source.session, f"^{re.escape(link.source.server.name)}").lag()
        enabled.sort(key=lambda seat: (bool(seat.copies), seat.is_running, lag.get(seat.name, 0)))
        for seat in enabled[:surplus]:
            with Database(link.target.server, seat.database).again() as database:
                subscriptions.disable_one(database.session, seat.name)
        catch_up.within(ENDS_WITHIN, lambda: len(seats(link.target).keys() - {name}) < SEATS)
    if own.is_enabled:
        return False
    subscriptions.enable(link.target.session, name)
    seconds = STARTS_WITHIN + link.target.value(RETRY_INTERVAL)
    catch_up.within(seconds, lambda: any(one.is_running for one in seats(link.target).values() if one.name == name))
    return True


def others_copy(link: Link, name: str) -> bool:
    """True if another database copies tables. Each of those is a connection too."""
    return any(seat.copies for seat in seats(link.target).values() if seat.name != name)

"""What the members report about logical replication slots.

A *client's slot* is a logical slot that Patroni's configuration does not declare, and that pgherd has not created.
"""

from __future__ import annotations

TAG, CURRENT = "slots", "current"
"""Under ``CURRENT``, this Patroni tag lists the slots of which a replica holds a usable, current copy.

Each member with ``wal_level = logical`` has the tag, if its image keeps the slots of clients.
"""
WAITS_FOR_SLOTS = "waits_for_slots"
"""This Patroni tag lists the slots that a replica lacks, while it leaves the free leader lock to other members."""
LONGEST_WAIT = 120.0
"""Seconds after which that replica leads without the slots, if all members run and none has taken over."""
LOST_SLOTS = "lost_slots"
"""Key of Patroni's dynamic configuration: name of a logical slot → the time at which the primary first lacked it."""
CLIENT_SLOTS = "client_slots"
"""Key of Patroni's dynamic configuration: name of a client's slot → ``PRESENT``, or ``LOST`` until its confirmation."""
PRESENT, LOST = "present", "lost"
SHORT_LIVED = "^pgherd_(upgrade|transfer)_|_[0-9]+_sync_[0-9]+"
"""Matches the slots of pgherd's upgrades and transfers, and those of a subscriber's table copies."""
COPIED = "copied"
"""The answer to ``POST /copy_slots`` once the member can take over with all logical slots."""

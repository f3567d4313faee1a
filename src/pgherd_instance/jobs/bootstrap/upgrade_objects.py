"""Drops the objects that a logical upgrade creates in each database. A new primary may have inherited them."""

from __future__ import annotations

from typing import LiteralString

from psycopg import sql

from pgherd_instance.replication import Session, subscriptions
from pgherd_instance.system.lock import SLOTS

NAME = "pgherd_upgrade"
"""Name of the publication, the subscription, the event triggers and their schema."""
IDENTIFIERS = {"name": sql.Identifier(NAME), "drop": sql.Identifier(f"{NAME}_drop")}
DROP: tuple[LiteralString, ...] = (
    "DROP EVENT TRIGGER IF EXISTS {name}",
    "DROP EVENT TRIGGER IF EXISTS {drop}",
    "DROP SCHEMA IF EXISTS {name} CASCADE",
    "DROP PUBLICATION IF EXISTS {name}",
)
ABANDONED = """
SELECT EXISTS (SELECT FROM pg_catalog.pg_publication WHERE pubname = %s) AND NOT EXISTS (
  SELECT FROM pg_catalog.pg_replication_slots WHERE pg_catalog.starts_with(slot_name, %s))
"""


def drop_objects(server: Session) -> None:
    """Drop the publisher's objects, in one database or a copy of it."""
    for statement in DROP:
        server.execute(sql.SQL(statement).format(**IDENTIFIERS))


def drop_abandoned(server: Session) -> None:
    """Drop those objects if their slots are gone, as after a failover or a restore, and always the subscription.

    A rollback after replication has ended brings back data that still has it. In a primary, it would connect to its own
    server and take changes from the slot of the next upgrade.
    """
    if server.execute(ABANDONED, (NAME, SLOTS)).fetchone() == (True,):
        drop_objects(server)
    subscriptions.drop(server, NAME)

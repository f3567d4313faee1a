"""Sentences that name what a restore or a copy does not carry. Commands and plans print them before they begin."""

from __future__ import annotations

EMPTY_UNLOGGED = "Unlogged tables will be empty."
"""Neither backups nor WAL have their rows, so this is true of each restore, copy and change of primary."""
NEW_SLOTS = "Logical replication slots are not carried, so their consumers need a new snapshot."
NEW_PASSWORDS = "The roles of the manifest get the passwords of its Secrets."
DISABLED_SUBSCRIPTIONS = "Subscriptions will be disabled."
TURNED_OFF = "Subscriptions, scheduled jobs, foreign tables and dblink will be off."
NO_OTHER_PASSWORDS = "Other roles, user mappings and subscriptions will have no password."


def is_spilo(image: str) -> bool:
    """True if the image's name says that it is Spilo, which turns nothing off in a copy."""
    return image.rpartition("/")[2].startswith("spilo")

"""The ways that copy a cluster's files: restores, clones, standby clusters and replicas."""

from __future__ import annotations

from tests.system.inventory.expectations import Differs, Way
from tests.system.inventory.parts import SLOTS

RECORDS = r"^postgres: SETTINGS IN DATABASE for all$"
"""pgherd records there what it has turned off."""

UNLOGGED = Differs("unlogged", "Unlogged tables are empty.", "Unlogged tables will be empty", "^(ROWS|NEXT VALUE) ")
NO_SLOTS = tuple(
    Differs(
        part,
        "Consumers of logical slots need a new snapshot.",
        "slots are not carried|has none of its source's slots",
        "^(SLOT|UNCONSUMED) ",
    )
    for part in SLOTS
)
NEW_PASSWORDS = Differs("", "The manifest's roles get new passwords.", "passwords of its Secrets", "^PASSWORD ")
DISABLED = Differs(
    "subscriptions",
    "Subscriptions are disabled, and keep their slots.",
    "Subscriptions will be disabled",
    "^SUBSCRIPTION ENABLED ",
)
OFF = (
    "Subscriptions are disabled, and lose their slots."
    "<br>Scheduled jobs, foreign tables and `dblink` are [off](../clones.md#what-is-off-in-a-copy)."
)
IS_OFF = r"(?i)subscriptions, scheduled jobs, foreign tables and dblink (will be )?off"
OF_A_COPY = (
    UNLOGGED,
    *NO_SLOTS,
    Differs("subscriptions", OFF, IS_OFF, "^SUBSCRIPTION (ENABLED )?inv_subscriptions$"),
    Differs("foreign", OFF, IS_OFF, "^(WRAPPER HANDLER|EXTENSION FUNCTIONS) "),
    NEW_PASSWORDS,
)
NO_PASSWORDS = tuple(
    Differs(part, "Other roles, user mappings and subscriptions have no password.", "will have no password", keys)
    for part, keys in (("roles", "^PASSWORD "), ("foreign", "^USER MAPPING "))
)

SWITCHOVER = Way("Switchover", "changes.md#operations", differs=(UNLOGGED,))
REBUILD = Way("Rebuild of a replica", "changes.md#rebuild-a-replica")
RESTORE_IN_PLACE = Way(
    "Restore in place", "backup.md#restore-in-place", differs=(UNLOGGED, *NO_SLOTS, DISABLED), machinery=RECORDS
)
RECOVERY = Way(
    "Recovery from either store",
    "disaster.md",
    differs=(UNLOGGED, *NO_SLOTS, DISABLED, NEW_PASSWORDS),
    machinery=RECORDS,
)
CLONE = Way("Clone, or restore to a new cluster", "clones.md#a-permanent-clone", differs=OF_A_COPY, machinery=RECORDS)
APPLICATION_COPY = Way(
    "Copy for an application",
    "clones.md#a-copy-for-an-application",
    differs=(*OF_A_COPY, *NO_PASSWORDS),
    machinery=RECORDS,
)
STANDBY = Way("Standby cluster, at its promotion", "standbys.md", differs=(UNLOGGED, *NO_SLOTS, NEW_PASSWORDS))
PROOF = Way("Backup proof (effect on its cluster)", "backup.md#backup-proofs")

WAYS = (SWITCHOVER, REBUILD, RESTORE_IN_PLACE, RECOVERY, CLONE, APPLICATION_COPY, STANDBY, PROOF)

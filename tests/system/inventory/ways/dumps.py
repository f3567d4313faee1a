"""The ways of dumps: the logical backup of a cluster, and ``pgherd dump`` of one database."""

from __future__ import annotations

from tests.system.inventory.expectations import Differs, Refuses, Way
from tests.system.inventory.parts import SLOTS

OUTDATE_TOTAL = "INSERT INTO inv_matviews.sales VALUES (3); REFRESH MATERIALIZED VIEW inv_matviews.listed"
"""Leaves one materialized view outdated, so that a refresh shows."""
_REFRESHED = "Materialized views are refreshed."
_OUTDATED = r"^ROWS \w+\.total$"

LOGICAL_BACKUP = Way(
    "Restore of a logical backup",
    "backup.md#logical-backups",
    differs=(
        Differs(
            "subscriptions",
            "Subscriptions are disabled, and have no slot and no position.",
            "starts with subscriptions.* off.* no positions of subscriptions",
            "^SUBSCRIPTION ",
        ),
        Differs(
            "foreign",
            "Foreign tables and `dblink` are off, and materialized views that read them are empty.",
            "foreign tables and dblink off",
            "^(WRAPPER HANDLER|EXTENSION FUNCTIONS) ",
        ),
        *(
            Differs(
                part, "It has no replication slots and origins.", "none of its source's slots", "^(SLOT|UNCONSUMED) "
            )
            for part in SLOTS
        ),
        Differs("matviews", _REFRESHED, "Materialized views are refreshed", _OUTDATED),
        Differs("origins", "It has no replication slots and origins.", "no replication origins"),
    ),
    machinery=r"^postgres: (DATABASE PROPERTIES|SETTINGS IN DATABASE for all)",
)

_NOT_DUMPED = (
    Differs("matviews", _REFRESHED, "omits .*the rows of materialized views", _OUTDATED),
    Differs("publications", "It has no publications and no subscriptions.", "omits .*publications", "PUBLICATION"),
    Differs("subscriptions", "It has no publications and no subscriptions.", "omits .*subscriptions", "^SUBSCRIPTION "),
    *(
        Differs(part, "It has no replication slots.", "omits .*replication slots", "^(SLOT|UNCONSUMED) ")
        for part in SLOTS
    ),
    Differs(
        "roles",
        "It has no roles, and no settings of the database.",
        "omits roles, the database's settings",
        "^(SETTINGS IN DATABASE|DATABASE PROPERTIES) ",
    ),
)
_FOR_SUPERUSER = "pgherd load cannot load this dump, because only a superuser can create .*"

LOAD = Way(
    "`pgherd dump` and `pgherd load`",
    "dumps.md",
    differs=(
        *_NOT_DUMPED,
        Differs("events", "It has no event triggers.", "pgherd load skips its event triggers", "^EVENT TRIGGER "),
        *(
            Differs(part, "It has no privileges without `--grants`.", r"omits .*privileges \(without", "ACL ")
            for part in ("privileges", "builtins")
        ),
        Differs("blobs", "It has no privileges without `--grants`.", r"omits .*privileges \(without"),
        Differs("owners", "The loading role owns everything.", r"omits .*owners \(without"),
    ),
    refuses=(
        Refuses("internals", f"{_FOR_SUPERUSER}functions in the language internal", "functions in untrusted languages"),
        Refuses("foreign", f"{_FOR_SUPERUSER}servers of postgres_fdw", "foreign servers"),
    ),
)

LOAD_AS_SUPERUSER = Way(
    "`pgherd dump --owners --grants`, loaded by the superuser",
    "reference/dump-details.md#extensions-that-need-a-superuser",
    differs=_NOT_DUMPED,
)

WAYS = (LOGICAL_BACKUP, LOAD, LOAD_AS_SUPERUSER)

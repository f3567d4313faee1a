"""A logical upgrade, and its rollback while the previous version replicates."""

from __future__ import annotations

from tests.system.inventory.expectations import Differs, Refuses, Way
from tests.system.inventory.parts import SLOTS

MACHINERY = r"pgherd_upgrade|VIEW metric_helpers\.pg_stat_statements$|ACL public\.FUNCTION pg_stat_statements_reset\("
"""The objects that serve the rollback, and pgherd's own that follow the version of pg_stat_statements."""
REFRESHED = "A materialized view that was refreshed meanwhile shows the current rows."
BEHIND = r"^ROWS inv_matviews\.behind$"
"""Only the table of this view changes after its refresh."""
UNDONE = "Changes of the schema since the upgrade are undone, except new owners. The command lists them."
LATER = r"later_\d+"

UPGRADE = Way(
    "Logical upgrade",
    "upgrades.md#with-logical-replication",
    differs=(Differs("matviews", REFRESHED, "repeats the refreshes of materialized views", BEHIND),),
    refuses=(
        Refuses("keyless", r"table inv_keyless\.lines of database shop"),
        Refuses("unlogged", r"unlogged table inv_unlogged\.sessions"),
        Refuses("always", r"trigger \S*counts.* would fire for replicated rows"),
        Refuses("forced", r"forced row security would refuse the changes of inv_forced\.secrets"),
        Refuses("blobs", "large objects of database shop would not be replicated"),
        Refuses("subscriptions", "subscription inv_subscriptions would be lost"),
        *(Refuses(part, f"slot inv_{part} would be lost") for part in SLOTS),
        Refuses("tablespaces", "does not support tablespaces"),
    ),
    machinery=MACHINERY,
)
ROLLBACK = Way(
    "Rollback of a logical upgrade, while the previous version replicates",
    "upgrades.md#with-logical-replication",
    differs=(
        Differs("matviews", REFRESHED, r"It refreshes these materialized views.* inv_matviews\.behind", BEHIND),
        Differs("tables", UNDONE, rf"index inv_tables\.{LATER} was created", f"^INDEX .*{LATER}$"),
        Differs("sequences", UNDONE, rf"sequence inv_sequences\.{LATER} was created", LATER),
        Differs("views", UNDONE, r"view inv_views\.shown was changed", r"^VIEW inv_views\.shown$"),
        Differs("routines", UNDONE, rf"function inv_routines\.{LATER}\(\) was created", LATER),
        Differs("routines", UNDONE, r"function inv_routines\.plus\S+ was changed", r"^FUNCTION inv_routines\.plus"),
        Differs("triggers", UNDONE, rf"trigger {LATER} on inv_triggers\.counted was created", LATER),
        Differs("events", UNDONE, f"event trigger inv_events_{LATER} was created", LATER),
        Differs("policies", UNDONE, r"policy recent on inv_policies\.letters was changed", "^POLICY .* recent$"),
        Differs("privileges", UNDONE, r"table inv_privileges\.salaries was changed", "^ACL .*salaries"),
    ),
    machinery=MACHINERY,
)

WAYS = (UPGRADE, ROLLBACK)

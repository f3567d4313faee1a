"""An upgrade in place, and its rollback to the data that a replica has kept."""

from __future__ import annotations

from tests.system.inventory.expectations import Differs, Refuses, Way

RESYNCHRONIZE = "Consumers of logical slots need a new snapshot."
UNLOGGED = Differs("unlogged", "Unlogged tables are empty.", "Unlogged tables will be empty", "^(ROWS|NEXT VALUE) ")
STATISTICS = r"VIEW metric_helpers\.pg_stat_statements$|ACL public\.FUNCTION pg_stat_statements_reset\("
"""pgherd's own view and privileges follow the new version of this extension."""

UPGRADE = Way(
    "Upgrade in place, from PostgreSQL 17 or later", "upgrades.md#in-place", differs=(UNLOGGED,), machinery=STATISTICS
)
UPGRADE_FROM_16 = Way(
    "Upgrade in place, from PostgreSQL 16 or earlier",
    "upgrades.md#in-place",
    differs=(UNLOGGED,),
    machinery=STATISTICS,
    refuses=tuple(Refuses(part, f"slot inv_{part} would be lost") for part in ("declared", "undeclared")),
)
ROLLBACK = Way(
    "Rollback of an upgrade in place, to the time of the switch",
    "upgrades.md#roll-back",
    differs=(
        Differs("unlogged", "Unlogged tables are empty.", "unlogged tables of database shop", "^(ROWS|NEXT VALUE) "),
        Differs(
            "subscriptions",
            "Subscriptions continue without the changes that they have received since the switch.",
            "the subscription inv_subscriptions of database shop continues, but its publisher does not repeat",
            "^(ROWS|SUBSCRIPTION POSITION) ",
        ),
        Differs("declared", RESYNCHRONIZE, "slot inv_declared is lost, or returns", "^UNCONSUMED ", is_certain=False),
        *(
            Differs(part, RESYNCHRONIZE, f"slot inv_{part} is lost", "^(SLOT|UNCONSUMED) ")
            for part in ("undeclared", "failover")
        ),
    ),
)

WAYS = (UPGRADE, UPGRADE_FROM_16, ROLLBACK)

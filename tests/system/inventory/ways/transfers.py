"""The ways of an import and an export."""

from __future__ import annotations

from tests.system.inventory.expectations import Differs, Refuses, Way
from tests.system.inventory.parts import SLOTS

_DIFFERS = (
    Differs(
        "publications",
        "It has no publications.",
        "publication inv_publications_rows in database shop: missing at the target",
        "PUBLICATION",
    ),
    Differs(
        "subscriptions",
        "It has no subscriptions. One that is enabled is refused.",
        "subscription inv_subscriptions in database shop: missing at the target",
        "^SUBSCRIPTION ",
    ),
    *(
        Differs(
            part, "It has no replication slots and origins.", f"slot inv_{part} is not moved", "^(SLOT|UNCONSUMED) "
        )
        for part in SLOTS
    ),
    Differs("origins", "It has no replication slots and origins.", "origin inv_origins is not moved"),
    Differs("matviews", "Materialized views are refreshed.", "refreshes 2 materialized views", r"^ROWS \w+\.total$"),
)
_REFUSES = (Refuses("always", "the trigger .*counts.* would fire for copied rows"),)

IMPORT = Way("Import", "import.md", _DIFFERS, _REFUSES)
EXPORT = Way("Export", "import.md#export", _DIFFERS, _REFUSES)
WAYS = (IMPORT, EXPORT)

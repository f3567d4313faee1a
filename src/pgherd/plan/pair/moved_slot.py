"""Moves the standby's physical slot to the other cluster after a switch, without an edit of either manifest.

A demotion notes in the cluster's record which of its slots the source uses. Everything else derives from that note:

* The demoted cluster drops the slot once its source accepts writes.
* The source has a slot for as long as the demoted cluster follows it: the one that it names, or one of the same name.
* The demoted cluster uses that slot only while the source has it.

Its next promotion ends the note. The last two rules need both clusters in one namespace, because a source must see that
its standby is gone. Elsewhere, the demoted cluster follows without a slot, unless the manifests declare one.
"""

from __future__ import annotations

from pgherd.desired.patroni.standby_section import SECTION, SLOT
from pgherd.facts.moved_slot import MovedSlot
from pgherd.facts.observed import Observed
from pgherd.facts.source import SourceServer
from pgherd.plan.comparison.managed_keys import recorded
from pgjobs.writer import record_in

PHYSICAL = {"type": "physical"}


def slot_of_source(observed: Observed) -> str:
    """Return the slot of Patroni's configuration through which the source follows this cluster; empty without one."""
    source = observed.source
    return source.slot if isinstance(source, SourceServer) and source.slot in _slots(observed) else ""


def moved_slot(observed: Observed) -> MovedSlot:
    """Return the differences from the manifest. While the partner's state is unknown, they stay as they are."""
    record, section = record_in(observed.last_dynamic), observed.last_dynamic.get(SECTION) or {}
    partner, dropped = observed.partner, ""
    if record is not None and section and not (record.claims or record.watches or record.asks):
        dropped = record.slot
    if partner is None:
        return MovedSlot(dropped)
    if partner.is_known:
        exists, kept = dropped in partner.slots, frozenset(filter(None, [partner.needed_slot]))
    else:
        exists = section.get(SLOT) == dropped
        kept = recorded(observed.statefulset).slots & {
            name for name, one in _slots(observed).items() if one == PHYSICAL
        }
    is_source = partner.key == observed.source_cluster.key
    return MovedSlot(dropped, dropped if exists and is_source else "", kept, partner.key.name)


def _slots(observed: Observed) -> dict[str, object]:
    return dict(observed.last_dynamic.get("slots") or {})

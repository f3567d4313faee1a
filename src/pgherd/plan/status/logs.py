"""The LogsShipped condition, from the tag ``logs`` of each member (:mod:`pgherd_instance.jobs.log_shipping.report`)."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from pgherd.api.conditions import ConditionType, Reason
from pgherd.facts.members import PatroniCluster
from pgherd.facts.observed import Observed
from pgherd.plan.plan import DerivedCondition

TAG = "logs"


def log_conditions(observed: Observed) -> Iterator[DerivedCondition]:
    """Yield the condition if a member ships logs."""
    kind = ConditionType.LOGS_SHIPPED
    if not isinstance(observed.patroni, PatroniCluster):
        return
    tags = {one.name: tag for one in observed.patroni.members if isinstance(tag := one.tags.get(TAG), Mapping)}
    if problems := [f"{name}: {tag['problem']}" for name, tag in sorted(tags.items()) if tag.get("problem")]:
        yield DerivedCondition(kind, False, Reason.SHIPPING_FAILED, "; ".join(problems))
    elif tags:
        newest = max(str(tag.get("newest") or "") for tag in tags.values())
        message = f"the newest shipped log is of {newest}" if newest else "no log is due yet"
        yield DerivedCondition(kind, True, Reason.SHIPPED, message)

"""A report of failed work stays a problem if its details cannot be read."""

from pgjobs.keys import MISORDERED_INDEXES
from tests.pgherd.plan.statuses import conditions
from tests.pgherd.plan.worlds import LEADER


def test_an_unreadable_report_is_not_good():
    degraded = conditions(LEADER.but(annotations={MISORDERED_INDEXES: "[1]"}))["Degraded"]
    assert degraded.startswith("True IndexesOutOfOrder")
    assert "cannot be read" in degraded

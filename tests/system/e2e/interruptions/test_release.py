"""The judge finds the known defects of 0.3.0. A judge that passes these cells has gone blind."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from tests.support.host.releases import VERSION_0_3
from tests.system.e2e.interruptions import cells
from tests.system.e2e.interruptions.judge import judge
from tests.system.e2e.interruptions.verdicts import CommitsDiscarded, CureFails, TwoWriters, WritesDoNotReturn

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("folders")]

DEFECTS = {
    cells.EMPTIED_PRIMARY: (CommitsDiscarded, r"acid-shop-\d accepts writes without the rows"),
    # The status may print a failover, which fails because no member has the data.
    cells.ONLY_RESTORED_COPY: ((WritesDoNotReturn, CureFails), r"elsewhere: {'acid-shop-\d': 0, 'acid-shop-\d': 0,"),
    # The empty member waits forever, or leads with the archive's older data if it restored that before it stopped.
    cells.EMPTIED_LAST_MEMBER: ((WritesDoNotReturn, CommitsDiscarded), "so it starts first|writes without the rows"),
    # Each of the two writers lacks the other's rows, which the judge may see before their writes overlap.
    cells.REVERTED_SWITCH: (
        (TwoWriters, CommitsDiscarded),
        r"(?s)PrimaryUp +acid-shop-\d accepts writes.*PrimaryUp +acid-twin-\d accepts writes|acknowledged writes at",
    ),
    cells.SWITCH_WITHOUT_STREAM: (CommitsDiscarded, r"acid-twin-\d accepts writes without the rows"),
}
"""The verdict, and a part of its evidence that shows the cause."""


@pytest.mark.parametrize("name", DEFECTS)
def test_the_judge_finds_the_defect(name: str, cleanup: ExitStack) -> None:
    verdict, evidence = DEFECTS[name]
    with pytest.raises(verdict, match=evidence) as found:
        judge(cells.CELLS[name], cleanup, release=VERSION_0_3)
    print(found.exconly())  # noqa: T201

"""The judge finds the known defects of 0.3.0. A judge that passes these cells has gone blind."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from tests.support.host.releases import VERSION_0_3
from tests.system.e2e.interruptions import cells
from tests.system.e2e.interruptions.judge import judge
from tests.system.e2e.interruptions.verdicts import CommitsDiscarded, TwoWriters, WritesDoNotReturn

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("folders")]

DEFECTS = {
    cells.EMPTIED_PRIMARY: CommitsDiscarded,
    cells.ONLY_RESTORED_COPY: WritesDoNotReturn,
    cells.EMPTIED_LAST_MEMBER: WritesDoNotReturn,
    cells.REVERTED_SWITCH: TwoWriters,
    cells.SWITCH_WITHOUT_STREAM: CommitsDiscarded,
}


@pytest.mark.parametrize("name", DEFECTS)
def test_the_judge_finds_the_defect(name: str, cleanup: ExitStack) -> None:
    with pytest.raises(DEFECTS[name]) as found:
        judge(cells.CELLS[name], cleanup, release=VERSION_0_3)
    print(found.exconly())  # noqa: T201

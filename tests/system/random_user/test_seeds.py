"""Short drills of the random user. Each sequence is the shortest one for a defect that ``make soak`` has found."""

from __future__ import annotations

import pytest

from tests.support.platform.platforms import ON_KUBERNETES
from tests.system.random_user.drill import Drill

pytestmark = [pytest.mark.cluster, pytest.mark.skipif(ON_KUBERNETES, reason="needs localkube")]


@pytest.mark.parametrize(
    ("seed", "steps"),
    [
        (29, "hibernate restore wake"),
        pytest.param(20, "add-standby promote-and-demote switch-clusters refused-demotion", marks=pytest.mark.long),
        pytest.param(2, "upgrade back-and-upgrade-again", marks=pytest.mark.long),
        pytest.param(14, "upgrade-logically switchover back confirm upgrade-logically", marks=pytest.mark.long),
        pytest.param(2, "upgrade backup back restore-earlier hibernate restore-earlier", marks=pytest.mark.long),
        pytest.param(14, "upgrade-logically upgrade-logically back", marks=pytest.mark.long),
        pytest.param(14, "upgrade-logically upgrade back", marks=pytest.mark.long),
        pytest.param(17, "upgrade-logically restore-first back", marks=pytest.mark.long),
        pytest.param(12, "switchover hibernate wake", marks=pytest.mark.long),
        pytest.param(23, "upgrade scale-down scale-up back", marks=pytest.mark.long),
        pytest.param(14, "switchover lose-volumes lose-cluster", marks=pytest.mark.long),
        pytest.param(14, "add-copy switchover lose-bucket", marks=pytest.mark.long),
        pytest.param(18, "upgrade restore", marks=pytest.mark.long, id="from-spilo"),
    ],
)
def test_every_promise_holds_after_each_step(seed: int, steps: str) -> None:
    drill = Drill(seed, steps.split(), etcd=False, company=False).run()
    assert not drill.failure, drill.report()
    assert drill.steps == steps.split()


@pytest.mark.long
def test_every_promise_holds_with_etcd() -> None:
    steps = ["switchover", "upgrade", "back", "restore", "hibernate", "wake"]
    drill = Drill(14, steps, etcd=True, company=False).run()
    assert not drill.failure, drill.report()
    assert drill.steps == steps


@pytest.mark.long
def test_every_promise_holds_on_the_platform_of_a_company() -> None:
    steps = ["drain", "update-pgherd"]
    drill = Drill(14, steps, etcd=False, company=True).run()
    assert not drill.failure, drill.report()
    assert drill.steps == steps

"""A forecast that is late or fails does not hold a change back."""

from __future__ import annotations

import threading
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace

import pytest

from pgherd.controllers.forecasts import Forecasts
from pgherd.controllers.historian import Historian
from pgherd.controllers.write_pauses import WritePauses
from pgherd.facts.key import Key
from pgherd.history.ledger import Entry
from pgherd.history.pages import history_of, load
from pgherd.kube.caches import Scope
from pgherd.kube.client import Kube
from pgherd.kube.resources import CONFIG_MAPS, POSTGRESQLS
from pgherd.lanes import FORECASTS
from pgherd.planning.passes import PlannedPass
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.kube.conftest import new_namespace, serve_postgresqls
from tests.pgherd.kube.following import caches_of
from tests.pgherd.kube.observations import looked
from tests.pgherd.kube.resources import postgresql, remembering
from tests.pgherd.plan.worlds import LEADER
from tests.support.host.polling import until

pytestmark = pytest.mark.system

CONFIG = configuration()


@dataclass
class Change:
    """A changed manifest that has not been recorded yet. ``woken`` are the requests for another pass."""

    historian: Historian
    planned: PlannedPass
    woken: list[Key]

    async def entry(self) -> Entry:
        key = self.planned.observed.key
        stored = await self.historian.kube.get(CONFIG_MAPS.at(key.namespace, history_of(key.name)))
        return load(stored.data).entries[-1]


@pytest.fixture
async def change(local_kube: Kube) -> AsyncIterator[Change]:
    await serve_postgresqls(local_kube)
    namespace, woken = await new_namespace(local_kube), list[Key]()
    first = await local_kube.create(POSTGRESQLS, postgresql("acid-demo", namespace))
    second = await local_kube.patch(POSTGRESQLS.at(*first.key), {"spec": {"spiloRunAsUser": 7}})
    passes = [
        looked(resource, [LEADER], was={}, spec={"resources": {"limits": {"memory": "1Gi"}}})
        for resource in (first, second)
    ]
    passes = [replace(one, observed=replace(one.observed, key=first.key)) for one in passes]
    async with caches_of(local_kube, Scope((namespace,), (CONFIG_MAPS,))) as (caches, _):
        historian = Historian(remembering(local_kube, caches), caches, WritePauses(caches), Forecasts(woken.append))
        await historian.begin(passes[0], CONFIG)
        yield Change(historian, passes[1], woken)


async def test_a_late_forecast_is_added_by_a_later_pass(change: Change) -> None:
    end = threading.Event()
    of_another_cluster = FORECASTS.start(end.wait)
    try:
        await change.historian.begin(change.planned, CONFIG)
        entry = await change.entry()
        assert (entry.number, len(entry.steps), entry.forecast) == (2, 1, None)
    finally:
        end.set()
        await of_another_cluster
    await until(lambda: change.woken == [change.planned.observed.key])
    await change.historian.begin(change.planned, CONFIG)
    assert (await change.entry()).forecast is not None


async def test_a_forecast_that_fails_is_left_out(change: Change, caplog: pytest.LogCaptureFixture) -> None:
    unusable = replace(change.planned.observed, unread=None)  # type: ignore[arg-type]
    await change.historian.begin(replace(change.planned, observed=unusable), CONFIG)
    await until(lambda: "the history has no forecast of this change" in caplog.text)
    await change.historian.begin(change.planned, CONFIG)
    entry = await change.entry()
    assert (entry.number, len(entry.steps), entry.forecast) == (2, 1, None)

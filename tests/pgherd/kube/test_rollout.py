"""Rollout slots are recorded on the clusters, on a real API server."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from pgherd.controllers.rollout import Rollout
from pgherd.errors import Overloaded
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.observed import Observed
from pgherd.kube.caches import Scope
from pgherd.kube.client import Kube
from pgherd.kube.queue import Queue
from pgherd.kube.resources import POSTGRESQLS
from pgherd.plan.plan import Plan, Section
from pgherd.plan.steps import Apply
from pgherd.planning.passes import PlannedPass
from pgjobs.keys import ROLLOUT_SLOT
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.kube.conftest import Server, new_namespace, serve_postgresqls
from tests.pgherd.kube.following import caches_of
from tests.pgherd.kube.manifests import stateful_set
from tests.pgherd.kube.resources import postgresql, remembering

ONE_AT_A_TIME = configuration(max_updating_clusters=1)


async def running(kube: Kube, name: str, namespace: str) -> PostgresqlResource:
    """A cluster without pending changes."""
    await kube.create(POSTGRESQLS, postgresql(name, namespace))
    status = {"status": {"PostgresClusterStatus": "Running"}}
    return await kube.patch(POSTGRESQLS.at(namespace, name), status, subresource="status")


def with_new_template(resource: PostgresqlResource) -> PlannedPass:
    step = Apply(reason="", manifest=stateful_set(*reversed(resource.key)), exists=True, changes_template=True)
    return PlannedPass(Observed(resource.key, resource, None, {}), Plan(resource.key, (Section("pods", (step,)),)))


async def test_a_slot_that_could_not_be_recorded_stays_free(local: Server, local_kube: Kube) -> None:
    namespace = await new_namespace(local_kube)
    await serve_postgresqls(local_kube)
    async with caches_of(local_kube, Scope((namespace,), (POSTGRESQLS,))) as (caches, changes):
        writing = remembering(local_kube, caches)
        first, second = [await running(writing, name, namespace) for name in ("first", "second")]
        rollout = Rollout(writing, caches, Queue(), lambda resource: True)
        local.faults.add("status", verb="patch", name="first", code=500)
        with pytest.raises(Overloaded):
            await rollout.begin(with_new_template(first), ONE_AT_A_TIME)
        assert not rollout.rollout_wait_reason(second, ONE_AT_A_TIME)

        local.faults.clear()
        begun = await asyncio.gather(
            *(rollout.begin(with_new_template(resource), ONE_AT_A_TIME) for resource in (first, second))
        )
        assert begun == [True, False], "the second one comes while the first one's turn is being written"
        marked = caches.get(POSTGRESQLS, *first.key)
        assert marked is not None
        assert ROLLOUT_SLOT in marked.metadata.annotations, "known before its event arrives"
        rollout.on_change(changes[-1])
        assert rollout.rollout_wait_reason(second, ONE_AT_A_TIME)


async def test_a_slot_that_is_released_during_a_pass_is_not_missed(local_kube: Kube) -> None:
    """The release wakes only the clusters that are in the line. This one joins it at the end of its planning."""
    namespace = await new_namespace(local_kube)
    await serve_postgresqls(local_kube)
    async with caches_of(local_kube, Scope((namespace,), (POSTGRESQLS,))) as (caches, _):
        writing = remembering(local_kube, caches)
        first, second = [await running(writing, name, namespace) for name in ("first", "second")]
        rollout = Rollout(writing, caches, Queue(), lambda resource: True)
        assert await rollout.begin(with_new_template(first), ONE_AT_A_TIME)
        planned, reason = with_new_template(second), rollout.rollout_wait_reason(second, ONE_AT_A_TIME)
        waiting = replace(planned, observed=replace(planned.observed, rollout_wait_reason=reason))
        assert reason
        assert await rollout.begin(waiting, ONE_AT_A_TIME), "it waits"

        await writing.patch(POSTGRESQLS.at(*first.key), {"metadata": {"annotations": {ROLLOUT_SLOT: None}}})
        assert not await rollout.begin(waiting, ONE_AT_A_TIME), "it is planned again"
        assert await rollout.begin(planned, ONE_AT_A_TIME)

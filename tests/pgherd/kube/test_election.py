"""Leader election: acquiring, handing over and losing the Lease."""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
import threading
from dataclasses import dataclass, field

import pytest

from pgherd.errors import NotLeading
from pgherd.kube.client import Kube
from pgherd.kube.election import MAX_REFUSALS, Election, LeaseSettings, own_identity
from pgherd.kube.lease_guard import LeaseGuard
from pgherd.kube.lock import LEADER
from pgherd.kube.resources import CONFIG_MAPS, ENDPOINTS, LEASES
from pgherd.lanes import Lane, watch
from tests.pgherd.kube.conftest import Server, new_namespace, patch_externally
from tests.pgherd.kube.manifests import config_map
from tests.support.host.polling import until

SHORT = {"duration": 4.0, "renew": 2.5, "retry": 0.2}
"""Only for tests in which the Lease expires."""
STEADY = {"duration": 30.0, "renew": 25.0, "retry": 0.2}
PATIENT = {"duration": 120.0, "renew": 100.0, "retry": 3.0}
"""For tests of the release, which gets only ``retry`` seconds. The Lease cannot expire during such a test."""
PROCESS = f"""
import asyncio, sys
from pgherd.kube.client import connect
from pgherd.kube.election import Election, LeaseSettings

async def work():
    print("leads", flush=True)
    await asyncio.Event().wait()

async def main():
    kube = await connect(sys.argv[1])
    await Election(kube, LeaseSettings(sys.argv[2], identity="one", **{SHORT})).run(work)

asyncio.run(main())
"""


@dataclass
class Candidate:
    """An election whose work only records that it runs."""

    election: Election
    leads: bool = False
    task: asyncio.Task[None] = field(init=False)

    def __post_init__(self) -> None:
        self.task = asyncio.create_task(self.election.run(self.work))

    async def work(self) -> None:
        self.leads = True
        try:
            await asyncio.Event().wait()
        finally:
            self.leads = False

    async def stop(self) -> None:
        self.task.cancel()
        await asyncio.wait((self.task,))


def candidate(kube: Kube, namespace: str, name: str = "", **times: float) -> Candidate:
    settings = LeaseSettings(namespace, identity=name or own_identity(), **{**STEADY, **times})
    return Candidate(Election(kube, settings))


async def holder(kube: Kube, namespace: str) -> str | None:
    return (await kube.get(LEASES.at(namespace, "pgherd"))).spec.holder_identity


async def renewal(kube: Kube, namespace: str) -> str:
    """Return a value that changes with each write of the leader."""
    return (await kube.get(LEASES.at(namespace, "pgherd"))).metadata.resource_version


@pytest.mark.system
async def test_one_of_two_leads_and_releases_the_lease_when_it_stops(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    one = candidate(kube, namespace, "one", **PATIENT)
    await until(lambda: one.leads)
    two = candidate(kube, namespace, "two", **PATIENT)
    await until(lambda: bool(two.election.holder))
    await asyncio.sleep(1)
    assert (one.leads, two.leads) == (True, False)
    assert one.election.guard.holds
    assert not two.election.guard.holds
    assert two.election.holder == "one"
    assert await holder(kube, namespace) == "one"

    start = asyncio.get_running_loop().time()
    await one.stop()
    assert not one.election.guard.holds
    await until(lambda: two.leads)
    handed_over = asyncio.get_running_loop().time() - start
    assert handed_over < PATIENT["duration"] / 2, "the lease was released before it expired"
    lease = await kube.get(LEASES.at(namespace, "pgherd"))
    assert (lease.spec.holder_identity, lease.spec.lease_transitions) == ("two", 1)
    await two.stop()
    assert await holder(kube, namespace) in ("", None)


@pytest.mark.system
async def test_a_killed_leader_is_replaced_only_after_its_lease_expires(server: Server, kube: Kube) -> None:
    namespace = await new_namespace(kube)
    program = (sys.executable, "-c", PROCESS, str(server.kubeconfig), namespace)
    one = await asyncio.create_subprocess_exec(*program, stdout=subprocess.PIPE)
    assert one.stdout is not None
    assert await asyncio.wait_for(one.stdout.readline(), 60) == b"leads\n"
    two = candidate(kube, namespace, "two")
    await until(lambda: two.election.holder == "one")
    loop = asyncio.get_running_loop()
    one.kill()
    start = loop.time()
    await one.wait()
    await until(lambda: two.leads)
    # The last renewal was within the renew deadline before the kill. Otherwise it would not have led.
    assert loop.time() - start > SHORT["duration"] - SHORT["renew"]
    await two.stop()


@pytest.mark.system
async def test_a_leader_whose_event_loop_hangs_loses_its_lease(local: Server, local_kube: Kube) -> None:
    namespace = await new_namespace(local_kube)
    hanging = PROCESS.replace("await asyncio.Event().wait()", "sys.stdin.read()")
    program = (sys.executable, "-c", hanging, str(local.kubeconfig), namespace)
    one = await asyncio.create_subprocess_exec(*program, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert one.stdout is not None
    assert await asyncio.wait_for(one.stdout.readline(), 60) == b"leads\n"
    two = candidate(local_kube, namespace, "two")
    await until(lambda: two.leads)
    assert one.returncode is None
    one.kill()
    await one.wait()
    await two.stop()


@pytest.mark.system
async def test_a_leader_whose_computation_hangs_gives_up_its_lease(local_kube: Kube) -> None:
    namespace, lane, end = await new_namespace(local_kube), Lane("a test", patience=0.2), threading.Event()
    election = Election(local_kube, LeaseSettings(namespace, identity="one", **PATIENT))
    job = lane.start(end.wait)
    with pytest.raises(NotLeading, match="a computation for a test has not ended"):
        await election.run(lambda: watch([lane]))
    assert not election.guard.holds
    assert await holder(local_kube, namespace) in ("", None)
    end.set()
    await job


@pytest.mark.system
async def test_only_one_of_many_takes_a_free_lease(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    many = [candidate(kube, namespace, f"c{number}") for number in range(5)]
    await until(lambda: any(one.leads for one in many))
    await asyncio.sleep(1)
    assert sum(one.leads for one in many) == 1
    for one in many:
        await one.stop()


@pytest.mark.system
async def test_a_candidate_that_is_stopped_before_it_knows_that_it_leads(local: Server, local_kube: Kube) -> None:
    """The Lease was created, the response was lost, and then the candidate was stopped."""
    namespace = await new_namespace(local_kube)
    local.faults.add("cut-after", verb="create", resource="leases.*")
    one = candidate(local_kube, namespace, "one", retry=10.0)
    await until(lambda: local.faults.rules[0].hits == 1)
    await until(lambda: local_kube.connection.counts["POST", 0] == 1)
    await one.stop()
    assert not one.leads
    assert await holder(local_kube, namespace) == ""


@pytest.mark.system
async def test_without_permission_for_leases_the_record_is_stored_elsewhere(local: Server, local_kube: Kube) -> None:
    """The Zalando operator's role is such a case. Two such operators still see each other."""
    namespace = await new_namespace(local_kube)
    local.faults.add("status", resource="leases.*", code=403, times=0)
    local.faults.add("status", verb="create", resource="configmaps", code=403, times=0)
    one = candidate(local_kube, namespace, "one")
    await until(lambda: one.leads)
    two = candidate(local_kube, namespace, "two")
    await until(lambda: two.election.holder == "one")
    record = await local_kube.get(ENDPOINTS.at(namespace, "pgherd"))
    assert json.loads(record.metadata.annotations[LEADER])["holderIdentity"] == "one"
    await one.stop()
    await until(lambda: two.leads)
    await two.stop()


@pytest.mark.system
async def test_a_starting_server_does_not_move_candidates_to_another_record(local: Server, local_kube: Kube) -> None:
    namespace = await new_namespace(local_kube)
    local.faults.add("status", resource="leases.*", code=403, times=MAX_REFUSALS - 1)
    one = candidate(local_kube, namespace, "one")
    await until(lambda: one.leads)
    assert await holder(local_kube, namespace) == "one"
    await one.stop()


@pytest.mark.system
async def test_a_server_that_refuses_everything_for_a_while_makes_no_second_leader(
    local: Server, local_kube: Kube
) -> None:
    """The API server has just started and has not read its roles. The leader's Lease outlasts that."""
    namespace = await new_namespace(local_kube)
    one = candidate(local_kube, namespace, "one")
    await until(lambda: one.leads)
    two = candidate(local_kube, namespace, "two")
    await until(lambda: two.election.holder == "one")
    refusing = local.faults.add("status", namespace=namespace, code=403, times=0)
    await until(lambda: refusing.hits > 20)
    local.faults.clear()
    await asyncio.sleep(1)
    assert (one.leads, two.leads) == (True, False)
    await one.stop()
    await until(lambda: two.leads)
    assert await holder(local_kube, namespace) == "two"
    await two.stop()


@pytest.mark.system
async def test_work_that_ends_or_fails_releases_the_lease(kube: Kube) -> None:
    namespace = await new_namespace(kube)

    async def fails() -> None:
        raise RuntimeError("a bug")

    async def ends() -> None:
        return

    settings = LeaseSettings(namespace, **PATIENT)  # type: ignore[arg-type]
    with pytest.raises(RuntimeError, match="a bug"):
        await Election(kube, settings).run(fails)
    assert not await holder(kube, namespace)
    await Election(kube, settings).run(ends)
    assert not await holder(kube, namespace)


@pytest.mark.system
async def test_a_lease_that_another_client_takes_ends_the_work(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    one = candidate(kube, namespace, "one")
    await until(lambda: one.leads)
    await patch_externally(kube, LEASES.at(namespace, "pgherd"), {"spec": {"holderIdentity": "thief"}})
    await asyncio.wait((one.task,), timeout=60)
    with pytest.raises(NotLeading, match="taken by thief"):
        one.task.result()
    assert not one.leads
    assert not one.election.guard.holds
    assert await holder(kube, namespace) == "thief", "what is not ours is not given back"


@pytest.mark.system
async def test_a_lease_that_another_client_touches_or_deletes(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    one = candidate(kube, namespace, "one")
    await until(lambda: one.leads)
    await patch_externally(kube, LEASES.at(namespace, "pgherd"), {"metadata": {"labels": {"a": "b"}}})
    await asyncio.sleep(1)
    assert one.leads, "a label is no reason to stop"
    await kube.delete(LEASES.at(namespace, "pgherd"))
    await asyncio.wait((one.task,), timeout=60)
    with pytest.raises(NotLeading):
        one.task.result()


@pytest.mark.system
@pytest.mark.parametrize(
    ("action", "more"), [("hang", {"seconds": 600}), ("status", {"code": 500}), ("cut-before", {})]
)
async def test_renewals_that_fail_until_the_deadline_end_the_work_in_time(
    local: Server, local_kube: Kube, action: str, more: dict[str, int]
) -> None:
    namespace = await new_namespace(local_kube)
    one = candidate(local_kube, namespace, "one", **SHORT)
    await until(lambda: one.leads)
    loop = asyncio.get_running_loop()
    local.faults.add(action, resource="leases.coordination.k8s.io", times=0, **more)  # type: ignore[arg-type]
    start = loop.time()
    await asyncio.wait((one.task,), timeout=60)
    with pytest.raises(NotLeading, match="could not be renewed"):
        one.task.result()
    assert not one.leads
    assert one.election._deadline - start <= SHORT["renew"], "its Lease guard held after another one could have started"


@pytest.mark.system
async def test_a_renewal_whose_response_is_lost_keeps_the_lease(local: Server, local_kube: Kube) -> None:
    namespace = await new_namespace(local_kube)
    one = candidate(local_kube, namespace, "one")
    await until(lambda: one.leads)
    lost = local.faults.add("cut-after", verb="patch", resource="leases.coordination.k8s.io", times=2)
    await until(lambda: lost.hits == 2)
    busy = local.faults.add("status", verb="patch", resource="leases.coordination.k8s.io", code=429, retry_after=1)
    await until(lambda: busy.hits == 1)
    refused = await renewal(local_kube, namespace)
    while one.leads and await renewal(local_kube, namespace) == refused:  # noqa: ASYNC110
        await asyncio.sleep(0.05)
    assert one.leads
    await one.stop()


@pytest.mark.system
async def test_a_standby_survives_a_server_that_is_unreachable(local: Server, local_kube: Kube) -> None:
    namespace = await new_namespace(local_kube)
    local.faults.add("status", resource="leases.coordination.k8s.io", code=500, times=3)
    local.faults.add("cut-before", resource="leases.coordination.k8s.io", times=2)
    one = candidate(local_kube, namespace, "one")
    await until(lambda: one.leads)
    await one.stop()


@pytest.mark.system
async def test_renewals_do_not_wait_for_the_request_budget(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    one = candidate(kube, namespace, "one")
    await until(lambda: one.leads)
    kube.connection.budget.pause(600)
    renewed_until = one.election._deadline
    await until(lambda: one.election._deadline > renewed_until + 1)
    assert one.leads
    assert one.election.guard.holds
    await one.stop()


@pytest.mark.system
async def test_the_effects_of_a_leader_stop_with_its_leadership(local: Server, local_kube: Kube) -> None:
    namespace = await new_namespace(local_kube)
    election = Election(local_kube, LeaseSettings(namespace, **SHORT))  # type: ignore[arg-type]
    guarded = local_kube.guarded(election.guard)
    refused: list[NotLeading] = []

    async def work() -> None:
        await guarded.apply(CONFIG_MAPS, config_map("m", namespace, a="1"))
        local.faults.add("hang", resource="leases.coordination.k8s.io", seconds=600, times=0)
        while True:
            try:
                await guarded.patch(CONFIG_MAPS.at(namespace, "m"), {"data": {"a": "2"}})
            except NotLeading as error:
                refused.append(error)
                raise
            await asyncio.sleep(0.05)

    with pytest.raises(NotLeading):
        await election.run(work)
    assert not election.guard.holds


@pytest.mark.looptime
async def test_a_guard_holds_until_its_deadline_and_never_reopens_after_closing() -> None:
    guard = LeaseGuard()
    loop = asyncio.get_running_loop()
    with pytest.raises(NotLeading):
        guard.check()
    guard.open_until(loop.time() + 10)
    await asyncio.sleep(9.9)
    guard.check()
    await asyncio.sleep(0.2)
    with pytest.raises(NotLeading):
        guard.check()
    guard.open_until(loop.time() + 10)
    guard.check()
    guard.close()
    guard.open_until(loop.time() + 10)
    with pytest.raises(NotLeading):
        guard.check()


@pytest.mark.parametrize("times", [{"renew": 15.0}, {"renew": 16.0}, {"retry": 9.0}, {"retry": 0.0}, {"duration": 5.0}])
def test_timings_that_allow_two_leaders_are_refused(times: dict[str, float]) -> None:
    with pytest.raises(ValueError):
        LeaseSettings("default", **times)  # type: ignore[arg-type]


def test_identities_differ() -> None:
    assert own_identity() != own_identity()

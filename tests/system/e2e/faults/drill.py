"""Runs one schedule of faults on a new cluster of three members, with clients that detect lost commits."""

from __future__ import annotations

import contextlib
import time
from dataclasses import dataclass, field
from typing import Any

from tests.support.platform.clusters import QUICK, Cluster
from tests.support.platform.diverged_copies import diverged_copies, give_up_copies
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import broken_invariants, eventually
from tests.system.e2e.faults.etcd_link import EtcdLink, etcd_link
from tests.system.e2e.faults.injection import Injection
from tests.system.e2e.faults.recommended import recommended
from tests.system.e2e.faults.schedule import MODES, OUTAGE, PRIMARY, Fault, Schedule
from tests.system.e2e.faults.workloads import Append, Bank, Register, Workload

MEMBERS = 3
VOLUME = {"size": "500Mi"}
SMALL = {"max_wal_size": "96MB", "min_wal_size": "32MB", "shared_buffers": "32MB"}


@dataclass
class Result:
    """``recovery`` is the time in seconds from the end of the last fault until the cluster was healthy."""

    schedule: Schedule
    acknowledged: int = 0
    lost: int = 0
    longest_gap: float = 0.0
    recovery: float = 0.0
    broken: list[str] = field(default_factory=list)
    copies: set[str] = field(default_factory=set)
    """The copies of diverged commits that members have reported."""

    def complaints(self) -> list[str]:
        """Return the broken promises. Only an asynchronous cluster may lack commits, and it must set them aside."""
        is_asynchronous, found = self.schedule.mode == "asynchronous", []
        if self.lost and not (is_asynchronous and self.copies):
            found.append(f"{self.lost} acknowledged commits are lost")
        if self.copies and not is_asynchronous:
            found.append("a synchronous cluster has set commits aside")
        return [*found, *self.broken]


def carry_out(machine: LocalkubePlatform, schedule: Schedule, ttl: int = QUICK["ttl"]) -> Result:
    """Create a cluster, run the schedule, and delete the cluster. A failed recovery is part of the result."""
    if not schedule.etcd:
        return _carry_out(machine, schedule, ttl, None)
    with etcd_link() as link:
        machine.configure(etcd_host=link.host)
        try:
            return _carry_out(machine, schedule, ttl, link)
        finally:
            machine.configure(etcd_host=None)


def _spec(schedule: Schedule, ttl: int) -> dict[str, Any]:
    spec = {"numberOfInstances": MEMBERS, "volume": VOLUME, "users": {}, "databases": {}}
    if schedule.recommended:
        return recommended(**spec, walVolume={"size": "1Gi"}, patroni={"ttl": ttl})
    patroni = None if schedule.plain else {**MODES[schedule.mode], "failsafe_mode": schedule.failsafe, "ttl": ttl}
    return {**spec, "patroni": patroni, "postgresql": {"version": "18", "parameters": SMALL}}


def _carry_out(machine: LocalkubePlatform, schedule: Schedule, ttl: int, link: EtcdLink | None) -> Result:
    result = Result(schedule)
    cluster = Cluster(machine.api, f"acid-{schedule.seed}").create(**_spec(schedule, ttl))
    cluster.wait_settled(members=MEMBERS)
    assert not link or any(key.endswith(f"/{cluster.name}/leader") for key in link.etcd.keys())  # noqa: SIM118
    if schedule.mode != "asynchronous":
        eventually(cluster.synchronous, "a replica is synchronous")
    clients: list[Workload] = [Append(cluster), Bank(cluster), Register(cluster)]
    with contextlib.ExitStack() as working:
        for client in clients:
            working.enter_context(client)
        _disturb(Injection(machine, cluster, link), schedule)
        begin = time.monotonic()
        try:
            eventually(lambda: _has_rejoined(machine, cluster, result), "all members have rejoined")
            _wait_until_healthy(cluster, clients, synchronous=schedule.mode != "asynchronous")
            result.copies |= diverged_copies(cluster)
        except AssertionError as error:
            result.broken.append(f"it did not recover: {error}")
        result.recovery = time.monotonic() - begin
    with contextlib.suppress(AssertionError), eventually(cluster.connect, "a client gets in") as session:
        result.lost = sum(client.lost(session) for client in clients)
    result.acknowledged = sum(len(client.acknowledged) for client in clients)
    result.longest_gap = max(client.longest_gap for client in clients)
    result.broken += [*sorted(broken_invariants()), *{text for client in clients for text in client.broken}]
    if not result.complaints():
        machine.api.call("DELETE", cluster.path)
        eventually(lambda: machine.api.find(cluster.path) is None, f"{cluster.name} is deleted")
    return result


def _disturb(injection: Injection, schedule: Schedule) -> None:
    """Begin and end each fault at its time."""
    machine, cluster, standing = injection.machine, injection.cluster, list[tuple[float, contextlib.ExitStack]]()

    def end_those_until(deadline: float) -> None:
        for end, fault in sorted(standing, key=lambda pair: pair[0]):
            if end <= deadline:
                time.sleep(max(0.0, end - time.monotonic()))
                standing.remove((end, fault))
                fault.close()

    primary = cluster.primary()
    try:
        for fault in schedule.faults:
            primary = cluster.primary() or primary
            running = contextlib.ExitStack()
            running.enter_context(injection.begin(fault.kind, _victim(cluster, fault, primary)))
            now = time.monotonic()
            standing.append((now + fault.seconds, running))
            if schedule.operator_dies and fault.kind != OUTAGE:
                machine.operator.kill()
                machine.operator.start()
            end_those_until(now + fault.pause)
            time.sleep(max(0.0, now + fault.pause - time.monotonic()))
        end_those_until(float("inf"))
    finally:
        for _, running in standing:
            running.close()


def _victim(cluster: Cluster, fault: Fault, primary: str) -> str:
    return primary if fault.victim == PRIMARY else next(name for name in sorted(cluster.pods()) if name != primary)


def _has_rejoined(machine: LocalkubePlatform, cluster: Cluster, result: Result) -> bool:
    """Follow the status if a small volume has no space for another copy."""
    if cluster.condition("Recovered").get("reason") == "RewindWaits":
        result.copies |= give_up_copies(machine, cluster)
    return cluster.settled() and cluster.replicates()


def _wait_until_healthy(cluster: Cluster, clients: list[Workload], *, synchronous: bool) -> None:
    cluster.wait_settled(members=MEMBERS)
    if synchronous:
        eventually(cluster.synchronous, "a replica is synchronous again")
    for client in clients:
        before = len(client.acknowledged)
        eventually(lambda client=client, before=before: len(client.acknowledged) > before, "clients write again")

"""Scenarios in which the operator is interrupted: one change each, from a settled start to a settled end."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from pgherd.history.pages import history_of, load
from tests.system.crash.stage import NAME, Run

Change = Mapping[str, Any]


@dataclass(frozen=True)
class Scenario:
    """One change of a cluster. ``start`` is the initial spec, if any, and ``leader`` the ordinal that leads at first.

    ``change`` updates or creates the cluster, and None deletes it. ``action`` is a ``PostgresOperation`` to request.
    ``asleep`` means that the cluster starts hibernated. ``twice`` is a quiet step that the change takes twice. The
    history lists it once if the two passes are consecutive, because that looks like a retry.
    """

    name: str
    change: Change | None
    start: Change = field(default_factory=dict)
    leader: int = 0
    options: Mapping[str, Any] = field(default_factory=dict)
    action: str = ""
    arguments: Mapping[str, str] = field(default_factory=dict)
    asleep: bool = False
    twice: str = ""

    async def prepare(self, run: Run) -> None:
        """Settle the initial state, then request the change."""
        if self.start:
            run.create(**self.start)
            await run.operate(run.settled)
            if self.leader:
                run.lead(f"{NAME}-{self.leader}")
                await run.operate(run.settled)
            if self.asleep:
                run.change(hibernated=True)
                await run.operate(run.settled)
        if self.action:
            run.ask(self.action, **self.arguments)
        elif self.change is None:
            run.delete()
        elif self.start:
            run.change(**self.change)
        else:
            run.create(**self.change)

    def done(self, run: Run) -> Callable[[], bool]:
        if self.action:
            return lambda: run.settled() and run.operation()["phase"] == "Succeeded"
        return run.gone if self.change is None else run.settled

    def check(self, run: Run) -> None:
        """State that is not visible in the objects."""
        if self.change is None:
            return
        group = run.group
        assert str(group.version) == run.resource["spec"]["postgresql"]["version"]
        assert len(group.switchovers) == (self.action == "Switchover") or not self.action
        assert self.action != "Restart" or group.restarts == [f"{NAME}-1", f"{NAME}-0"]
        assert sorted(group.members) == sorted(one["metadata"]["name"] for one in run.members())
        assert not any(group.pending(member) for member in group.members.values())
        last = load(run.find("configmaps", history_of(NAME))["data"]).entries[-1]
        assert last.ended or not any(step.noticeable for step in last.steps), "the history knows of the end"
        labels = [one["metadata"]["labels"]["spilo-role"] for one in run.members()]
        assert labels.count("master") == (not self.change.get("hibernated"))


TWO = {"numberOfInstances": 2}
THREE = {"numberOfInstances": 3}
POOLED = {**TWO, "enableConnectionPooler": True}
BESIDE = {**POOLED, "connectionPooler": {"sidecar": True}}
PARAMETERS = {"version": "18", "parameters": {"max_connections": "177", "work_mem": "7MB"}}
FINALIZERS = {"enable_finalizers": True, "enable_last_copy_deletion": True}

SCENARIOS = {
    scenario.name: scenario
    for scenario in (
        Scenario(
            "create", {"numberOfInstances": 2, "users": {"app": [], "other_app": ["createdb"]}}, options=FINALIZERS
        ),
        Scenario("grow", THREE, TWO),
        Scenario("shrink below the leader", {"numberOfInstances": 1}, THREE, leader=2),
        Scenario("roll", {"resources": {"requests": {"cpu": "20m"}}}, TWO),
        Scenario("parameters", {"postgresql": PARAMETERS}, TWO),
        Scenario("annotations", {"podAnnotations": {"b": "2", "a": None}}, {**TWO, "podAnnotations": {"a": "1"}}),
        Scenario("larger volume", {"volume": {"size": "2Gi"}}, TWO),
        Scenario(
            "roll and shrink",
            {"numberOfInstances": 2, "resources": {"requests": {"cpu": "20m"}}},
            THREE,
            leader=2,
            twice=f"apply StatefulSet/{NAME}",
        ),
        # The StatefulSet is recreated, and adopts a leader that must be removed.
        Scenario("larger volume and shrink", {"volume": {"size": "2Gi"}, "numberOfInstances": 1}, THREE, leader=2),
        Scenario("sleep", {"hibernated": True}, THREE, leader=2),
        Scenario("wake", {"hibernated": None}, TWO, asleep=True),
        Scenario("certificate", {"enableServerCertificate": True}, TWO),
        Scenario("scale with a pooler", {**THREE, "connectionPooler": {"numberOfInstances": 3}}, POOLED),
        # First the pods, then the Service, then the unused objects. The way back is in reverse order.
        Scenario("pooler beside PostgreSQL", {"connectionPooler": {"sidecar": True}}, POOLED),
        Scenario("pooler in pods of its own", {"connectionPooler": {"sidecar": False}}, BESIDE),
        Scenario("new user", {"users": {"later": []}}, TWO),
        Scenario("switchover", {}, TWO, action="Switchover"),
        Scenario("upgrade", {"postgresql": {"version": "18"}}, {**TWO, "postgresql": {"version": "17"}}),
        Scenario("restore", {}, TWO, action="Restore", arguments={"at": "2026-01-01T00:00:00Z"}),
        Scenario("restart", {}, TWO, action="Restart"),
        Scenario("delete", None, TWO, options=FINALIZERS),
    )
}

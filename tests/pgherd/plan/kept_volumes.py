"""A model of the members' volumes that knows the rows of each copy, for the planner to act on.

It shares no rule with the planner. Its pods behave like those of 0.3.0, which delete all previous data on any request,
so only the operator protects the rows.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from itertools import count
from typing import Any

import msgspec

from pgherd.facts.objects.merge_patch import merged
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations import steps as of_operations
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply, Delete, PatchObject, RecreatePod, Step, Switchover
from pgjobs import UPGRADE, Goal, Phase, Report, Request
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.claims import claim
from tests.pgherd.plan.upgrades import ANY
from tests.pgherd.plan.worlds import ABSENT, LEADER, NOW, REPLICA, STARTING, One, World, context, observe
from tests.support.kube.operation_objects import operation

WEEK = timedelta(days=7)
SWITCHES = ("Upgrade", "Restore", "Revert")


@dataclass
class Data:
    """A data directory. ``confirmed``: it was set aside when the user asked to delete the previous data."""

    identifier: str
    version: int
    rows: set[int]
    is_carried: bool = False
    confirmed: bool = False
    since: datetime = NOW

    def copy(self) -> Data:
        return Data(self.identifier, self.version, set(self.rows))


@dataclass
class Member:
    """A claim and its pod. ``pod`` is ``running``, ``pending``, or ``broken`` if only PostgreSQL does not start."""

    uid: int
    size: int
    created: datetime
    data: Data | None = None
    previous: Data | None = None
    marks: dict[str, str] = field(default_factory=dict)
    report: str = ""
    pod: str = "running"
    started: datetime = NOW


class Volumes:
    """A cluster of three members. Each violation of a promise raises AssertionError."""

    def __init__(self, when_scaled: str) -> None:
        self.now, self._numbers = NOW, count(1)
        self.options = {"persistent_volume_claim_retention_policy": {"when_scaled": when_scaled}}
        self.deletes_claims = when_scaled == "delete"
        self.current = Data(self._new_identifier(), 14, {0})
        self.version, self.size, self.desired, self.live, self.leader = 14, 200, 3, 3, 0
        self.members = {ordinal: self._new_member() for ordinal in range(3)}
        self.annotations: dict[str, str] = {}
        self.operations: dict[str, dict[str, Any]] = {}
        self.job: Request | None = None
        self.keeper, self.switched = -1, NOW
        self._follow()

    # --- What users do

    def write(self) -> None:
        self.current.rows.add(next(self._numbers))
        self._follow()

    def request(self, action: str, name: str = "", **arguments: str) -> dict[str, Any]:
        number = next(self._numbers)
        made = operation(action, name or f"{action.lower()}-{number:04}", **arguments)
        made["metadata"] |= {"creationTimestamp": self._stamp(self.now), "uid": f"uid-{number}"}
        self.operations[made["metadata"]["name"]] = made
        if action == "Confirm" and not name:
            for data in (data for one in self.members.values() for data in (one.previous, one.data) if data):
                data.confirmed |= data.identifier != self.current.identifier
        self.now += timedelta(seconds=2)
        return made

    def unfinished(self, *actions: str) -> list[dict[str, Any]]:
        chosen = (one for one in self.operations.values() if not actions or one["spec"]["action"] in actions)
        return [one for one in chosen if phase(one) not in ("Succeeded", "Failed")]

    def replicas(self, *states: str) -> list[int]:
        return [one for one in range(self.live) if one != self.leader and self.members[one].pod in states]

    # --- What the operator does

    def reconcile(self, passes: int = 1) -> None:
        for _ in range(passes):
            self.now += timedelta(seconds=5)
            written: set[str] = set()
            for section in plan_cluster(self._cluster()).sections:
                for step in section.steps:
                    if "record the previous data" in step.describe():
                        if step.subject in written:
                            break  # a conflict ends the section
                        written.add(step.subject)
                    self._take(step)
            self._follow()

    def _take(self, step: Step, action: str = "") -> None:
        match step:
            case of_operations.ForOperation():
                spec = self.operations[step.operation]["spec"]
                self._take(step.step, "expiry" if spec["arguments"].get("expired") else spec["action"])
            case of_operations.CreateOperation():
                spec, name = step.manifest["spec"], step.manifest["metadata"]["name"]
                self.request(spec["action"], name, **spec["arguments"])
            case of_operations.NameData():
                self._roll_back(step.patch["metadata"]["annotations"]["initialize"])
            case of_operations.SubmitJob():
                self._submit(step, action)
            case of_operations.RebuildMember() | RecreatePod():
                member = self.members[_ordinal(step.name if isinstance(step, RecreatePod) else step.member)]
                member.pod, member.started = "running" if member.pod == "broken" else member.pod, self.now
            case Switchover():
                self.leader = _ordinal(step.candidate)
            case PatchObject():
                self._patch(step)
            case Delete(kind="PersistentVolumeClaim"):
                self._discard(_ordinal(step.name), action)
                self.members[_ordinal(step.name)] = self._new_member()
            case Delete(kind="PostgresOperation"):
                self.operations.pop(step.name, None)
            case Apply() if step.manifest["kind"] == "StatefulSet":
                self._scale(step.manifest["spec"]["replicas"])

    def _patch(self, step: PatchObject) -> None:
        annotations = step.patch.get("metadata", {}).get("annotations", {})
        if step.kind == "postgresql":
            self.annotations = merged(self.annotations, annotations)
        elif step.kind == "PersistentVolumeClaim":
            member = self.members[_ordinal(step.name)]
            member.marks = merged(member.marks, annotations)
        elif (changed := self.operations.get(step.name)) is not None and step.kind == "PostgresOperation":
            changed |= merged(changed, step.patch)
            if (
                "no member keeps previous data" in changed.get("status", {}).get("message", "")
                and "status" in step.patch
            ):
                kept = (self.members[one].previous for one in range(self.live))
                assert not any(one and not one.confirmed for one in kept), "hidden: a rollback finds no data"

    def _scale(self, replicas: int) -> None:
        for ordinal in range(replicas, self.live):
            self._discard(ordinal, "scale-down")
            if self.deletes_claims:
                del self.members[ordinal]
        for ordinal in range(self.live, replicas):
            self.members.setdefault(ordinal, self._new_member()).pod = "running"
        self.live = replicas

    def _discard(self, ordinal: int, cause: str) -> None:
        """Check that the member's previous data may go."""
        member = self.members[ordinal]
        if (kept := member.previous) is None or kept.confirmed:
            return
        defect = "hidden" if member.pod == "pending" else "unmeant" if cause == "Confirm" else "lost"
        assert kept.is_carried, f"{defect}: {cause} discards the rows {kept.rows} of member {ordinal}"
        assert cause != "Confirm", "unmeant: a confirmation deletes data that is newer than the request"
        assert cause != "Move", f"{defect}: a move ends the rollback period"
        if cause == "expiry":
            assert not self.unfinished("Revert"), "unmeant: the data expires while a rollback waits"
            assert self.now - kept.since > WEEK, "early: the data expires before a week has passed"

    # --- What the pods do

    def _submit(self, step: of_operations.SubmitJob, action: str) -> None:
        member, request = self.members[_ordinal(step.member)], step.request
        if isinstance(step, of_operations.DeletePreviousData):
            self._discard(_ordinal(step.member), action)
            member.previous = None
        elif request.goal is Goal.CHECK:
            self._say(request, Phase.DONE)
        elif request.goal is Goal.CANCEL:
            self.job = None
        elif request.arguments and request.kind != UPGRADE and member.previous is not None:
            self._say(request, Phase.FAILED)
        elif request.arguments:
            self.job = request
            self._say(request, Phase.READY if request.goal is Goal.PREPARE else Phase.STOP)
        elif self.job is not None and request.goal is Goal.PAUSE:
            self.job = msgspec.structs.replace(self.job, goal=Goal.PAUSE)
            self._say(self.job, Phase.STOP)
        elif isinstance(step, of_operations.ExchangeData):
            self.switch()

    def switch(self) -> None:
        """End the job. If it may stop the server, it swaps the data, which it also does by itself after some time."""
        job, self.job = self.job, None
        if job is None or job.goal is Goal.PREPARE:
            return
        leader, old = self.members[self.leader], self.current
        if job.kind == UPGRADE:
            self.current = Data(self._new_identifier(), int(job.arguments["version"]), set(old.rows))
            self.keeper = min(self.replicas("running"), default=-1)
        else:
            self.current, self.keeper = Data(self._new_identifier(), old.version, {0}), -1
            leader.previous = old.copy()
        leader.data, self.switched = self.current, self.now
        self._say(job, Phase.DONE)

    def _roll_back(self, identifier: str) -> None:
        for ordinal in range(self.live) if identifier != self.current.identifier else ():
            member = self.members[ordinal]
            if member.previous and member.previous.identifier == identifier and member.data and member.pod == "running":
                self.current, member.previous = member.previous.copy(), member.data.copy()
                member.data, self.leader, self.keeper, self.switched = self.current, ordinal, -1, self.now
                return

    def _follow(self) -> None:
        """Let the replicas copy the leader. They keep the data from before an upgrade, or from before its rollback."""
        self.members[self.leader].data = self.current
        for ordinal in self.replicas("running", "broken"):
            member = self.members[ordinal]
            old, member.data = member.data, self.current.copy()
            if old is None or old.identifier == self.current.identifier:
                continue
            if member.previous is not None:
                member.previous = old if member.previous.identifier == self.current.identifier else member.previous
            elif old.version > self.current.version or ordinal == self.keeper:
                is_carried = ordinal == self.keeper and old.rows <= self.current.rows
                member.previous = replace(old, rows=set(old.rows), is_carried=is_carried, since=self.switched)

    def _say(self, request: Request, reached: Phase) -> None:
        report = Report(id=request.id, goal=request.goal, phase=reached, message="message", at=self._stamp(self.now))
        self.members[self.leader].report = json.dumps(msgspec.to_builtins(report))

    # --- What the operator sees

    def _cluster(self) -> Cluster:
        spec = {"numberOfInstances": self.desired, "postgresql": {"version": str(self.version)}}
        world = World(
            spec={**spec, "volume": {"size": f"{self.size}Gi"}},
            options=self.options,
            live=self.live,
            metadata={"annotations": self.annotations},
            extra=[ANY, *self.operations.values(), *map(self._claim, self.members)],
        )
        seen = observe([self._pod(one) if one < self.live else ABSENT for one in range(self.live)], world)
        identifiers = {ordinal: one.data.identifier if one.data else "" for ordinal, one in self.members.items()}
        instances = tuple(
            replace(one, status=one.status and replace(one.status, system_identifier=identifiers[one.ordinal]))
            for one in seen.instances
        )
        state = replace(seen.known_state, identifier=self.current.identifier)
        seen, config = replace(seen, instances=instances, patroni_state=state), configuration(**self.options)
        return Cluster(seen, config, context(seen, config), self.now)

    def _pod(self, ordinal: int) -> One:
        member = self.members[ordinal]
        if member.pod == "pending" or member.data is None:
            return STARTING
        annotations = {"pgherd.io/upgrade": member.report} if member.report else {}
        if (kept := member.previous) is not None:
            report = {"version": str(kept.version), "identifier": kept.identifier}
            annotations["pgherd.io/former-data"] = json.dumps(
                report | ({"superseded": "true"} if kept.is_carried else {})
            )
        role = (
            LEADER
            if ordinal == self.leader
            else REPLICA.but(state="start failed" if member.pod == "broken" else "streaming")
        )
        return role.but(version=str(member.data.version), annotations=annotations, postmaster=str(member.started))

    def _claim(self, ordinal: int) -> dict[str, Any]:
        member = self.members[ordinal]
        made = claim(f"pgdata-acid-demo-{ordinal}", f"{member.size}Gi")
        made["spec"]["volumeName"] = f"pv-{member.uid}"
        created = self._stamp(member.created)
        made["metadata"] |= {"uid": f"claim-{member.uid}", "annotations": member.marks, "creationTimestamp": created}
        return made

    def _new_member(self) -> Member:
        return Member(next(self._numbers), self.size, self.now)

    def _new_identifier(self) -> str:
        return str(int(self.now.timestamp()) << 32 | next(self._numbers))

    @staticmethod
    def _stamp(time: datetime) -> str:
        return time.strftime("%Y-%m-%dT%H:%M:%SZ")


def phase(request: dict[str, Any]) -> str:
    return str(request.get("status", {}).get("phase", ""))


def _ordinal(name: str) -> int:
    return int(name.rpartition("-")[2])

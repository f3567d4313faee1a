"""The whole operator in one process, on a localkube whose pods have no processes.

The operator, localkube's API server, the StatefulSet controller, claims and garbage collection are real. The node and
Patroni are stand-ins (``kubelet.py``, ``patroni.py``). Where roles matter, the pods lead to a real
PostgreSQL (``database.py``). Otherwise ``enable_database_access`` is off. The operator's delays are fifty times
shorter, and it skips leader election.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import math
from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

from localkube.api import Object, Status
from localkube.cluster import Cluster
from localkube.controllers import claims, deployment, garbage, statefulset
from localkube.faults import Action, Rule
from pgherd.act.clients import Clients
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.crd import crds
from pgherd.facts.key import Key
from pgherd.history.ledger import Ledger
from pgherd.history.pages import history_of, load
from pgherd.kube.budget import Budget
from pgherd.kube.caches import Caches, Scope
from pgherd.kube.client import connect
from pgherd.kube.events import Recorder
from pgherd.kube.informer import Timing
from pgherd.kube.lease_guard import LeaseGuard
from pgherd.kube.queue import Priority, Queue, work
from pgherd.kube.resources import CHILDREN, POSTGRES_OPERATIONS, POSTGRESQLS
from pgherd.main import assemble, owned_by
from pgherd.observe.named_objects import NamedObjectsReader
from pgherd.observe.observer import Observer
from pgherd.observe.surroundings import Surroundings
from pgherd.planning.passes import session
from tests.pgherd.desired.contexts import configuration
from tests.system.crash.deaths import Meeting
from tests.system.crash.kubelet import Kubelet
from tests.system.crash.patroni import Group
from tests.system.crash.programs import Programs
from tests.system.crash.watcher import RESOURCES, Watcher

DEADLINE = 60.0
HURRY = 0.02
HURRIED_TIMING = Timing(first_backoff=0.02, longest_backoff=0.2, heartbeats=Timing.heartbeats * HURRY)
"""With the usual pause between reads, a run could seem finished while an event still waits for the operator."""
NAME = "acid-demo"
OPERATIONS = "postgresoperations.pgherd.io"
KINDS = (
    RESOURCES,
    "pods",
    "services",
    "configmaps",
    "secrets",
    "persistentvolumeclaims",
    "statefulsets.apps",
    "deployments.apps",
    "poddisruptionbudgets.policy",
    "serviceaccounts",
    "rolebindings.rbac.authorization.k8s.io",
)


class HurriedQueue(Queue[Key]):
    """The queue with its pauses shortened."""

    def add_after(self, key: Key, seconds: float, priority: Priority = Priority.RESYNC) -> None:
        super().add_after(key, seconds * HURRY, priority)


@dataclass
class Stage:
    """One API server for many runs, each in a namespace of its own."""

    cluster: Cluster
    kubelet: Kubelet
    watcher: Watcher
    kubeconfig: Path
    runs: int = 0

    def run(self, **options: Any) -> Run:
        self.runs += 1
        made = Run(self, f"run-{self.runs}", configuration(**{"enable_database_access": False, **options}))
        self.cluster.api.create("namespaces", {"metadata": {"name": made.namespace}})
        return made


@contextlib.asynccontextmanager
async def stage(home: Path) -> AsyncIterator[Stage]:
    kubelet = Kubelet()
    watcher = Watcher(kubelet)
    cluster = Cluster(home / "localkube")
    cluster.runners = (
        kubelet.run,
        watcher.run,
        statefulset.run,
        deployment.run,
        garbage.run,
        partial(claims.run, home=home),
    )
    cluster.node = Programs(kubelet)
    async with cluster:
        for definition in crds():
            cluster.api.create("customresourcedefinitions.apiextensions.k8s.io", dict(definition))
        cluster.write_kubeconfig(home / "kubeconfig")
        yield Stage(cluster, kubelet, watcher, home / "kubeconfig")


@dataclass
class Run:
    """One cluster under one operator at a time."""

    stage: Stage
    namespace: str
    config: OperatorConfiguration
    meeting: Meeting | None = None
    starts: int = 0
    queue: HurriedQueue | None = None
    caches: Caches | None = None
    disturbed: list[Rule] = field(default_factory=list)
    stale: list[Rule] = field(default_factory=list)
    timing: Timing = HURRIED_TIMING

    # --- actions of a user

    def create(self, **spec: Any) -> None:
        body = {
            "metadata": {"name": NAME, "namespace": self.namespace},
            "spec": {
                "teamId": "acid",
                "numberOfInstances": 2,
                "volume": {"size": "1Gi"},
                "postgresql": {"version": "18"},
                "users": {"app": []},
                "patroni": {"synchronous_mode": False},  # the stand-in for Patroni chooses no synchronous standby
                "enableServerCertificate": False,
                **spec,
            },
        }
        self.stage.cluster.api.create(RESOURCES, body)

    def change(self, **spec: Any) -> None:
        self.stage.cluster.api.patch(RESOURCES, self.namespace, NAME, {"spec": spec})

    def delete(self) -> None:
        self.stage.cluster.api.delete(RESOURCES, self.namespace, NAME)

    def ask(self, action: str, **arguments: str) -> None:
        """Request an operation by creating its resource."""
        spec = {"cluster": NAME, "action": action, "arguments": arguments}
        metadata = {"name": "wish", "namespace": self.namespace}
        self.stage.cluster.api.create(OPERATIONS, {"metadata": metadata, "spec": spec})

    def operation(self) -> Mapping[str, Any]:
        """Return the status of that operation."""
        request = self.stage.cluster.api.get(OPERATIONS, self.namespace, "wish")
        return {"phase": "", **request.get("status", {})}

    def lead(self, name: str) -> None:
        """Simulate a failover by Patroni."""
        self.group.leader = name
        self.group.timeline += 1
        self.stage.kubelet.label(self.group)

    # --- faults of the API server and the network

    def disturb(self, action: Action, **fields: Any) -> None:
        """Add a fault that lasts for the rest of the run."""
        self.disturbed.append(Rule(action, verb="watch", namespace=self.namespace, **fields))

    def often(self) -> None:
        """List everything twice a second instead of once an hour."""
        self.timing = replace(self.timing, relist=0.5)

    def revision(self) -> int:
        return max(int(one["metadata"]["resourceVersion"]) for kind in KINDS for one in self.list(kind))

    def forget(self) -> None:
        """Remove the cluster, so that later runs have fewer objects to watch."""
        for kind in KINDS:
            for one in self.list(kind):
                where = (self.namespace, one["metadata"]["name"])
                with contextlib.suppress(Status):
                    self.stage.cluster.api.delete(kind, *where, grace=0)

    # --- the operator

    async def operate(self, done: Callable[[], bool], what: str = "", at: int = 0, stale: int = 0) -> list[str]:
        """Run an operator until ``done`` and idle, interrupt effect call ``at``, and return the counted effects.

        A dead operator is restarted without any state. With ``stale``, its first lists show that revision. Raises
        AssertionError if the run does not finish.
        """
        faults = self.stage.cluster.faults
        faults.clear()
        self.meeting = Meeting.plan(faults, what, at)
        self.stale = [Rule("stale", verb="list", namespace=self.namespace, revision=stale, times=11)] if stale else []
        try:
            async with asyncio.timeout(DEADLINE):
                if await self._incarnation(done):
                    return self.meeting.effects
                assert await self._incarnation(done), "it died twice"
        except TimeoutError:
            raise AssertionError(f"{what} {at}: not done after {DEADLINE} s: {self.state()}") from None
        return self.meeting.effects

    async def _incarnation(self, done: Callable[[], bool]) -> bool:
        """Run one operator. True if it finished, False if it died."""
        assert self.meeting is not None
        self.starts += 1
        self.queue = self.caches = None
        met = [] if self.meeting.dead.is_set() else [self.meeting]
        self.stage.cluster.faults.rules[:] = [*met, *self.stale, *self.disturbed]
        interrupt = self.meeting.patroni if not self.meeting.dead.is_set() else lambda _: ""
        self.stage.kubelet.patroni.interrupt = interrupt
        if self.stage.kubelet.database is not None:
            self.stage.kubelet.database.interrupt = interrupt
        already = self.meeting.dead.is_set()
        operator = asyncio.create_task(self._operator())
        dying = asyncio.create_task(self.meeting.dead.wait())
        finished = asyncio.create_task(self._finished(done))
        watched = [operator, finished] if already else [operator, finished, dying]
        try:
            await asyncio.wait(watched, return_when=asyncio.FIRST_COMPLETED)
            if operator.done():
                await operator
            return finished.done() and not finished.cancelled() and finished.exception() is None
        finally:
            for task in (finished, dying, operator):
                task.cancel()
            await asyncio.gather(finished, dying, operator, return_exceptions=True)

    async def _operator(self) -> None:
        kube = await connect(self.stage.kubeconfig, budget=Budget(rate=2000, burst=2000))
        try:
            async with session() as http:
                self.caches = caches = Caches(
                    self.config.kubernetes.cluster_name_label, (POSTGRESQLS, *CHILDREN, POSTGRES_OPERATIONS)
                )
                guard = LeaseGuard()
                guard.open_until(math.inf)
                writing = kube.guarded(guard, caches)
                recorder = Recorder(writing)
                observer = Observer(
                    caches, http, Surroundings(kube), NamedObjectsReader(kube, self.namespace), kube.learned
                )
                self.queue = HurriedQueue()
                controller = assemble(
                    observer, Clients(writing, http), recorder, self.config, owned_by(""), queue=self.queue
                )
                scope = Scope((self.namespace,), children_label=caches.label)
                async with asyncio.TaskGroup() as group:
                    group.create_task(caches.run(kube, controller.on_change, scope, self.timing))
                    await caches.synced()
                    group.create_task(recorder.run())
                    group.create_task(controller.dead_leaders.run())
                    group.create_task(work(controller.queue, controller.reconcile, 4))
        finally:
            await kube.close()

    async def _finished(self, done: Callable[[], bool]) -> None:
        """Wait until the end is reached and nothing is due for a while."""
        while True:
            await asyncio.sleep(0.02)
            queue = self.queue
            if queue is None or not done() or len(queue) or queue.busy or queue.later:
                continue
            before = self._versions()
            await asyncio.sleep(0.1)
            if done() and before == self._versions() and not (len(queue) or queue.busy):
                return

    # --- observed state

    def settled(self) -> bool:
        """True if the resource reports the desired state."""
        resource = self.find(RESOURCES, NAME)
        status = (resource or {}).get("status") or {}
        states = {one["type"]: one["status"] for one in status.get("conditions") or ()}
        desired = resource["spec"]["numberOfInstances"] if resource and not resource["spec"].get("hibernated") else 0
        return (
            resource is not None
            and status.get("PostgresClusterStatus") == "Running"
            and status.get("observedGeneration") == resource["metadata"]["generation"]
            and states.get("Progressing") == "False"
            and states.get("Degraded") == "False"
            and len(self.members()) == desired
        )

    def settled_again(self) -> Callable[[], bool]:
        """True if the cluster is settled after a pass, and the operator's caches are current."""

        def done() -> bool:
            return self._caught_up() and self.settled()

        return done

    def _caught_up(self) -> bool:
        """True if the operator's cache shows the present resource."""
        known = self.caches.get(POSTGRESQLS, self.namespace, NAME) if self.caches is not None else None
        resource = self.find(RESOURCES, NAME)
        versions = (known and known.metadata.resource_version, resource and resource["metadata"]["resourceVersion"])
        return versions[0] == versions[1]

    def gone(self) -> bool:
        """True if the resource and all objects with its label are deleted."""
        labelled = {"cluster-name": NAME}
        kinds = [kind for kind in KINDS if kind != RESOURCES]
        api = self.stage.cluster.api
        return self.find(RESOURCES, NAME) is None and not any(
            api.list(kind, self.namespace, labels=labelled) for kind in kinds
        )

    @property
    def resource(self) -> Object:
        return self.stage.cluster.api.get(RESOURCES, self.namespace, NAME)

    def find(self, kind: str, name: str) -> Object | None:
        try:
            return self.stage.cluster.api.get(kind, self.namespace, name)
        except Status:
            return None

    def members(self) -> list[Object]:
        """Return the database pods. Pooler pods have random names."""
        return [one for one in self.list("pods") if "connection-pooler" not in one["metadata"]["labels"]]

    def list(self, kind: str) -> list[Object]:
        return self.stage.cluster.api.list(kind, self.namespace)

    @property
    def group(self) -> Group:
        return self.stage.kubelet.groups[self.namespace, NAME]

    def picture(self, twice: str = "") -> dict[str, str]:
        """Return path → JSON value for all fields of all objects.

        Values that may differ between runs are omitted: identities, times, addresses, passwords and the leader.
        So is the history's second line for the step ``twice``.
        """
        found: dict[str, str] = {}
        for kind in KINDS:
            for one in self.members() if kind == "pods" else self.list(kind):
                _flatten(f"{kind}/{one['metadata']['name']}", _comparable(kind, one, twice), found)
        resource = self.find(RESOURCES, NAME)
        uid = resource["metadata"]["uid"] if resource else "none"
        return {path: text.replace(uid, "UID").replace(self.namespace, "NAMESPACE") for path, text in found.items()}

    def state(self) -> str:
        resource = self.find(RESOURCES, NAME) or {}
        queue = self.queue
        waiting = (len(queue), queue.busy, queue.later) if queue is not None else ()
        pods = {one["metadata"]["name"]: one["metadata"]["labels"].get("spilo-role") for one in self.list("pods")}
        return f"{resource.get('status')} {pods} queue {waiting} effects {self.meeting and len(self.meeting.effects)}"

    def _versions(self) -> tuple[Any, ...]:
        return tuple(one["metadata"]["resourceVersion"] for kind in KINDS for one in self.list(kind))


def _flatten(path: str, value: Any, found: dict[str, str]) -> None:
    if isinstance(value, Mapping) and value:
        for key, below in value.items():
            _flatten(f"{path}.{key}", below, found)
    elif "pgherd.io/" in path or "controller-revision-hash" in path or "last-major-upgrade" in path:
        found[path] = "a digest"  # these contain the run's names or a time
    else:
        found[path] = json.dumps(value, sort_keys=True)


_IDENTITY = ("uid", "resourceVersion", "creationTimestamp", "generation", "managedFields", "namespace", "selfLink")


def _comparable(kind: str, found: Object, twice: str) -> Object:
    metadata = {key: value for key, value in found["metadata"].items() if key not in _IDENTITY}
    owners = metadata.get("ownerReferences") or []
    metadata["ownerReferences"] = [{key: one[key] for key in ("kind", "name")} for one in owners]
    shown = {**found, "metadata": metadata}
    if kind == "pods":
        labels = {key: value for key, value in metadata["labels"].items() if key != "spilo-role"}
        annotations = {key: value for key, value in metadata["annotations"].items() if key != "status"}
        return {"metadata": {**metadata, "labels": labels, "annotations": annotations}, "spec": _pod_spec(found)}
    if kind == "configmaps" and found["metadata"]["name"] == history_of(NAME):
        return {"metadata": metadata, "history": _told(load(found["data"]), twice)}
    if kind == "secrets":
        return {"metadata": metadata, "keys": sorted(found.get("data") or ())}
    if kind == RESOURCES:
        conditions = (found.get("status") or {}).get("conditions") or []
        told = {one["type"]: (one["status"], one["reason"]) for one in conditions}
        told.pop("ReplicaService", None)  # follows the role labels, which are not compared either
        told.pop("Replicating", None)  # follows the members' streams
        return {"metadata": metadata, "spec": found["spec"], "conditions": told}
    if kind in ("statefulsets.apps", "deployments.apps"):
        shown.pop("status", None)
    if kind == "persistentvolumeclaims":
        return {"metadata": metadata, "size": found["spec"]["resources"]}
    if kind == "services":
        shown["spec"] = {key: value for key, value in found["spec"].items() if not key.startswith("clusterIP")}
    return shown


def _told(record: Ledger, twice: str) -> list[Any]:
    """The recorded steps and their reasons: each step once, despite any crashes.

    The end of a creation's last step may be unwritten. If the next change plans the same step, it takes it over.
    """
    told: list[Any] = [
        [
            [cause.origin for cause in entry.causes],
            _merged([step.what for step in entry.steps if step.ended or entry.ended is None], twice),
            entry.ended is not None or not any(step.noticeable for step in entry.steps),  # quiet ends are written late
        ]
        for entry in record.entries
    ]
    if len(told) > 1:
        told[0][1] = [step for step in told[0][1] if step != f"apply StatefulSet/{NAME}"]
    return told


def _merged(steps: list[str], twice: str) -> list[str]:
    if steps.count(twice) == 2:
        steps.remove(twice)
    return sorted(steps)


def _pod_spec(pod: Object) -> Mapping[str, Any]:
    return {key: value for key, value in pod["spec"].items() if key not in ("nodeName",)}


def passwords(run: Run) -> dict[str, str]:
    """Secret → password."""
    held = {one["metadata"]["name"]: one.get("data") or {} for one in run.list("secrets")}
    return {name: base64.b64decode(data["password"]).decode() for name, data in held.items() if "password" in data}

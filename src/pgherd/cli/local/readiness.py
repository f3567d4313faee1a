"""Waits until every local cluster matches its manifest, and shows the members' progress."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.cli.local.crash_loops import FailurePeriod, MemberWatch
from pgherd.cli.local.home import Home
from pgherd.cli.local.progress import ProgressStep, Steps
from pgherd.cli.local.session import local_session
from pgherd.client.objects import at_path
from pgherd.client.session import Session
from pgherd.client.views.members import NO_MEMBERS, MemberRow, Members, read_members
from pgherd.client.views.poolers import PoolerRow, read_poolers
from pgherd.conditions.names import Reason
from pgherd.errors import LocalError, Overloaded, PatroniError, Unreachable
from pgherd.facts.members import MemberRole
from pgherd.fields.stops import Stop, stop_of
from pgherd.kube.resources import POSTGRESQLS
from pgherd.patroni.reader import read_member

READY_WITHIN = 300.0
POOLERS_WITHIN = 20.0
"""Extra seconds to wait for poolers. PgBouncer may need a download, and the database works without it."""
STANDBY_WITHIN = 60.0
"""Extra seconds to wait for a synchronous standby. Without one, no replica replaces a dead primary."""
MISSING_WITHIN = 30.0
"""Seconds for the operator to notice a new object. Its report of a missing one may date from before this command."""
PAUSE = 0.25
FAILED = ("CreateFailed", "UpdateFailed", "SyncFailed", "Invalid")


@dataclass(frozen=True)
class LocalCluster:
    """One cluster as last seen."""

    resource: Mapping[str, Any]
    members: Members = NO_MEMBERS
    poolers: tuple[PoolerRow, ...] = ()
    confirmed: bool = False
    """True if each member has confirmed its row. After a power failure, the rows still show the earlier state."""

    @property
    def name(self) -> str:
        return str(self.resource["metadata"]["name"])

    @property
    def namespace(self) -> str:
        return str(self.resource["metadata"]["namespace"])

    @property
    def desired(self) -> int:
        return 0 if self.stop else int(self.resource["spec"].get("numberOfInstances") or 0)

    @property
    def stop(self) -> Stop | None:
        return stop_of(self.name, self.resource["spec"])

    @property
    def summary(self) -> str:
        return str((self.resource.get("status") or {}).get("PostgresClusterStatus", ""))

    def condition(self, kind: str) -> Mapping[str, Any]:
        """One condition, empty when there is none yet."""
        conditions = (self.resource.get("status") or {}).get("conditions") or ()
        return next((condition for condition in conditions if condition["type"] == kind), {})

    @property
    def refused(self) -> str:
        """The reason why the manifest was rejected, or an empty string."""
        validity = self.condition("ConfigurationValid")
        return str(validity.get("message", "")) if validity.get("status") == "False" else ""

    @property
    def missing(self) -> str:
        """What the user must supply before a member can start, or an empty string."""
        ready = self.condition("Ready")
        return str(ready.get("message", "")) if ready.get("reason") == Reason.OBJECT_MISSING else ""

    @property
    def ready(self) -> bool:
        """True if both status and members are ready. The status alone may date from before a shutdown."""
        ready = self.condition("Ready")
        current = ready.get("observedGeneration") == self.resource["metadata"].get("generation")
        all_follow = len(self.members.rows) == self.desired and self.confirmed and self.members.leader is not None
        is_complete = self.summary == "Running" or self._lacks_only_poolers
        return is_complete and ready.get("status") == "True" and current and all_follow

    @property
    def _lacks_only_poolers(self) -> bool:
        """True if roles and databases exist, and starting poolers keep the summary at ``Creating``."""
        is_in_sync = self.condition("InSync").get("status") == "True"
        return self.summary == "Creating" and is_in_sync and any(pooler.starting for pooler in self.poolers)

    @property
    def lacks_standby(self) -> bool:
        """True while the commits of a ready synchronous cluster wait for none of its replicas."""
        leader = self.members.leader
        if not self.ready or self.desired < 2 or leader is None or leader.role == MemberRole.STANDBY_LEADER:
            return False
        is_chosen = any(row.role in (MemberRole.SYNC_STANDBY, MemberRole.QUORUM_STANDBY) for row in self.members.rows)
        is_synchronous = at_path(self.resource, ".spec.patroni.synchronous_mode") is not False
        return is_synchronous and bool(leader.trouble or not is_chosen)

    @property
    def settled(self) -> bool:
        """True if waiting is pointless. Only poolers that are starting for the first time are awaited."""
        lacks_pooler = self.ready and any(pooler.starting for pooler in self.poolers)
        return self.serving and not lacks_pooler and not self.lacks_standby

    @property
    def serving(self) -> bool:
        """Like :attr:`settled`, but ignores poolers and the synchronous standby."""
        return self.ready or self.desired == 0 or bool(self.refused)

    def describe(self) -> str:
        """Summarize the state in one line."""
        if self.refused:
            return f"{self.name} cannot be created: {self.refused}"
        if self.stop:
            return f"{self.name} {self.stop.state}"
        if self.missing:
            return f"{self.name} cannot start: {self.missing}"
        if self.settled and self.ready:
            return f"{self.name} is ready"
        rows = [" ".join(filter(None, (row.name, row.role, _state(row)))) for row in self.members.rows]
        rows += [f"{row.name} {row.pods} {row.note}".strip() for row in self.poolers]
        state = ", ".join(rows) or self.summary or "waiting for the operator"
        failed = self.condition("Degraded").get("message", "") if self.summary in FAILED else ""
        return f"{self.name}: {state}" + (f" ({failed})" if failed else "")


def _state(row: MemberRow) -> str:
    """The state to show. A member without a role is starting, whatever Patroni reports."""
    state = "copying data" if row.state == "creating replica" else row.state
    return row.trouble or (state if row.role else "starting")


def _follows(row: MemberRow) -> bool:
    """True for a healthy leader or streaming replica. Other replicas have not found their primary yet."""
    return row.healthy and (row.leads or row.state == "streaming")


async def _confirms(row: MemberRow) -> bool:
    """True if the member's own Patroni says now that it leads or streams, as its row does."""
    try:
        status = await read_member(row.address)
    except (PatroniError, Unreachable):
        return False
    has_role = status.role in ("primary", "standby_leader") if row.leads else status.streams
    return status.state == "running" and has_role


async def await_ready(home: Home, steps: Steps) -> list[LocalCluster]:
    """Wait until every cluster has settled, and return them.

    Raises LocalError if a member keeps crashing or lacks an object, or after :data:`READY_WITHIN` seconds.
    """
    loop = asyncio.get_running_loop()
    async with local_session(home) as session:
        crashes = MemberWatch(session.kube)
        with steps.step("Members") as step:
            begun = loop.time()
            waiting_for_user = FailurePeriod()
            clusters: list[LocalCluster] = []
            served: float | None = None
            while loop.time() < begun + READY_WITHIN:
                try:
                    clusters = await _clusters(session)
                except (Unreachable, Overloaded) as error:
                    step.tell(str(error))
                else:
                    _tell(step, clusters)
                    late = [cluster for cluster in clusters if not cluster.serving]
                    for cluster in late:
                        await crashes.check(cluster.name, cluster.members)
                    needs_user = bool(late) and all(cluster.missing for cluster in late)
                    if waiting_for_user.duration(is_failing=needs_user) > MISSING_WITHIN:
                        break
                    served = None if late else served or loop.time()
                    extra = STANDBY_WITHIN if any(cluster.lacks_standby for cluster in clusters) else POOLERS_WITHIN
                    if all(cluster.settled for cluster in clusters) or (
                        served is not None and loop.time() > served + extra
                    ):
                        return clusters
                await asyncio.sleep(PAUSE)
            raise _late(home, clusters, loop.time() - begun)


def _late(home: Home, clusters: list[LocalCluster], seconds: float) -> LocalError:
    late = [cluster for cluster in clusters if not cluster.settled]
    states = "; ".join(cluster.describe() for cluster in late) or "the API server does not answer"
    more = f"pgherd status {late[0].name}, pgherd logs {late[0].name}, or see " if late else "see "
    where = f"{more}{home.log('operator')}"
    return LocalError(f"not ready after {seconds:.0f} s: {states}. The operator keeps trying. Details: {where}")


async def _clusters(session: Session) -> list[LocalCluster]:
    clusters = []
    for resource in await session.kube.list(POSTGRESQLS.whole()):
        place = Session(session.kube, resource["metadata"]["namespace"])
        name = resource["metadata"]["name"]
        # This runs four times a second, and most clusters have no pooler.
        asks = any("onnectionPooler" in field for field in resource["spec"])
        poolers = await read_poolers(place, name) if asks else ()
        members = await read_members(place, name)
        confirmed = all(map(_follows, members.rows)) and all(await asyncio.gather(*map(_confirms, members.rows)))
        clusters.append(LocalCluster(resource, members, poolers, confirmed))
    return clusters


def _tell(step: ProgressStep, clusters: list[LocalCluster]) -> None:
    done = sum(cluster.settled for cluster in clusters)
    fraction = done / len(clusters) if len(clusters) > 1 else None
    step.tell("; ".join(cluster.describe() for cluster in clusters) or "no cluster yet", fraction)

"""The result of ``pgherd status``, which the console's Overview also shows."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime

from pgherd.client.objects import age
from pgherd.client.recovery.expiry import TemporaryClone
from pgherd.client.results.resources import Condition, Tenant, TunedParameter
from pgherd.client.views.members import MemberRow
from pgherd.client.views.poolers import PoolerRow
from pgherd.facts.objects.templates import ListedTemplate
from pgherd.fields.audit import Audit
from pgherd.fields.operation_stages import stage_of


@dataclass(frozen=True)
class Version:
    """The version of PostgreSQL. The running one is None if it is unknown."""

    declared: int | None
    """The major version in the manifest."""
    major: int | None = None
    minor: int | None = None

    def describe(self, *, with_minor: bool = True) -> str:
        if self.major is None:
            return str(self.declared or "")
        running = f"{self.major}.{self.minor}" if with_minor else str(self.major)
        return running if self.major == self.declared else f"{running} (the manifest says {self.declared})"


@dataclass(frozen=True)
class OperationRow:
    """A ``PostgresOperation``."""

    name: str
    action: str
    is_check: bool
    """True if it only checks the action."""
    phase: str | None
    """None until an operator has seen it."""
    stage: str | None
    """Set while an operation with several stages runs."""
    message: str
    created_at: datetime | None

    @property
    def age(self) -> str:
        return age(self.created_at)

    @property
    def title(self) -> str:
        return f"{self.action}, check" if self.is_check else self.action

    @property
    def is_irreversible(self) -> bool:
        """True while it runs after its point of no return."""
        return self.stage is not None and stage_of(self.action, self.stage).is_irreversible

    @property
    def progress(self) -> str:
        return f"{self.phase} ({self.stage})" if self.stage else self.phase or "not seen by an operator yet"


@dataclass(frozen=True)
class ServiceRow:
    """A Service. A headless one has no ``addresses``; those of a load balancer follow the cluster IP."""

    name: str
    type: str
    addresses: tuple[str, ...]
    ports: tuple[int, ...]


@dataclass(frozen=True)
class EventRow:
    """A Kubernetes event of the cluster, at the last ``time`` that it occurred."""

    time: datetime | None
    type: str
    reason: str
    message: str


@dataclass(frozen=True)
class ClusterStatus:
    """One cluster. ``conditions``, ``tuning``, ``templates`` and ``tenants`` are those of its resource's status."""

    namespace: str
    name: str
    state: str | None = None
    """``PostgresClusterStatus``, such as Running. None until an operator has seen the cluster."""
    is_stopped: bool = False
    generation: int | None = None
    observed_generation: int | None = None
    """The conditions describe this generation of the manifest."""
    unprocessed: str = ""
    """Set if that is not the current generation."""
    notice: str = ""
    """A deletion, creation, outage or slowness that is going on."""
    held_back: str = ""
    """The change that waits for the user or for a maintenance window."""
    team: str = ""
    created_at: datetime | None = None
    deleted_at: datetime | None = None
    switchover_at: datetime | None = None
    """The time of a switchover that is scheduled in Patroni."""
    version: Version = Version(None)
    audit: Audit = field(default_factory=Audit)
    volume_size: str = ""
    """The quantity in the manifest. The members report their real disks."""
    temporary_clone: TemporaryClone | None = None
    desired_members: int | None = None
    members: tuple[MemberRow, ...] = ()
    members_unasked: str | None = None
    """The reason why Patroni was not asked. The members' reports are then a few seconds old."""
    conditions: tuple[Condition, ...] = ()
    operations: tuple[OperationRow, ...] = ()
    """All unfinished and the last finished ones, newest first."""
    poolers: tuple[PoolerRow, ...] = ()
    services: tuple[ServiceRow, ...] = ()
    events: tuple[EventRow, ...] = ()
    tuning: tuple[TunedParameter, ...] = ()
    templates: tuple[ListedTemplate, ...] = ()
    tenants: tuple[Tenant, ...] = ()
    not_seen: tuple[str, ...] = ()
    """Parts that the user may not read."""

    @property
    def standby_data(self) -> str:
        """The age of a standby cluster's data, in words. Empty for other clusters."""
        return next((row.data for row in self.members if row.leads), "")

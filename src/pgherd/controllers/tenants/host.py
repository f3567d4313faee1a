"""The result of a cluster's pass that its tenants need."""

from __future__ import annotations

from dataclasses import dataclass, field

from pgherd.api import quantity
from pgherd.desired.context import Context
from pgherd.desired.tenants.offer import Offer, offer_of
from pgherd.facts.certificates import ServerIdentity
from pgherd.facts.databases.template_facts import Storage
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.tenants import Answer, TenantReason
from pgherd.facts.reports.data_volume import data_volume
from pgherd.facts.reports.inspection import inspection
from pgherd.facts.reports.replication_reports import replication_report
from pgherd.facts.unknown import Unknown
from pgherd.kube.caches import Caches
from pgherd.kube.resources import POSTGRES_OPERATIONS, POSTGRESQLS
from pgherd.plan.pair.observation import has_second_writer
from pgherd.planning.passes import PlannedPass, is_deleting
from pgherd.postgres.connection import Address


@dataclass(frozen=True)
class Host:
    """A cluster with a usable manifest."""

    resource: PostgresqlResource
    offer: Offer
    address: Address | Unknown
    """The primary, or why there is none to write to."""
    started: str = ""
    """The primary's start time. A restore can replace the data at the same address."""
    digest: str = ""
    """The primary's digest of its catalogs. Other images report none."""
    is_importing: bool = False
    standby_leader: Address | None = None
    """The server from which a standby cluster's tenants are listed."""
    has_second_writer: bool = False
    """True if the other cluster of a pair accepts writes too."""
    primary: str = ""
    """The name of the primary's pod."""
    storage: Storage = field(default_factory=Storage)

    def with_warning(self, answer: Answer) -> Answer:
        """Warn a served tenant of a second writer. Tenants cannot read the cluster's status."""
        if not self.has_second_writer or answer.reason is not TenantReason.AVAILABLE:
            return answer
        warning = (
            f"cluster {self.offer.cluster} and the other cluster of its pair both accept writes, so the rows of one "
            "will be given up. Ask the cluster's owner which one to use"
        )
        return Answer(answer.reason, "; ".join(filter(None, (warning, answer.message))))

    def is_current(self, caches: Caches) -> bool:
        """False if the manifest has changed since. Its pass will bring another host."""
        seen, now = self.resource.metadata, caches.get(POSTGRESQLS, *self.offer.cluster)
        return now is not None and (now.metadata.uid, now.metadata.generation) == (seen.uid, seen.generation)

    def pause(self, caches: Caches) -> str:
        """Return why no database may be created or changed now. An operation may have begun since the pass."""
        cluster = self.offer.cluster
        for operation in caches.children(POSTGRES_OPERATIONS, cluster):
            if operation.is_running and operation.kind.replaces_data:
                return f"cluster {cluster} is running the operation {operation.spec.action}"
        return f"cluster {cluster} is importing databases, until spec.import is removed" if self.is_importing else ""


def host_of(planned: PlannedPass, *, access: bool) -> Host | Unknown:
    """Return the host, or why the cluster is none. ``access`` is the option ``enable_database_access``."""
    observed, context = planned.observed, planned.context
    if context is None or observed.resource is None:
        problem = "is being deleted" if is_deleting(observed) else "has an error, which its owner finds in its status"
        return Unknown(f"cluster {observed.key} {problem}")
    leader, identity = observed.leader, observed.named.certificate
    report = inspection(leader.member) if leader else None
    replication = replication_report(leader.member) if leader else None
    address = planned.database if leader is not None and leader.is_healthy else None
    obstacles = {
        "has an operator without enable_database_access": not access,
        "is hibernated, or has no members": not planned.desired_members,
        "is a standby": context.is_standby,
        "has no primary": address is None,
    }
    obstacle = next((text for text, applies in obstacles.items() if applies), "")
    return Host(
        resource=observed.resource,
        offer=offer_of(context, identity.authorities if isinstance(identity, ServerIdentity) else ""),
        address=address if address and not obstacle else Unknown(f"cluster {observed.key} {obstacle}"),
        started=leader.started_at if leader else "",
        digest=report.catalogs if report else "",
        is_importing=context.postgresql.spec.import_ is not None,
        standby_leader=address if access and context.is_standby else None,
        has_second_writer=has_second_writer(observed) or bool(replication and replication.second_writer),
        primary=leader.name if leader else "",
        storage=_storage(planned, context),
    )


def _storage(planned: PlannedPass, context: Context) -> Storage:
    """Return the primary's volume. If its image reports none, only the requested size and the copies count."""
    leader, has_replicas = planned.observed.leader, (planned.desired_members or 0) > 1
    if (volume := data_volume(leader.member if leader else None)) is None:
        return Storage(size=int(quantity.parse(context.postgresql.spec.volume.size)), has_replicas=has_replicas)
    size = volume.size * 2**20
    return Storage(size=size, used=size * volume.used // 100, has_replicas=has_replicas)

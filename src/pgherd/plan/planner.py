"""Computes a plan from the observed and the desired state. The same input always gives the same plan.

:data:`CONCERNS` lists everything that is planned, in execution order, with its dependencies. A concern is a function
from the cluster to steps and blocked changes. If its objects cannot be built from the manifest, it reports only that
error. The concerns that need it are skipped, and the others continue.

A concern needs another only if continuing without it would lose data, cause an outage or record something false. A
comment explains each dependency. Dependencies between SQL statements are declared on the steps
(:mod:`pgherd.plan.databases.sql_steps`).

The concerns that can disturb clients take their steps from :mod:`pgherd.plan.disturbance`, which sets their precedence.
No concern's step enters the plan if it endangers the last copy of the data (:mod:`pgherd.plan.releases`), or
takes what is a tenant's (:mod:`pgherd.plan.databases.tenant_protection`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from pgherd.errors import ManifestError
from pgherd.plan.apply import plan_adopted, plan_endpoints, plan_services
from pgherd.plan.children.additional_services import plan_additional_services
from pgherd.plan.children.backup_jobs import plan_backup_proof, plan_logical_backup
from pgherd.plan.children.client_certificates import plan_client_certificates
from pgherd.plan.children.disruption_budgets import plan_disruption
from pgherd.plan.children.event_streams import plan_event_streams
from pgherd.plan.children.finished_jobs import plan_finished_jobs
from pgherd.plan.children.network_policy import plan_network_policy
from pgherd.plan.children.obsolete import plan_obsolete
from pgherd.plan.children.server_certificate import plan_server_certificate
from pgherd.plan.children.service_account import plan_account_role, plan_service_account
from pgherd.plan.cluster import Cluster
from pgherd.plan.databases.connection_keys import plan_connection_keys
from pgherd.plan.databases.databases import plan_databases
from pgherd.plan.databases.departed_users import plan_departed_users
from pgherd.plan.databases.grants import plan_grants
from pgherd.plan.databases.initialization import plan_initialization
from pgherd.plan.databases.personal_logins import plan_personal_logins
from pgherd.plan.databases.pooler_lookup import plan_pooler_lookup
from pgherd.plan.databases.publications import plan_publications
from pgherd.plan.databases.removal import plan_removal
from pgherd.plan.databases.roles import plan_pod_logins, plan_roles
from pgherd.plan.databases.rotation import plan_expired_logins, plan_rotation
from pgherd.plan.databases.schemas import plan_schemas
from pgherd.plan.databases.secrets import plan_pod_secrets, plan_pooler_secret, plan_role_secrets, plan_sidecar_users
from pgherd.plan.databases.tenant_protection import naming_each_tenant_once, sparing_tenants
from pgherd.plan.deletion.finalizer import plan_finalizer
from pgherd.plan.deletion.free_name import plan_taken_name
from pgherd.plan.deletion.kept_objects import plan_kept_objects
from pgherd.plan.deletion.only_copy import plan_only_copy
from pgherd.plan.deletion.temporary_clone import plan_clone_expiry
from pgherd.plan.disturbance import Pass
from pgherd.plan.effective.follow_up import plan_verdicts
from pgherd.plan.leadership.election import plan_election
from pgherd.plan.leadership.stale_primaries import plan_stale_primaries
from pgherd.plan.members.admission import plan_admission
from pgherd.plan.members.archived_manifest import plan_archived_manifest
from pgherd.plan.members.bootstrap import plan_bootstrap
from pgherd.plan.members.discovery import plan_discovery
from pgherd.plan.members.last_working import plan_last_working
from pgherd.plan.members.pod_annotations import plan_dropped_annotations, plan_new_annotations
from pgherd.plan.members.refused_pods import plan_refused_pods
from pgherd.plan.members.store_move import plan_previous_store
from pgherd.plan.members.template_check import plan_template_check
from pgherd.plan.members.unbound_claims import plan_unbound_claims
from pgherd.plan.operations.previous_data import plan_previous_data
from pgherd.plan.operations.transfer import plan_transfers
from pgherd.plan.operations.version import plan_version
from pgherd.plan.pair.replay_stop import plan_replay_stop
from pgherd.plan.pair.source_position import plan_source_position
from pgherd.plan.plan import ROLE, Blocked, Plan, Section
from pgherd.plan.poolers.annotations import plan_pooler_annotations
from pgherd.plan.poolers.deployments import plan_poolers
from pgherd.plan.poolers.settings import plan_pooler_settings
from pgherd.plan.replica_reads import plan_replica_reads
from pgherd.plan.slot_effects import naming_slots
from pgherd.plan.steps import Step, Wait
from pgherd.plan.takeover import plan_marks, plan_takeover
from pgherd.plan.volumes.claims import plan_claims
from pgherd.plan.volumes.inheritance import plan_claim_records
from pgherd.plan.volumes.provider import plan_provider_volumes
from pgherd.plan.volumes.wal_volume import plan_wal_volume


@dataclass(frozen=True)
class Concern:
    """One part of a cluster that is reconciled as a unit.

    ``needs`` are the concerns whose failure makes this one pointless or dangerous. With ``independent``, a failed step
    does not stop the concern's other steps. With ``gate``, a blocked change also skips the concerns that need this one.
    """

    name: str
    plan: Callable[[Pass], Iterable[Step | Blocked]]
    needs: tuple[Concern, ...] = ()
    independent: bool = False
    gate: bool = False


def _is_changing(this: Pass) -> bool:
    return bool(this.configuration or this.cluster_role or this.disturbing_operation() or this.scaling.disturbs)


def _writes(items: Iterable[Step | Blocked]) -> bool:
    return any(not isinstance(item, Blocked | Wait) for item in items)


# Dependencies are variables bound in this list, so a misspelled or forward reference is a NameError at import.
CONCERNS = (
    finalizer := Concern("finalizer", plan_finalizer),
    # Without the finalizer, a temporary clone could leave its volume behind.
    Concern("clone expiry", plan_clone_expiry, needs=(finalizer,)),
    # Before the operations, so that the claims are marked before a switch. They do not need it: the pods report too.
    Concern("previous data", lambda this: plan_previous_data(this, this.operations), independent=True),
    # Requested operations go first. While one changes the leader or restarts a member, no concern below does.
    operations := Concern("operations", lambda this: this.operations),
    # If the end of an operation was not recorded, that operation still needs its jobs.
    Concern("cancellations", lambda this: this.cancellations, needs=(operations,), independent=True),
    # No dependencies, because the cluster accepts no writes until it has a leader.
    Concern("election", plan_election),
    # No dependencies, because a node drain waits for this switchover.
    Concern("node drain", lambda this: this.node_drain),
    # No dependencies, because the primary Service must never route to two pods.
    Concern("stale primaries", plan_stale_primaries, independent=True),
    # Not independent: if a member cannot join the replica Service, no other member leaves it.
    Concern("replica reads", plan_replica_reads),
    # Before all other writes to Secrets and claims, which would outdate the version that its patches require.
    Concern("kept objects", lambda this: plan_kept_objects(this.observed, this.context.config), independent=True),
    discovery := Concern("discovery", plan_discovery, gate=True),
    # Records the template on each pod, which would be wrong if that template cannot be written.
    marks := Concern("marks", plan_marks, needs=(discovery,)),
    # Adopted objects count as up to date, which they are not if the discovery settings differ.
    Concern("takeover", plan_takeover, needs=(discovery,)),
    account := Concern("service account", plan_service_account),
    # The Zalando operator's role may not patch accounts. That must not stop the pods.
    Concern("role of the account", plan_account_role),
    Concern("version", plan_version),
    Concern("transfers", plan_transfers),
    pod_secrets := Concern("secrets", plan_pod_secrets, independent=True),
    pooler_secret := Concern("pooler secret", plan_pooler_secret),
    Concern("role secrets", plan_role_secrets, independent=True),
    # Applies only if PgBouncer runs in the database pods.
    sidecar_users := Concern("users of sidecars", plan_sidecar_users),
    # Before the pods, which wait for the certificate.
    Concern("certificate", plan_server_certificate),
    Concern("client certificates", plan_client_certificates, independent=True),
    # With other labels they would match no pod.
    endpoints := Concern("endpoints", plan_endpoints, needs=(discovery,)),
    # With other labels they would select no pod. Kubernetes creates no Endpoints for a Service without a selector, so
    # the primary's Endpoints come first.
    Concern("services", plan_services, needs=(discovery, endpoints), independent=True),
    # With other labels they would protect no pod.
    Concern("disruption budgets", plan_disruption, needs=(discovery,), independent=True),
    # With other labels it would block no traffic, or all of it.
    Concern("network policy", plan_network_policy, needs=(discovery,)),
    Concern("verdicts", plan_verdicts),
    # Its pod does not start without the account. The pods wait for the result.
    Concern("template check", plan_template_check, needs=(account,), independent=True),
    dropped_annotations := Concern("dropped annotations", plan_dropped_annotations, independent=True),
    Concern("pod annotations", plan_new_annotations, independent=True),
    # A move that is refused deletes nothing.
    previous_store := Concern("previous store", plan_previous_store, needs=(discovery,)),
    # Before the StatefulSet loses the template. The pods do not need it: a quota on Secrets must not stop a repair.
    Concern("last working", plan_last_working),
    # - previous store: a member must not find old state, and the StatefulSet loses the mark that asks for the cleanup.
    # - discovery: members with different settings cannot find each other.
    # - marks, dropped annotations: both are computed from the live StatefulSet, which is overwritten here.
    # - account, Secrets, Endpoints: a pod needs its account and Secrets to start, and Patroni needs the Endpoints to
    #   elect a leader. Without them, a recreated pod would not come back.
    # Pods start without Services, budgets and the other Secrets.
    pods := Concern(
        "pods",
        lambda this: this.pods,
        needs=(discovery, marks, dropped_annotations, account, pod_secrets, sidecar_users, endpoints, previous_store),
    ),
    # A write to the StatefulSet wakes its controller too.
    Concern("refused pods", lambda this: () if _writes(this.pods) else plan_refused_pods(this), needs=(pods,)),
    # Before the claims: the AWS request includes the new size, because AWS allows only a few changes per day.
    Concern("volumes of the provider", plan_provider_volumes, independent=True),
    Concern("volumes", plan_claims, independent=True),
    Concern("records on claims", plan_claim_records, independent=True),
    Concern("WAL volume", plan_wal_volume, independent=True),
    Concern("unbound claims", plan_unbound_claims),
    Concern("Patroni's objects", plan_adopted, independent=True),
    # After all other writes to Patroni's objects, which it may delete. A deleted pod has to come back.
    Concern("admission", plan_admission, needs=(pods,)),
    Concern("bootstrap", plan_bootstrap),
    # The StatefulSet records which keys are ours, before Patroni has them (plan/comparison/managed_keys.py).
    Concern("configuration", lambda this: this.configuration, needs=(pods,)),
    Concern("position of the source", plan_source_position, independent=True),
    Concern(ROLE, lambda this: this.cluster_role, needs=(pods,)),
    Concern("end of the replay", plan_replay_stop),
    # A resized pod must keep its amounts when it is recreated.
    Concern("resize", lambda this: this.resizes, needs=(pods,), independent=True),
    # PostgreSQL restarts inside its pod, which needs nothing else.
    Concern("restarts", lambda this: this.restarts),
    # A pod that is deleted has to come back, from the right template.
    Concern("rolling update", lambda this: this.rolling_update, needs=(pods,)),
    # Flags the pods before it changes the password that they started with.
    Concern("pod logins", plan_pod_logins),
    # The steps themselves make a role wait for its Secret, and a database for its owner.
    Concern("roles", plan_roles),
    Concern("databases", plan_databases),
    Concern("schemas", plan_schemas),
    Concern("initialization", plan_initialization, independent=True),
    # Before the removal, so that an application gets its new privileges before it loses old ones.
    Concern("grants", plan_grants),
    Concern("pooler lookup", plan_pooler_lookup),
    Concern("publications", plan_publications),
    # After the owners that objects are reassigned to. The StatefulSet records which items may be removed.
    Concern("removal", plan_removal, needs=(pods,)),
    # A new login is published in its Secret one pass after the database accepts it.
    Concern("rotation", plan_rotation, independent=True),
    Concern("connection keys", plan_connection_keys, independent=True),
    Concern("expired logins", plan_expired_logins),
    Concern("departed users", plan_departed_users),
    Concern("personal logins", plan_personal_logins, independent=True),
    Concern("pooler pod annotations", plan_pooler_annotations, independent=True),
    # - discovery: with other labels the Service would select no pod.
    # - account: the pods do not start without it.
    # - pooler secret: the user list would hold a password that no Secret has.
    # Clients of the database are created after it and removed before it.
    Concern("poolers", plan_poolers, needs=(discovery, account, pooler_secret)),
    Concern("pooler settings", plan_pooler_settings, independent=True),
    # With other labels they would select no pod.
    Concern("additional services", plan_additional_services, needs=(discovery,), independent=True),
    # A job without its account or the superuser's Secret cannot start, which would show only at its scheduled time.
    Concern("logical backup", plan_logical_backup, needs=(account, pod_secrets)),
    Concern("backup proof", plan_backup_proof, needs=(account, pod_secrets)),
    # Only in a quiet pass: another change of Patroni's configuration may require that it has not changed.
    Concern("archived manifest", lambda this: () if _is_changing(this) else plan_archived_manifest(this)),
    Concern("finished jobs", plan_finished_jobs, independent=True),
    Concern("event streams", plan_event_streams, independent=True),
    Concern("obsolete", plan_obsolete, independent=True),
    Concern("taken name", lambda this: plan_taken_name(this.observed)),
    # After all other writes to claims, because it would outdate the version that their patches require.
    Concern("only copy", lambda this: plan_only_copy(this.observed, this.context.config), independent=True),
)


def plan_cluster(cluster: Cluster) -> Plan:
    """Plan everything for one cluster whose manifest can be read."""
    this = Pass.of(cluster)
    sections: list[Section] = []
    left_out: set[str] = set()
    for concern in CONCERNS:
        needs = tuple(need.name for need in concern.needs)
        possible = left_out.isdisjoint(needs)
        section = _section(concern, this, needs) if possible else Section(concern.name, needs=needs)
        sections.append(section)
        if not possible or section.fault is not None or (concern.gate and section.blocked):
            left_out.add(concern.name)
    return Plan(cluster.observed.key, tuple(naming_each_tenant_once(sections)))


def _guarded(concern: Concern, this: Pass) -> Iterator[Step | Blocked]:
    """Plan the concern, and hold back a step that meets an obstacle. Like a failure, that ends the section."""
    for item in concern.plan(this):
        if isinstance(item, Step) and (reason := this.obstacle_to(item)):
            yield Blocked(item.describe(), reason, alarm=True, needs_user=True)
            if not concern.independent:
                return
        else:
            yield sparing_tenants(item, this.observed.catalogs)


def _section(concern: Concern, this: Pass, needs: tuple[str, ...]) -> Section:
    try:
        items = tuple(_guarded(concern, this))
    except ManifestError as fault:
        return Section(concern.name, fault=fault, needs=needs)
    return Section(
        concern.name,
        steps=tuple(naming_slots(this.observed, item) for item in items if isinstance(item, Step)),
        blocked=tuple(item for item in items if isinstance(item, Blocked)),
        independent=concern.independent,
        needs=needs,
    )

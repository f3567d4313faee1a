"""Facts and wishes → plan. Pure: the same input gives the same plan.

The list of concerns is the whole policy, read from top to bottom: what is planned, in which order it runs, and what
makes no sense without what. A concern is a function from the cluster to steps and blocks. One whose objects cannot be
built from the manifest yields its fault and nothing else; those that need it are left out with it, the others go on.

A concern needs another one only where going on without it would cost data or the service, or write down something
untrue. Each ``needs`` says why. What one SQL statement needs of another stands on the steps themselves
(:mod:`pgherd.plan.databases.sql_steps`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

from pgherd.errors import ManifestError
from pgherd.plan.apply import plan_adopted, plan_disruption, plan_endpoints, plan_services
from pgherd.plan.children.backup_jobs import plan_backup_proof, plan_logical_backup
from pgherd.plan.children.event_streams import plan_event_streams
from pgherd.plan.children.network_policy import plan_network_policy
from pgherd.plan.children.obsolete import plan_obsolete
from pgherd.plan.children.pooler_annotations import plan_pooler_annotations
from pgherd.plan.children.poolers import plan_poolers
from pgherd.plan.children.server_certificate import plan_server_certificate
from pgherd.plan.children.service_account import plan_surroundings
from pgherd.plan.cluster import Cluster
from pgherd.plan.databases.databases import plan_databases
from pgherd.plan.databases.departed_users import plan_former_members
from pgherd.plan.databases.grants import plan_grants
from pgherd.plan.databases.personal_logins import plan_personal_logins
from pgherd.plan.databases.pooler_lookup import plan_pooler_lookup
from pgherd.plan.databases.publications import plan_publications
from pgherd.plan.databases.removal import plan_removal
from pgherd.plan.databases.roles import plan_pod_logins, plan_roles
from pgherd.plan.databases.rotation import plan_former_logins, plan_rotation
from pgherd.plan.databases.schemas import plan_schemas
from pgherd.plan.databases.secrets import plan_pod_secrets, plan_pooler_secret, plan_role_secrets, plan_sidecar_users
from pgherd.plan.deletion.finalizer import plan_finalizer
from pgherd.plan.deletion.temporary_clone import plan_end_of_look
from pgherd.plan.leadership.cluster_role import plan_cluster_role
from pgherd.plan.leadership.stale_primaries import plan_former_primaries
from pgherd.plan.members.bootstrap import plan_bootstrap
from pgherd.plan.members.discovery import plan_place
from pgherd.plan.members.maintenance import plan_configuration, plan_restarts, plan_rolling_update
from pgherd.plan.members.node_drain import plan_departure
from pgherd.plan.members.pod_annotations import plan_dropped_annotations, plan_new_annotations
from pgherd.plan.members.statefulset import plan_pods
from pgherd.plan.operations.operations import plan_operations
from pgherd.plan.operations.version import plan_version
from pgherd.plan.plan import Blocked, Plan, Section
from pgherd.plan.steps import Step
from pgherd.plan.takeover import plan_marks, plan_takeover
from pgherd.plan.volumes.claims import plan_claims
from pgherd.plan.volumes.provider import plan_provider_volumes


@dataclass(frozen=True)
class Concern:
    """``needs`` are concerns whose failure makes this one pointless or dangerous.

    ``independent``: its steps have nothing to do with each other, so one that fails does not stop the others.
    """

    name: str
    plan: Callable[[Cluster], Iterable[Step | Blocked]]
    needs: tuple[Concern, ...] = ()
    independent: bool = False


# A name that others need is given where its concern stands. So a misspelt need, or one that comes later in the list,
# is a NameError when this module is imported.
CONCERNS = (
    finalizer := Concern("finalizer", plan_finalizer),
    # Without its finalizer a volume could be left of it.
    Concern("end of a look", plan_end_of_look, needs=(finalizer,)),
    # What people asked for goes first: while it moves the leadership or restarts a member, nothing below does.
    Concern("operations", plan_operations),
    # The leadership leaves a node that goes, whatever else fails: a drain waits for it.
    Concern("leaving a node", plan_departure),
    # The service of the primary leads to one pod only, whatever else fails.
    Concern("former primaries", plan_former_primaries, independent=True),
    place := Concern("place", plan_place),
    # It writes on pods which template they were made from; that is not true where the template may not be written.
    marks := Concern("marks", plan_marks, needs=(place,)),
    # What is adopted counts as wanted from then on, and with another place it is not.
    Concern("take-over", plan_takeover, needs=(place,)),
    account := Concern("surroundings", plan_surroundings),
    Concern("version", plan_version),
    pod_secrets := Concern("secrets", plan_pod_secrets, independent=True),
    pooler_secret := Concern("pooler secret", plan_pooler_secret),
    Concern("role secrets", plan_role_secrets, independent=True),
    # Nothing, unless PgBouncer runs beside PostgreSQL.
    sidecar_users := Concern("users of sidecars", plan_sidecar_users),
    # Pods wait for it while it is missing, so it comes before them.
    Concern("certificate", plan_server_certificate),
    # With other labels it would belong to no pod.
    endpoints := Concern("endpoints", plan_endpoints, needs=(place,)),
    # With other labels they would select nobody. A service without a selector gets no Endpoints from Kubernetes, so
    # the master's are there first.
    Concern("services", plan_services, needs=(place, endpoints), independent=True),
    # With other labels they would protect nobody.
    Concern("disruption budgets", plan_disruption, needs=(place,), independent=True),
    # With other labels it would keep nobody out, or everybody.
    Concern("network policy", plan_network_policy, needs=(place,)),
    dropped_annotations := Concern("dropped annotations", plan_dropped_annotations, independent=True),
    Concern("pod annotations", plan_new_annotations, independent=True),
    # - place: members that look for each other at two places lose each other.
    # - marks, dropped annotations: only the StatefulSet that is overwritten here says what they have to write on pods.
    # - account, Secrets, Endpoints: a pod does not start without its account and its Secrets, and Patroni does not lead
    #   without the Endpoints in which it keeps its state. A pod that is made anew would not come back.
    # Services, budgets and other Secrets are needed by nobody who starts.
    pods := Concern(
        "pods",
        plan_pods,
        needs=(place, marks, dropped_annotations, account, pod_secrets, sidecar_users, endpoints),
    ),
    # Before the claims: what is asked of AWS has their new size in it, and AWS changes a volume a few times a day.
    Concern("volumes of the provider", plan_provider_volumes, independent=True),
    Concern("volumes", plan_claims, independent=True),
    Concern("Patroni's objects", plan_adopted, independent=True),
    Concern("first start", plan_bootstrap),
    # The StatefulSet records which keys are ours, before Patroni has them (plan/comparison/managed_keys.py).
    Concern("configuration", plan_configuration, needs=(pods,)),
    Concern("role of the cluster", plan_cluster_role, needs=(pods,)),
    # PostgreSQL restarts inside its pod, which needs nothing else.
    Concern("restarts", plan_restarts),
    # A pod that is deleted has to come back, from the right template.
    Concern("rolling update", plan_rolling_update, needs=(pods,)),
    # Pods are marked before the password that they started with changes; both stand in this concern.
    Concern("pod logins", plan_pod_logins),
    # A role waits for its Secret by itself, and a database for its owner: see the steps.
    Concern("roles", plan_roles),
    Concern("databases", plan_databases),
    Concern("schemas", plan_schemas),
    # Before an application can lose a right, it has those that the manifest gives it now.
    Concern("grants", plan_grants),
    Concern("pooler lookup", plan_pooler_lookup),
    Concern("publications", plan_publications),
    # After the owners that may inherit something. The StatefulSet records what may be removed.
    Concern("removal", plan_removal, needs=(pods,)),
    # A login stands in its Secret once the database lets it in, which the next pass sees.
    Concern("rotation", plan_rotation, independent=True),
    Concern("former logins", plan_former_logins),
    Concern("former members", plan_former_members),
    Concern("personal logins", plan_personal_logins, independent=True),
    Concern("pooler pod annotations", plan_pooler_annotations, independent=True),
    # - place: with other labels its service would select nobody.
    # - account: its pods do not start without it.
    # - pooler secret: the list of users would hold a password that no Secret has.
    # What connects to the database comes after it, and goes before it.
    Concern("poolers", plan_poolers, needs=(place, account, pooler_secret)),
    # A job without its account or the superuser's Secret does not start, and says so only when its hour comes.
    Concern("logical backup", plan_logical_backup, needs=(account, pod_secrets)),
    Concern("backup proof", plan_backup_proof, needs=(account, pod_secrets)),
    Concern("event streams", plan_event_streams, independent=True),
    Concern("obsolete", plan_obsolete, independent=True),
)


def plan_cluster(cluster: Cluster) -> Plan:
    """Plan everything for one cluster whose manifest can be read."""
    sections: list[Section] = []
    left_out: set[str] = set()
    for concern in CONCERNS:
        needs = tuple(need.name for need in concern.needs)
        possible = left_out.isdisjoint(needs)
        section = replace(_section(concern, cluster) if possible else Section(concern.name), needs=needs)
        sections.append(section)
        if not possible or section.fault is not None:
            left_out.add(concern.name)
    return Plan(cluster.observed.key, tuple(sections))


def _section(concern: Concern, cluster: Cluster) -> Section:
    try:
        items = tuple(concern.plan(cluster))
    except ManifestError as fault:
        return Section(concern.name, fault=fault)
    return Section(
        concern.name,
        steps=tuple(item for item in items if isinstance(item, Step)),
        blocked=tuple(item for item in items if isinstance(item, Blocked)),
        independent=concern.independent,
    )

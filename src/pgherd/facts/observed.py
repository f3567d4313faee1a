"""One observation of everything that belongs to a cluster.

Invariant: a fact that could not be read is :class:`~pgherd.facts.unknown.Unknown`, never empty. The observation is
immutable, so a plan is based on a single snapshot.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property

from pgherd.api.manifest.postgresql import Postgresql
from pgherd.errors import ManifestError
from pgherd.facts.account_role import AccountRole
from pgherd.facts.databases.catalogs import Catalogs, Creation
from pgherd.facts.databases.replication import Replication
from pgherd.facts.instances import Instance
from pgherd.facts.key import Key
from pgherd.facts.members import Configuration, PatroniCluster, patroni_major
from pgherd.facts.named_objects import NamedObjects
from pgherd.facts.objects import fingerprint
from pgherd.facts.objects.config_and_storage import PersistentVolumeClaim, SecretObject
from pgherd.facts.objects.logins import PendingLogin
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.services import NamespacePolicies
from pgherd.facts.objects.teams import Teams
from pgherd.facts.objects.view import View, fields
from pgherd.facts.objects.workloads import Deployment, LabelSelector, StatefulSet
from pgherd.facts.patroni_state import PatroniState
from pgherd.facts.poolers import LABEL, Gate, RunningPooler, gates_of, running_poolers
from pgherd.facts.refusals import Refusals
from pgherd.facts.secret_owner import Recipient
from pgherd.facts.source import Follower, Partner, Server, Source, SourceCluster
from pgherd.facts.store import Store, recorded_store
from pgherd.facts.temporary_clone import is_temporary_clone
from pgherd.facts.trials import NO_RESULTS, TrialResults
from pgherd.facts.unknown import Unknown
from pgherd.facts.volumes.member_volumes import MemberVolumes
from pgherd.facts.volumes.volume_kinds import DATA, KINDS, WAL, VolumeKind
from pgherd.fields.seen_configuration import SeenConfiguration
from pgherd.fields.stops import Stop, stop_of
from pgjobs.image_needs import Needs
from pgjobs.keys import RECORDED_STORE
from pgjobs.wal_volume import Stage

Children = Mapping[str, Mapping[str, View]]
"""Kind → name → view, of one cluster."""

_BINARIES = re.compile(r'"bin_dir": *"/usr/lib/postgresql/(\d+)/bin"')

NOT_ASKED = Unknown("not asked for in this pass")


@dataclass(frozen=True)
class Observed:
    """Observed state. ``resource`` is None after its deletion; ``manifest`` is the error when it cannot be read.

    ``children`` in other namespaces (Secrets of roles) are keyed by ``NAMESPACE/name``.
    ``patroni``: what the members answer. ``patroni_state``: what they have stored.
    ``named``: objects that the configuration refers to.
    ``recipients``: the other namespaces that the manifest puts Secrets into.
    ``unread``: what could not be read, and why: a kind as a whole, or ``Kind NAMESPACE/name``.
    ``surroundings``: kind → names of the objects that all clusters of the namespace share (service accounts, bindings).
    ``leaving``: draining node → reason (:mod:`pgherd.facts.draining_nodes`).
    ``rollout_wait_reason``: why the cluster waits for a rollout slot (:mod:`pgherd.facts.rollout_slots`); empty
    when this one need not wait.
    ``budgets``: name → selector of all disruption budgets in the namespace; read only if the replicas are to get one.
    ``network_policies``: all but the cluster's own for Patroni's port; read only by the operator, and for Spilo.
    ``zones``: member → zone of its node, where that is known.
    ``creations``: how the databases with ``spec.databaseOptions`` were created, as the catalogs last showed.
    ``last_catalogs``: the newest reading of the shared catalogs, even if ``catalogs`` were not read in this pass.
    ``staying``: true if some node is reachable and not draining.
    ``image_volumes``: true if all nodes are new enough to mount images as volumes.
    ``source_cluster``, ``source``: what a standby cluster follows or is to follow; its server is asked only while the
    right to write may move. ``servers``: member → what its PostgreSQL has answered at that time.
    ``followers``: its standby clusters, and those that were promoted in its place.
    ``siblings``: the other standbys of its source, and those that were promoted.
    ``partner``: the cluster of this namespace that it follows, or last followed.
    ``has_deletion_policies``: true if the admission policies are installed; read only for a cluster that needs them.
    ``account_role``: the IAM role of the pods' account; None if the account was not read.
    ``gates``: the pooler gates that have reported their settings.
    ``trials``: what a server has said about new parameters and access rules.
    ``used_extensions``: entry that was removed from ``spec.extensions`` → why the databases may still need it.
    ``needs``: what the data needs from the image; read only when a new image is about to be checked.
    ``uncached_claims``: name → claim of a member's pod that is no child, usually because it lacks our labels.
    ``learned``: ownership returned by this process's applies, where the server's field sets are not the published
    ones; without it such an object would be applied in every pass, without end.
    """

    key: Key
    resource: PostgresqlResource | None
    manifest: Postgresql | ManifestError | None
    children: Children = field(default_factory=dict)
    surroundings: Mapping[str, frozenset[str]] = field(default_factory=dict)
    instances: tuple[Instance, ...] = ()
    patroni: PatroniCluster | Unknown = NOT_ASKED
    patroni_state: PatroniState | Unknown = NOT_ASKED
    catalogs: Catalogs | Unknown = NOT_ASKED
    last_catalogs: Catalogs | None = None
    replication: Replication | Unknown = NOT_ASKED
    learned: Container[fingerprint.Learned] = ()
    leaving: Mapping[str, str] = field(default_factory=dict)
    zones: Mapping[str, str] = field(default_factory=dict)
    creations: Mapping[str, Creation] = field(default_factory=dict)
    budgets: Mapping[str, LabelSelector] | Unknown = field(default_factory=dict)
    network_policies: NamespacePolicies | Unknown | None = None
    staying: bool = False
    image_volumes: bool = False
    rollout_wait_reason: str = ""
    named: NamedObjects = field(default_factory=NamedObjects)
    recipients: Mapping[str, Recipient] = field(default_factory=dict)
    teams: Teams = field(default_factory=Teams)
    logins: tuple[PendingLogin, ...] = ()
    source_cluster: SourceCluster = field(default_factory=SourceCluster)
    followers: tuple[Follower, ...] = ()
    siblings: tuple[Follower, ...] = ()
    partner: Partner | None = None
    source: Source = NOT_ASKED
    servers: Mapping[str, Server] = field(default_factory=dict)
    unread: Mapping[str, str] = field(default_factory=dict)
    trials: TrialResults = NO_RESULTS
    used_extensions: Mapping[str, str] = field(default_factory=dict)
    needs: Needs | Unknown = NOT_ASKED
    account_role: AccountRole | None = None
    gates: tuple[Gate, ...] = ()
    uncached_claims: Mapping[str, PersistentVolumeClaim] = field(default_factory=dict)
    refusals: Refusals = field(default_factory=Refusals)
    has_deletion_policies: bool | Unknown = NOT_ASKED
    configuration: SeenConfiguration | None = None
    """The version of the operator's configuration that this pass works with, if that is known."""

    def refusal_of(self, child: View | None) -> str:
        """Quote why Kubernetes gives this child no pod or volume; empty if no refusal is known."""
        return self.refusals.quotes.get(child.metadata.uid, "") if child is not None else ""

    def child(self, kind: str, name: str, namespace: str = "") -> View | None:
        """The child of that kind and name; ``namespace`` empty is that of the cluster."""
        elsewhere = namespace not in ("", self.key.namespace)
        return self.children.get(kind, {}).get(f"{namespace}/{name}" if elsewhere else name)

    @property
    def known_state(self) -> PatroniState:
        """:attr:`patroni_state`, or an empty one if it is unknown. It cannot prove that something is absent."""
        return PatroniState() if isinstance(self.patroni_state, Unknown) else self.patroni_state

    @property
    def stop(self) -> Stop | None:
        """The stop that a valid manifest asks for, without the operator's bounds for the number of members."""
        if not isinstance(self.manifest, Postgresql):
            return None
        spec = self.manifest.spec
        return stop_of(self.key.name, {"hibernated": spec.hibernated, "numberOfInstances": spec.number_of_instances})

    @property
    def last_dynamic(self) -> Configuration:
        """:attr:`dynamic`, or else the configuration that Patroni has stored; empty if both are unknown."""
        stored = self.known_state.configuration
        return self.dynamic or ({} if isinstance(stored, Unknown) else stored)

    @property
    def dynamic(self) -> Configuration:
        """Patroni's dynamic configuration, as the members answer; empty if it is unknown."""
        dynamic = self.patroni.dynamic if isinstance(self.patroni, PatroniCluster) else self.patroni
        return {} if isinstance(dynamic, Unknown) else dynamic

    @cached_property
    def store(self) -> Store | None:
        """The store that the cluster has; None for a new cluster."""
        if self.statefulset is not None:
            return self.statefulset.store
        has_volumes = any(not claim.metadata.deleting for claim in self.claims.values())
        pods = (pod for pod in self.pods if has_volumes or not pod.metadata.deleting)
        if store := next(filter(None, (self.store_of(pod.metadata.name) for pod in pods)), None):
            return store
        if not has_volumes:
            return None
        service = self.child("Service", self.key.name)
        if service is not None and (store := recorded_store(service.metadata.annotations.get(RECORDED_STORE, ""))):
            return store
        return self.known_state.store

    def store_of(self, member: str) -> Store | None:
        """The store that a member's pod was created with. During a move, it differs from :attr:`store`."""
        pod = self.child("Pod", member)
        containers = pod.spec.containers if isinstance(pod, Pod) else ()
        return next((container.store for container in containers if container.name == "postgres"), None)

    def unread_because(self, kind: str, namespace: str, name: str) -> str:
        """Return the reason why this object could not be read, or an empty string."""
        return self.unread.get(f"{kind} {namespace}/{name}") or self.unread.get(kind, "")

    @property
    def operations(self) -> tuple[PostgresOperation, ...] | None:
        """The cluster's operations; None where the kind is not installed or may not be read."""
        operations = self.children.get("PostgresOperation")
        if operations is None:
            return None
        return tuple(operation for operation in operations.values() if isinstance(operation, PostgresOperation))

    @property
    def server_version(self) -> str:
        """Major version reported by a running server, preferably the leader; empty if unknown."""
        for instance in sorted(self.instances, key=lambda instance: not instance.is_leader):
            if instance.server_version:
                return instance.server_version
        return ""

    @property
    def patroni_version(self) -> str:
        """The oldest Patroni of the members, because all of them must understand a setting. Empty while unknown."""
        members = [instance.member for instance in self.instances if instance.member is not None]
        versions = [instance.status.patroni_version for instance in self.instances if instance.status is not None]
        versions += [member.version for member in members]
        return min(filter(None, versions), key=patroni_major, default="")

    @property
    def statefulset(self) -> StatefulSet | None:
        """The StatefulSet of the cluster: it has the cluster's name."""
        child = self.child("StatefulSet", self.key.name)
        return child if isinstance(child, StatefulSet) else None

    @property
    def is_created(self) -> bool:
        """True if the cluster has a StatefulSet, or pods whose StatefulSet is being replaced."""
        return self.statefulset is not None or any(True for _ in self.pods)

    @property
    def pod_version(self) -> str:
        """``PGVERSION`` of the StatefulSet, or, while it is being replaced, of the pods; empty when nothing has it.

        Without that variable (``enable_pgversion_env_var`` off) the StatefulSet names the directory of the binaries.
        """
        statefulset = self.statefulset
        if statefulset is not None:
            spec = fields(statefulset.spec.template).get("spec") or {}
            versions = [
                _version_in(variable.get("name"), variable.get("value") or "")
                for container in spec.get("containers") or ()
                for variable in container.get("env") or ()
            ]
        else:
            versions = [
                container.version for pod in self.pods for container in pod.spec.containers if container.version
            ]
        return max(versions, key=lambda text: int(text) if text.isdigit() else 0, default="")

    @property
    def pods(self) -> Iterator[Pod]:
        """The database pods: those that the StatefulSet names.

        Pooler and job pods also carry the cluster's label (spec objects Q26), and application pods may. They are
        excluded because they hold no data.
        """
        member = re.compile(rf"{re.escape(self.key.name)}-[0-9]+")
        children = self.children.get("Pod", {}).values()
        return (pod for pod in children if isinstance(pod, Pod) and member.fullmatch(pod.metadata.name))

    @property
    def poolers(self) -> tuple[RunningPooler, ...]:
        """The existing connection poolers, desired or not."""
        deployments, pods = self.children.get("Deployment", {}).values(), self.children.get("Pod", {}).values()
        return running_poolers(
            (deployment for deployment in deployments if isinstance(deployment, Deployment)),
            (pod for pod in pods if isinstance(pod, Pod)),
        )

    @property
    def pooler_gates(self) -> Iterator[Gate]:
        """The gate of each PgBouncer, which may not exist in its image."""
        pods = (pod for pod in self.children.get("Pod", {}).values() if isinstance(pod, Pod))
        return gates_of(self.key.name, (*self.pods, *(pod for pod in pods if LABEL in pod.metadata.labels)))

    @property
    def primary_gates(self) -> tuple[Gate, ...]:
        """The gates of the primary's pooler that have answered, and whose pods stay."""
        return tuple(gate for gate in self.gates if gate.pooler.endswith("-pooler") and not gate.terminating)

    @property
    def secrets(self) -> Mapping[str, SecretObject]:
        """Name → Secret."""
        children = self.children.get("Secret", {})
        return {name: view for name, view in children.items() if isinstance(view, SecretObject)}

    @cached_property
    def claims(self) -> Mapping[str, PersistentVolumeClaim]:
        """Name → claim that may have data. A WAL claim alone is no copy of the database."""
        wal = self.volumes_of(WAL)
        return {name: claim for name, claim in wal.labeled.items() if wal.ordinal_of(name) is None}

    @cached_property
    def all_claims(self) -> Mapping[str, PersistentVolumeClaim]:
        """Name → claim of any kind."""
        children = self.children.get("PersistentVolumeClaim", {})
        return {name: view for name, view in children.items() if isinstance(view, PersistentVolumeClaim)}

    @cached_property
    def volumes(self) -> MemberVolumes:
        """The members' data volumes."""
        return MemberVolumes(self.key.name, self.claims)

    def volumes_of(self, kind: VolumeKind) -> MemberVolumes:
        return MemberVolumes(self.key.name, self.all_claims, kind)

    def wal_stage_of(self, member: str) -> Stage:
        """Return what a member's pod does with the WAL volume."""
        pod = self.child("Pod", member)
        containers = pod.spec.containers if isinstance(pod, Pod) else ()
        return Stage.of(next((one.wal_stage for one in containers if one.wal_stage), None))

    def kinds_of(self, member: str) -> tuple[VolumeKind, ...]:
        """Return the kinds of volumes that a member's pod mounts."""
        return (DATA,) if self.wal_stage_of(member) is Stage.ABSENT else KINDS

    def claim_names_of(self, member: str) -> list[str]:
        return [kind.claim_name(member) for kind in self.kinds_of(member)]

    def claims_of(self, member: str) -> dict[VolumeKind, PersistentVolumeClaim]:
        """Return the labeled claims that a member's pod mounts."""
        claims = {kind: self.volumes_of(kind).claim_of(member) for kind in self.kinds_of(member)}
        return {kind: claim for kind, claim in claims.items() if claim is not None}

    def claim_used_by(self, member: str, kind: VolumeKind = DATA) -> PersistentVolumeClaim | None:
        """Return the claim of a member's pod, whatever its labels."""
        return self.volumes_of(kind).claim_of(member) or self.uncached_claims.get(kind.claim_name(member))

    @property
    def is_temporary_clone(self) -> bool:
        """True if the cluster is a temporary clone (:mod:`pgherd.facts.temporary_clone`)."""
        return not self.unread.get("PersistentVolumeClaim") and is_temporary_clone(self.resource, self.claims.values())

    @property
    def leader(self) -> Instance | None:
        """The instance that holds the leader lock, when Patroni could be asked."""
        return next((instance for instance in self.instances if instance.is_leader), None)

    def address_of(self, member: str) -> str:
        """The IP of a member's pod; empty when there is none."""
        return next((instance.address for instance in self.instances if instance.name == member), "")


def _version_in(name: str, value: str) -> str:
    """The major version that a variable of the pod names; empty when it names none."""
    if name == "PGVERSION":
        return value
    directory = _BINARIES.search(value) if name == "SPILO_CONFIGURATION" else None
    return directory[1] if directory else ""

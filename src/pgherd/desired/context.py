"""Input of the manifest builders: the resource, the configuration and a few observed facts.

Everything is frozen and complete before the first builder runs, so the same context always gives the same manifests.
Builders read no object, generate no password and compare nothing with what exists: the observer and the planner do
that.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import TypeVar

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.api.manifest.volume import Volume, WalVolume
from pgherd.desired.store import StoreChoice, configured_store
from pgherd.errors import Fault, ManifestError
from pgherd.facts.capacities import Capacities
from pgherd.facts.databases.declared import NOTHING_DECLARED, Declared
from pgherd.facts.databases.user_lists import UserList
from pgherd.facts.moved_slot import MovedSlot
from pgherd.facts.named_objects import InfrastructureRole
from pgherd.facts.objects.teams import Teams
from pgherd.facts.records.inheritance import NOTHING_INHERITED, Inheritance
from pgherd.facts.records.last_working import FailedChange, LastWorking
from pgherd.facts.records.template_check import NO_CHECK, TemplateCheck
from pgherd.facts.reports.wal_volume import WalSetup
from pgherd.facts.secret import Secret
from pgherd.facts.store import Store, StoreKind
from pgherd.facts.unknown import Unknown
from pgherd.facts.verdicts import Verdicts
from pgherd.facts.volumes.volume_kinds import DATA, WAL, VolumeKind
from pgjobs.wal_volume import Stage

T = TypeVar("T")


@dataclass(frozen=True, kw_only=True)
class NextLogin:
    """Credentials that a rotation writes to the Secret once the database accepts them."""

    username: str
    password: Secret


@dataclass(frozen=True, kw_only=True)
class Credential:
    """Content of a role's Secret. ``username`` differs from the role after a rotation (spec objects 8.4).

    ``next_rotation``: None where the Secret has no such key. ``rotated``: when pgherd rotated it last, as written on
    the Secret. ``stored``: false when the password was generated for a Secret that does not exist yet.
    ``written``: when the Secret last changed, by the API server's clock; empty if unknown.
    """

    username: str
    password: Secret
    next_rotation: str | None = None
    next_login: NextLogin | None = None
    rotated: str = ""
    stored: bool = True
    written: str = ""


@dataclass(frozen=True, kw_only=True)
class Context:
    """Input of every builder.

    ``credentials``
        role name → content of its Secret, read from the live Secret or generated for a new one; the roles that need one
        are listed by :func:`pgherd.desired.databases.secrets.role_secrets`.
    ``unusable_secrets``
        role name → what is wrong with its Secret; these roles have no credential.
    ``secret_controllers``
        role name → ``Kind/name`` of another controller of its Secret. pgherd neither owns nor rotates that Secret.
    ``contested_namespaces``, ``missing_consents``
        other namespaces that receive Secrets: those where another cluster wants the same names, and warnings about
        those that have not consented (:mod:`pgherd.plan.secrets.secret_access`).
    ``infrastructure_roles``
        by role name; each has a password (spec api 4.3). ``infrastructure_roles_unread`` says why there may be more.
    ``teams``
        known team memberships.
    ``pod_secret_keys``, ``pod_configmap``
        keys of the Secret ``pod_environment_secret`` in the namespace of the cluster, and data of the ConfigMap
        ``pod_environment_configmap``; ``None`` = there is no such object, ``Unknown`` = it may not be read.
    ``backup_secret_keys``
        keys of the Secret ``logical_backup_cronjob_environment_secret``; ``None`` = there is no such Secret.
    ``pod_version``
        ``PGVERSION`` of the pods that exist, which stays (:mod:`pgherd.desired.version`); empty if there is no data.
    ``server_version``
        major version of the data, as reported by a running server; empty if unknown.
    ``statefulset_exists``
        or pods whose StatefulSet is being replaced. Switched-off init containers and sidecars only prevent the creation
        of a new cluster (spec objects 4.1).
    ``taken_over``
        another operator created the cluster; see :mod:`pgherd.desired.pods.security`.
    ``inherited``, ``kept_options``
        what an adopted cluster keeps, and the options for which ``config`` has a kept value instead of the configured
        one (:mod:`pgherd.desired.inheritance`).
    ``certificate_needs_no_group``
        the members have started with the issued certificate and no ``fsGroup``, so none is added.
    ``is_temporary_clone``
        the cluster expires, and its volumes are marked accordingly (:mod:`pgherd.facts.temporary_clone`).
    ``operator_namespace``
        where the operator's pods are; empty while it runs in none.
    ``sidecar_services``
        pooler Services that currently select the PgBouncer sidecars.
    ``user_lists``
        the existing user lists of the poolers, by the names of their Secrets.
    ``event_streams_installed``
        the CRD ``fabriceventstreams.zalando.org`` exists; without it streams are left alone (spec objects 13).
    ``stream_slots_left``
        an earlier manifest had streams, and their slots are not known to be gone.
    ``declared``
        objects that earlier manifests declared, to tell removed ones from those created by hand.
    ``source_address``
        address of the Service that ``spec.standby`` names; empty for a source elsewhere.
    ``moved_slot``
        the physical slot that a switch between clusters has moved here, or away from here.
    ``clone_secret``
        name of the Secret with which a clone reads its source; empty for the name that the template gives.
    ``has_legacy_backup_job``
        the CronJob of logical backups has a name without a hash, and keeps it.
    ``patroni_version``
        the oldest version among the members; empty if unknown.
    ``verdicts``
        what the checks say about an edit; ``postgresql`` has the running value of each field that they hold back.
    ``capacities``
        with automatic tuning: the members' present sizes.
    ``template_rules``, ``replaced_rules``
        the earlier access rules that the pod template keeps, if any, and the digests of all rules that a reload
        replaces (:mod:`pgherd.plan.comparison.access_rules`).
    ``template_retention``, ``retention``
        the earlier values of the retention's variables that the pod template keeps, if any, and the values that
        members get through Patroni; None leaves those as they are (:mod:`pgherd.plan.comparison.retention`).
    ``last_working``, ``requested_template``
        during a change: the configuration that ran before it, and a digest of what the manifest asks of the pods.
    ``failed_change``
        set while the members get ``last_working`` instead of this change; ``postgresql`` has its parameters.
    ``rollback_version``
        version of the data from before an upgrade, if the check of the pod template must cover it.
    ``template_check``
        until it clears a new image or new extensions, ``postgresql`` has those of the members.
    ``image_volumes``
        ``spec.extensions`` are mounted as image volumes, instead of being copied by init containers.
    ``stream_names``
        application id → name of the live FabricEventStream, which keeps its name.
    ``zones``
        member → zone of its node, where that is known.
    ``accepts_writes``
        a member is known to be the primary, and not a standby leader.
    ``starts_in_parallel``
        a member that cannot become ready without a leader would keep others from starting.
    ``wal_setup``
        the WAL volume in view of the one that the members have; None if nothing was observed.
    ``store_choice``
        the store in view of the one that the cluster has; None if nothing was observed.
    """

    postgresql: Postgresql
    config: OperatorConfiguration
    credentials: Mapping[str, Credential] = field(default_factory=dict, repr=False)
    unusable_secrets: Mapping[str, Fault] = field(default_factory=dict)
    secret_controllers: Mapping[str, str] = field(default_factory=dict)
    contested_namespaces: frozenset[str] = frozenset()
    missing_consents: tuple[Fault, ...] = ()
    infrastructure_roles: Mapping[str, InfrastructureRole] = field(default_factory=dict)
    infrastructure_roles_unread: str = ""
    teams: Teams = field(default_factory=Teams)
    pod_secret_keys: Sequence[str] | Unknown | None = None
    pod_configmap: Mapping[str, str] | Unknown | None = None
    backup_secret_keys: Sequence[str] | Unknown | None = None
    pod_version: str = ""
    server_version: str = ""
    statefulset_exists: bool = False
    taken_over: bool = False
    inherited: Inheritance = NOTHING_INHERITED
    kept_options: Mapping[str, str | bool] = field(default_factory=dict)
    certificate_needs_no_group: bool = False
    is_temporary_clone: bool = False
    operator_namespace: str = ""
    sidecar_services: frozenset[str] = frozenset()
    user_lists: Mapping[str, UserList] = field(default_factory=dict)
    event_streams_installed: bool = False
    stream_slots_left: bool = False
    starts_in_parallel: bool = False
    declared: Declared = NOTHING_DECLARED
    source_address: str = ""
    moved_slot: MovedSlot = field(default_factory=MovedSlot)
    clone_secret: str = ""
    stream_names: Mapping[str, str] = field(default_factory=dict)
    has_legacy_backup_job: bool = False
    patroni_version: str = ""
    verdicts: Verdicts = field(default_factory=Verdicts)
    capacities: Capacities = field(default_factory=Capacities)
    template_rules: Sequence[str] | None = field(default=None, repr=False)
    replaced_rules: Sequence[str] = ()
    template_retention: Mapping[str, str] | None = None
    retention: Mapping[str, str] | None = None
    last_working: LastWorking | None = None
    requested_template: str = ""
    failed_change: FailedChange | None = field(default=None, repr=False)
    rollback_version: str = ""
    image_volumes: bool = False
    template_check: TemplateCheck = NO_CHECK
    zones: Mapping[str, str] = field(default_factory=dict)
    accepts_writes: bool = False
    wal_setup: WalSetup | None = None
    store_choice: StoreChoice | None = None

    @property
    def name(self) -> str:
        """Name of the resource, ``{c}`` in the specification."""
        return self.postgresql.metadata.name

    @property
    def namespace(self) -> str:
        """Namespace of the resource; a manifest that names none means ``default``."""
        return self.postgresql.metadata.namespace or "default"

    @property
    def uid(self) -> str:
        """Empty for a manifest that no API server has seen yet."""
        return self.postgresql.metadata.uid or ""

    @property
    def team(self) -> str:
        return self.postgresql.spec.team_id

    @property
    def labels(self) -> Mapping[str, str]:
        """Labels of the resource itself."""
        return self.postgresql.metadata.labels or {}

    @property
    def annotations(self) -> Mapping[str, str]:
        """Annotations of the resource itself."""
        return self.postgresql.metadata.annotations or {}

    @property
    def access_rules(self) -> list[str]:
        """The lines of ``spec.patroni.pg_hba``. Without any, the image's defaults apply."""
        patroni = self.postgresql.spec.patroni
        return list(patroni.pg_hba or ()) if patroni is not None else []

    @property
    def configured_store(self) -> Store:
        """The store that this cluster would get if it were new."""
        shared = (names for names in (self.pod_secret_keys, self.pod_configmap) if isinstance(names, Iterable))
        own = (str(variable.get("name")) for variable in self.postgresql.spec.env or ())
        return configured_store(self.config, self.uid, chain(own, *shared))

    @property
    def store(self) -> Store:
        """Where the members keep Patroni's state."""
        return self.store_choice.store if self.store_choice is not None else self.configured_store

    @property
    def wal(self) -> WalSetup:
        """The WAL volume of new pods, and what they do with it."""
        volume = self.postgresql.spec.wal_volume
        return self.wal_setup or WalSetup(Stage.USE if volume else Stage.ABSENT, volume)

    @property
    def volumes(self) -> Mapping[VolumeKind, Volume | WalVolume]:
        """The volumes that the manifest gives each member."""
        spec = self.postgresql.spec
        return {DATA: spec.volume, WAL: spec.wal_volume} if spec.wal_volume else {DATA: spec.volume}

    @property
    def is_moving(self) -> bool:
        """True until member 0 leads in the cluster's new store."""
        return self.store_choice is not None and self.store_choice.moving

    @property
    def pods_write_endpoints(self) -> bool:
        """True if the primary writes its address into the Endpoints, so that its Service needs no selector."""
        is_spilo_on_etcd = self.store_choice is not None and self.store_choice.pods_write_endpoints
        return is_spilo_on_etcd or self.store.kind is StoreKind.ENDPOINTS

    @property
    def is_standby(self) -> bool:
        """Spec objects 4.4.3: the section, or one of Spilo's variables in ``spec.env``."""
        return self.postgresql.is_standby

    def exempt(self, annotation_key: str | None) -> bool:
        """True if the resource carries the annotation that an ``ignore_*_limits_annotation_key`` names, as ``true``."""
        return bool(annotation_key) and self.annotations.get(annotation_key or "") == "true"

    def required(self, path: str, subject: str, value: T | Unknown | None, missing: str, fix: str) -> T:
        """Return what the configuration names as ``subject``, for example ``Secret a``.

        :raises pgherd.errors.ManifestError: it does not exist (``missing``), or may not be read.
        """
        if isinstance(value, Unknown):
            raise self.fault(path, f"not known, because {subject} may not be read ({value.reason})", fix="allow it")
        if value is None:
            raise self.fault(path, missing, fix=fix, value=subject.partition(" ")[2])
        return value

    def fault(self, path: str, problem: str, *, fix: str = "", value: str = "") -> ManifestError:
        """Return the error of one field of this resource, for the caller to raise."""
        return ManifestError(
            f"postgresql {self.namespace}/{self.name}", [Fault(path=path, problem=problem, fix=fix, value=value)]
        )

"""The desired state of a cluster (spec api 2.5).

Sections are defined in the neighbouring modules. An absent field is None: the operator configuration provides the
value, or the feature is off.
"""

from __future__ import annotations

from typing import Annotated, Any

from pydantic import Field

from pgherd.api.base import ApiModel, Nullable
from pgherd.api.manifest.backup import Backup
from pgherd.api.manifest.clone import Clone, Standby
from pgherd.api.manifest.containers import Resources, Sidecar
from pgherd.api.manifest.database_options import DatabaseOptions
from pgherd.api.manifest.databases import Grant, PreparedDatabase, Removal
from pgherd.api.manifest.embedded import (
    Container,
    Env,
    EnvFrom,
    NodeAffinity,
    Probe,
    Toleration,
    TopologySpreadConstraint,
)
from pgherd.api.manifest.extensions import Extension
from pgherd.api.manifest.fields import MaintenanceWindow, Roles
from pgherd.api.manifest.masking import DatabaseMasking
from pgherd.api.manifest.pooler import ConnectionPooler
from pgherd.api.manifest.server import ClientCertificate, Patroni, Server, Tls
from pgherd.api.manifest.services import AdditionalService
from pgherd.api.manifest.streams import Stream
from pgherd.api.manifest.tenants import Template, Tenants
from pgherd.api.manifest.transfer import Transfer
from pgherd.api.manifest.user_options import UserOptions
from pgherd.api.manifest.volume import AdditionalVolume, Volume, WalVolume
from pgherd.api.types import Cidr, Cron, Int32, Int64, StringMap, WalAmount, WithoutNulls


class PostgresqlSpec(ApiModel):
    """Desired state of one PostgreSQL cluster."""

    number_of_instances: Annotated[Int32, Field(ge=0)] = Field(alias="numberOfInstances")
    """Number of database pods, within `min_instances` and `max_instances` of the operator. 0 removes all pods and
    keeps the volumes; roles, databases and the backup job then wait, and disruption budgets are relaxed.
    """
    postgresql: Server
    """Version and parameters of the server."""
    team_id: str = Field(alias="teamId")
    """Team that owns the cluster. It is used for the `team` label, for look-ups in the Teams API and in PostgresTeam
    objects, for the upgrade allow list, and as `{team}` in DNS names. If it is empty, no person gets a role. With
    `enable_team_id_clustername_prefix`, it is required, and the cluster's name must begin with it."""
    volume: Volume
    """Data volume of every database pod (PVC `pgdata-<cluster>-<n>`, access mode ReadWriteOnce, mounted at
    `/home/postgres/pgdata`).
    """
    wal_volume: WalVolume | None = Field(default=None, alias="walVolume")
    """A separate volume for the WAL of every database pod (PVC `pgwal-<cluster>-<n>`). Adding or removing it replaces
    each pod twice. It needs pgherd's image.
    """
    additional_services: list[AdditionalService] | None = Field(default=None, alias="additionalServices")
    """More Services, such as an internal and an external load balancer. Removing an entry deletes its Service, if the
    operator may list Services.
    """
    additional_volumes: list[AdditionalVolume] | None = Field(default=None, alias="additionalVolumes")
    """Additional volumes of the database pods. A volume is skipped with a warning if its mount path is already in use
    or is `/home/postgres/pgdata`.
    """
    allowed_source_ranges: Annotated[list[Cidr] | None, Nullable()] = Field(default=None, alias="allowedSourceRanges")
    """CIDR list for loadBalancerSourceRanges of every load balancer of the cluster (IPv4 or IPv6). Empty, null or
    missing means locked to localhost.
    """
    backup: Backup | None = None
    """Object store, schedule and retention of this cluster's backups."""
    client_certificates: Annotated[dict[str, ClientCertificate], WithoutNulls] | None = Field(
        default=None, alias="clientCertificates"
    )
    """Roles that log in with a certificate, each with its options. Each role gets a certificate in the Secret
    `ROLE.CLUSTER.certificate`, which is renewed after 60 of its 90 days. Needs `enableServerCertificate`."""
    clone: Clone | None = None
    """Take the first data from another cluster. It has no effect later, but stays in the pods' environment. Ignored
    when `cluster` is an empty string."""
    connection_pooler: ConnectionPooler | None = Field(default=None, alias="connectionPooler")
    """Settings shared by both poolers."""
    database_options: Annotated[dict[str, DatabaseOptions], WithoutNulls] | None = Field(
        default=None, alias="databaseOptions"
    )
    """Name of a database of `databases` or `preparedDatabases` to its locale, extensions and first SQL."""
    databases: StringMap | None = None
    """Maps each database's name to its owner. Missing databases are created, and owners are corrected. Nothing is
    dropped. The name consists of letters, digits, `_` and `-`, the owner is a role of this cluster; other entries are
    skipped with a warning."""
    deletion_protection: bool | None = Field(default=None, alias="deletionProtection")
    """Refuse to delete this cluster or its namespace. If the resource disappears anyway, the database keeps running."""
    docker_image: str | None = Field(default=None, alias="dockerImage")
    """Spilo image for this cluster."""
    enable_backup_proof: bool | None = Field(default=None, alias="enableBackupProof")
    """Verify each new base backup by restoring it to a separate volume. The status reports the result."""
    enable_scheduled_jobs: bool | None = Field(default=None, alias="enableScheduledJobs")
    """Run the jobs of pg_cron, TimescaleDB and pg_partman. Temporary clones never do. Spilo ignores this field."""
    enable_server_certificate: bool | None = Field(default=None, alias="enableServerCertificate")
    """Issue and renew a server certificate, unless `tls` is set. The CA certificate for clients is `ca.crt` in the
    Secret `CLUSTER-certificate`.
    """
    enable_connection_pooler: bool | None = Field(default=None, alias="enableConnectionPooler")
    """True: run a pooler in front of the master service. False: none. Unset: one runs if `connectionPooler` is
    present.
    """
    enable_logical_backup: bool | None = Field(default=None, alias="enableLogicalBackup")
    """Run the logical backup CronJob."""
    enable_master_load_balancer: bool | None = Field(default=None, alias="enableMasterLoadBalancer")
    """Make the master service a LoadBalancer. Ignored when the matching NodePort switch is on."""
    enable_master_node_port: bool | None = Field(default=None, alias="enableMasterNodePort")
    """Make the master service a NodePort service; overrides LoadBalancer."""
    enable_master_pooler_load_balancer: bool | None = Field(default=None, alias="enableMasterPoolerLoadBalancer")
    """Make the master pooler service a LoadBalancer. Ignored when the matching NodePort switch is on."""
    enable_master_pooler_node_port: bool | None = Field(default=None, alias="enableMasterPoolerNodePort")
    """Make the master pooler service a NodePort service; overrides LoadBalancer."""
    enable_replica_connection_pooler: bool | None = Field(default=None, alias="enableReplicaConnectionPooler")
    """Run a pooler in front of the replica service."""
    enable_replica_load_balancer: bool | None = Field(default=None, alias="enableReplicaLoadBalancer")
    """Make the replica service a LoadBalancer. Ignored when the matching NodePort switch is on."""
    enable_replica_node_port: bool | None = Field(default=None, alias="enableReplicaNodePort")
    """Make the replica service a NodePort service; overrides LoadBalancer."""
    enable_replica_pooler_load_balancer: bool | None = Field(default=None, alias="enableReplicaPoolerLoadBalancer")
    """Make the replica pooler service a LoadBalancer. Ignored when the matching NodePort switch is on."""
    enable_replica_pooler_node_port: bool | None = Field(default=None, alias="enableReplicaPoolerNodePort")
    """Make the replica pooler service a NodePort service; overrides LoadBalancer."""
    enable_shm_volume: bool | None = Field(default=None, alias="enableShmVolume")
    """Mount a memory-backed `/dev/shm`. It can only be switched on here: false does not override a global true."""
    env: list[Env] | None = Field(default=None, repr=False)
    """Environment variables of the database container. They override those from the operator's configuration, but not
    those that the operator sets itself. Names are compared without case."""
    env_from: list[EnvFrom] | None = Field(default=None, alias="envFrom", repr=False)
    """envFrom of the Postgres container, passed through."""
    export: Transfer | None = None
    """Move this cluster's databases to another PostgreSQL server while clients keep writing: `pgherd export`."""
    extensions: list[Extension] | None = None
    """Images with extensions that the database image lacks. A separate pod checks them before any member gets them."""
    fast_failover: bool | None = Field(default=None, alias="fastFailover")
    """With asynchronous replication, promote a replica as soon as the primary's pod is known to have stopped.
    Transactions that the replica has not received are lost. By default the pod has `ttl` seconds to return with all its
    data. Synchronous clusters lose nothing and always fail over immediately.
    """
    grants: list[Grant] | None = None
    """Privileges of roles. Missing privileges are granted again. Privileges removed from the list are revoked."""
    hibernated: bool | None = None
    """Stop the cluster's pods, poolers and dumps. Volumes, Secrets and the archive are kept, and no other field has to
    change. Remove the field or set it to false to start the cluster again.
    """
    import_: Transfer | None = Field(default=None, alias="import")
    """Move databases from any PostgreSQL server into this cluster while clients keep writing: `pgherd import`."""
    init_containers: list[Container] | None = Field(default=None, alias="initContainers", repr=False)
    """Init containers, complete Kubernetes containers with name and image. Refused while `enable_init_containers` is
    off.
    """
    liveness_probe: Probe | None = Field(default=None, alias="livenessProbe")
    """Liveness probe of the Postgres container."""
    logical_backup_retention: str | None = Field(default=None, alias="logicalBackupRetention")
    """How long dumps are kept, S3 only, e.g. `3 days`, `2 weeks`, `1 month`."""
    logical_backup_schedule: Cron | None = Field(default=None, alias="logicalBackupSchedule")
    """Cron schedule of the dump: five fields of numbers, `*` and `/step`."""
    maintenance_windows: list[MaintenanceWindow] | None = Field(default=None, alias="maintenanceWindows")
    """When version upgrades and switchovers for node drains may happen, in UTC: `HH:MM-HH:MM` or `Ddd:HH:MM-HH:MM`,
    both ends included, not across midnight. A list with entries replaces the one of the operator configuration.
    """
    masking: Annotated[dict[str, DatabaseMasking], WithoutNulls] | None = None
    """Database name to the rules for its masked copies, and the clusters that may receive them. Needs PostgreSQL 15."""
    master_node_port: Int32 | None = Field(default=None, alias="masterNodePort")
    """Node port of the master service. Applies only when the manifest itself sets `enableMasterNodePort`."""
    master_pooler_node_port: Int32 | None = Field(default=None, alias="masterPoolerNodePort")
    """Node port of the master pooler service. Applies only when the manifest itself sets `enableMasterPoolerNodePort`.
    """
    master_service_annotations: StringMap | None = Field(default=None, alias="masterServiceAnnotations")
    """Overrides for the master and master pooler service."""
    max_replica_lag: WalAmount | None = Field(default=None, alias="maxReplicaLag")
    """Amount of WAL that a replica may have left to replay, such as `16Mi`. The replica service leaves out replicas
    that lag more. If no replica remains, it leads to the primary.
    """
    node_affinity: NodeAffinity | None = Field(default=None, alias="nodeAffinity")
    """Node affinity of database and pooler pods, merged with `node_readiness_label`."""
    patroni: Patroni | None = None
    """Patroni settings; snake_case because they map one to one to Patroni."""
    pod_annotations: StringMap | None = Field(default=None, alias="podAnnotations")
    """Annotations of database, pooler and backup pods; override `custom_pod_annotations` per key."""
    pod_priority_class_name: str | None = Field(default=None, alias="podPriorityClassName")
    """Priority class of database pods."""
    pod_security_restricted: bool | None = Field(default=None, alias="podSecurityRestricted")
    """Make the pods comply with the restricted Pod Security Standard; see the option `pod_security_restricted`. A
    cluster taken over from another operator ignores the option and uses only this field.
    """
    prepared_databases: Annotated[dict[str, PreparedDatabase], WithoutNulls] | None = Field(
        default=None, alias="preparedDatabases"
    )
    """Databases with owner, reader and writer roles, schemas and extensions. Present but empty (`{}`) creates one
    database named like the cluster, with `-` replaced by `_`.
    """
    removal: Removal | None = None
    """Policy for roles and databases that are removed from this manifest. By default they are kept. Set the policy
    first, and remove the names in a later edit. If a name is already gone, add it again and then remove it."""
    replica_node_port: Int32 | None = Field(default=None, alias="replicaNodePort")
    """Node port of the replica service. Applies only when the manifest itself sets `enableReplicaNodePort`."""
    replica_pooler_node_port: Int32 | None = Field(default=None, alias="replicaPoolerNodePort")
    """Node port of the replica pooler service. Applies only when the manifest itself sets
    `enableReplicaPoolerNodePort`.
    """
    replica_service_annotations: StringMap | None = Field(default=None, alias="replicaServiceAnnotations")
    """Overrides for the replica and replica pooler service."""
    resources: Resources | None = None
    """Requests and limits of the database container. The operator configuration sets defaults, minimum limits and
    maximum requests; a limit below its request is raised to it.
    """
    scheduler_name: str | None = Field(default=None, alias="schedulerName")
    """Scheduler of database pods."""
    service_annotations: StringMap | None = Field(default=None, alias="serviceAnnotations")
    """Annotations of all four services of the cluster."""
    sidecars: list[Sidecar] | None = Field(default=None, repr=False)
    """Additional containers of the database pods. They get the data volume and the variables POD_NAME, POD_NAMESPACE,
    POSTGRES_USER and POSTGRES_PASSWORD, which they cannot override. Refused while `enable_sidecars` is off.
    """
    spilo_fs_group: Int64 | None = Field(default=None, alias="spiloFSGroup")
    """Pod fsGroup, also for pooler pods."""
    spilo_run_as_group: Int64 | None = Field(default=None, alias="spiloRunAsGroup")
    """Pod runAsGroup."""
    spilo_run_as_user: Int64 | None = Field(default=None, alias="spiloRunAsUser")
    """Pod runAsUser."""
    spread_members: bool | None = Field(default=None, alias="spreadMembers")
    """Prefer a different zone and node for each member. With `synchronous_mode`, commits wait for a member in another
    zone than the primary's whenever one is streaming. The condition `SurvivesZoneLoss` has the result.
    """
    standby: Standby | None = None
    """Run as a read-only standby cluster. Removing the section promotes it, adding it to a running cluster demotes
    it; meanwhile roles, databases and password rotation wait. At least one of `s3_wal_path`, `gs_wal_path` and
    `standby_host` is needed, and not both paths.
    """
    streams: list[Stream] | None = None
    """Change data capture for the FabricEventStream operator (`zalando.org/v1`). Entries force `wal_level: logical`
    and create the role `fes_user`, slots, publications `fes_<database>_<applicationId>` and one FabricEventStream
    per applicationId. Skipped when its CRD is not installed.
    """
    synchronous_timeout_seconds: Annotated[Int32, Field(ge=1)] | None = Field(
        default=None, alias="synchronousTimeoutSeconds"
    )
    """A synchronous replica that confirms nothing for this long becomes asynchronous, so that commits continue. Patroni
    checks this every `loop_wait`.
    """
    templates: Annotated[dict[str, Template], WithoutNulls] | None = None
    """Copies of other clusters' databases, with personal data masked. A `PostgresDatabase` object names one in `from`
    to get its own copy of it, a branch. Removing one drops it, and keeps its branches. Needs PostgreSQL 15."""
    tenants: Tenants | None = None
    """Lets `PostgresDatabase` objects request a database and a login from other namespaces. Needs PostgreSQL 15."""
    tls: Tls | None = None
    """Custom server certificate. Needs a suitable fsGroup so that Postgres can read the files (mode 0640)."""
    tolerations: list[Toleration] | None = None
    """Tolerations of database, pooler and backup pods; a list with entries replaces the configured one."""
    topology_spread_constraints: list[TopologySpreadConstraint] | None = Field(
        default=None, alias="topologySpreadConstraints"
    )
    """Topology spread constraints of database and backup pods. Write a labelSelector: a constraint without one
    matches nothing.
    """
    user_options: Annotated[dict[str, UserOptions], WithoutNulls] | None = Field(default=None, alias="userOptions")
    """Password, memberships and settings for roles of `users` or `preparedDatabases`, by the role's name. The superuser
    takes only a password."""
    users: Roles | None = None
    """Maps each role's name to its flags: [NO]SUPERUSER, INHERIT, LOGIN, CREATEROLE, CREATEDB, REPLICATION, BYPASSRLS,
    all lower or all upper case. Each role gets a password in a Secret; LOGIN is added unless NOLOGIN is given. Names
    consist of lower-case letters, digits, `-` and `_`; names of system and protected roles are skipped. With
    `enable_cross_namespace_secret` the part before a dot is the namespace of the Secret."""
    users_ignoring_secret_rotation: Annotated[list[str] | None, Nullable()] = Field(
        default=None, alias="usersIgnoringSecretRotation"
    )
    """Roles excluded from any rotation."""
    users_with_in_place_secret_rotation: Annotated[list[str] | None, Nullable()] = Field(
        default=None, alias="usersWithInPlaceSecretRotation"
    )
    """Roles whose password is replaced in place (no extra role). System users in this list cause a rolling restart,
    the pooler user a pooler restart.
    """
    users_with_secret_rotation: Annotated[list[str] | None, Nullable()] = Field(
        default=None, alias="usersWithSecretRotation"
    )
    """Roles with rotating credentials even if rotation is globally off; also allowed for database owners and system
    users.
    """

    removed_init_containers: list[dict[str, Any]] | None = Field(default=None, alias="init_containers", repr=False)
    """Spelling of v1, translated to `initContainers`."""
    removed_pod_priority_class_name: str | None = Field(default=None, alias="pod_priority_class_name")
    """Spelling of v1, translated to `podPriorityClassName`."""
    removed_use_load_balancer: bool | None = Field(default=None, alias="useLoadBalancer")
    """Spelling of v1, translated to `enableMasterLoadBalancer`."""
    removed_replica_load_balancer: bool | None = Field(default=None, alias="replicaLoadBalancer")
    """Spelling of v1, translated to `enableReplicaLoadBalancer`."""

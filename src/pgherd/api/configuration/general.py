"""The options outside of any section (spec api 3.4.1)."""

from __future__ import annotations

from typing import Annotated

from pydantic import AfterValidator, Field

from pgherd.api.base import Schema
from pgherd.api.configuration.option import SAME, OptionSection, State, duration, option
from pgherd.api.faults import problem
from pgherd.api.manifest.embedded import FreeContainer
from pgherd.api.types import CronText, Duration, Int32, StringMap, UInt32, WindowItem
from pgherd.api.windows import WindowOperation


def _etcd_api_version(version: int) -> int:
    if version not in (0, 2, 3):
        raise problem("is not a version of etcd's API", "write 2 or 3")
    return version


class General(OptionSection):
    """Top level of ``configuration``."""

    enable_crd_registration: bool = option(True, schema_default=SAME)
    """Create the CRDs at startup, or overwrite the spec of existing ones and keep their metadata. Set to false if the
    CRDs are managed separately.
    """
    crd_categories: list[str] = option(["all"], fallback=True)
    """Categories of the CRDs that the operator registers (`kubectl get all`). An empty list means `all`; only a
    ConfigMap can specify none.
    """
    enable_lazy_spilo_upgrade: bool = option(False)
    """An image change rewrites only the StatefulSet; running pods keep the old image until something else recreates
    them. Switching it off makes the next sync roll all pods whose Postgres image lags behind. Suppresses the image
    comparison for all containers, sidecars and init containers included.
    """
    enable_pgversion_env_var: bool = option(True, schema_default=SAME)
    """True: pass the major version to Spilo as `PGVERSION`. False: put
    `postgresql.bin_dir=/usr/lib/postgresql/<version>/bin` into `SPILO_CONFIGURATION` instead (takes precedence in
    Spilo).
    """
    enable_spilo_wal_path_compat: bool = option(False)
    """True adds `ENABLE_WAL_PATH_COMPAT=true` to the Postgres container so that Spilo also looks for WAL in the older
    bucket layout.
    """
    enable_team_id_clustername_prefix: bool = option(False)
    """Only accept clusters named `<teamId>-<something>`, at most 58 characters and a DNS label; others get the status
    `Invalid` and are not managed. An empty `teamId` is then an error, too.
    """
    etcd_host: str = option("", schema_default=SAME)
    """`host:port` of an etcd in which Patroni keeps its state instead of Kubernetes objects. Separate several hosts
    with commas. An existing cluster moves to or from etcd only while it has at most one member.
    """
    etcd_api_version: Annotated[Int32, AfterValidator(_etcd_api_version), Schema({"enum": [0, 2, 3]})] = option(0)
    """Version of etcd's API, 2 or 3. With 0, an existing cluster keeps its version. A new one gets 3, unless you give
    its pods `ETCD_*` variables. The two versions are separate stores.
    """
    etcd_key_prefix: str = option("/pgherd")
    """New clusters keep their keys below `PREFIX/NAMESPACE/UID/NAME`. Existing clusters keep their prefix."""
    etcd_ca_secret: str = option("")
    """Secret in each cluster's namespace whose `ca.crt` verifies etcd's certificate. Turns on TLS."""
    etcd_client_certificate_secret: str = option("")
    """Secret in each cluster's namespace with `tls.crt` and `tls.key`, which Patroni shows to etcd. Turns on TLS."""
    etcd_credentials_secret: str = option("")
    """Secret in each cluster's namespace with the `username` and `password` for etcd."""
    kubernetes_use_configmaps: bool = option(True)
    """Where Patroni keeps its state: true in ConfigMaps, with services that select pods by label; false in Endpoints,
    with a master service without selector. Scale clusters to one pod before a change: clusters with several pods are
    left as they are, because their members would lose contact with each other.
    """
    docker_image: str = option("ghcr.io/zalando/spilo-18:4.1-p2", fallback=True)
    """Spilo image for all database pods; the manifest field `dockerImage` wins."""
    workers: Annotated[UInt32, Field(ge=1)] = option(8, schema_default=SAME, fallback=True)
    """Number of clusters that are reconciled concurrently."""
    resync_period: Duration = duration("30m", schema_default=SAME, fallback=True)
    """Interval between full reconciliations of all clusters."""
    repair_period: Duration = duration("5m", schema_default=SAME, fallback=True, state=State.NO_EFFECT)
    """Interval between retries for clusters whose last operation failed."""
    enable_maintenance_windows: bool = option(True, schema_default=SAME)
    """If false, all maintenance windows are ignored and maintenance may run at any time."""
    maintenance_windows: list[WindowItem] = option([])
    """Default maintenance windows, in UTC: `HH:MM-HH:MM` or `Ddd:HH:MM-HH:MM`. `maintenance_window_operations` lists
    the operations that wait for them. Invalid entries are skipped with a warning.
    """
    maintenance_window_operations: list[WindowOperation] = option(["upgrade", "node_departure"])
    """Operations that wait for a maintenance window, if the cluster has one: `upgrade` (major version),
    `node_departure` (switchover away from a draining node), `rolling_update` (recreating pods), `restart` (of
    PostgreSQL, for a parameter), `pooler_update` (recreating pooler pods). Other operations run immediately. The
    annotation `pgherd.io/maintenance-until` on a cluster allows all operations until the given time.
    """
    max_updating_clusters: UInt32 = option(3, schema_default=SAME)
    """Maximum number of clusters that roll out a new operator configuration or release at the same time. If one stays
    unhealthy, the others wait until it is fixed; it receives a corrected configuration first. 0: no limit.
    """
    enable_backup_proof: bool = option(False)
    """Verify each new base backup by restoring it, on `backup_proof_schedule`; manifest `enableBackupProof` wins.
    Requires pgherd's image. During this test restore, each cluster needs one extra volume of a member's size.
    """
    backup_proof_schedule: CronText = option("0 5 * * *", schema_default=SAME)
    """Cron schedule, in UTC, for verifying the newest base backup. A backup that is already verified is skipped."""
    enable_server_certificates: bool = option(True)
    """Issue a certificate for each cluster without `tls`, signed by a per-cluster CA, and renew it without a restart;
    manifest `enableServerCertificate` wins. Clients, poolers and the operator verify the server with `ca.crt` in the
    Secret `CLUSTER-certificate`. If false, pods use self-signed certificates, which encrypt but do not authenticate.
    Enabling this option recreates the pods of existing clusters.
    """
    set_memory_request_to_limit: bool = option(False)
    """Raise the memory request of every container that we build to its memory limit; `max_memory_request` still
    applies afterwards.
    """
    enable_shm_volume: bool = option(True, schema_default=SAME)
    """Mount a memory-backed `/dev/shm` in the database container. A manifest can only switch it on."""
    sidecar_docker_images: StringMap = option({}, state=State.DEPRECATED)
    """Deprecated, use `sidecars`. Sidecar name to image, in every database pod, with the default resources."""
    sidecars: list[FreeContainer] = option([])
    """Complete Kubernetes containers for every database pod, with name and image. On equal names the manifest wins,
    then this list, then `sidecar_docker_images`, then Scalyr. Cannot be written in a ConfigMap; `enable_sidecars`
    does not affect it.
    """
    min_instances: Annotated[Int32, Field(ge=-1)] = option(-1, schema_default=SAME)
    """Minimum number of members; -1 for none. A standby cluster that asks for 1 stays at 1. It wins over
    `max_instances`.
    """
    max_instances: Annotated[Int32, Field(ge=-1)] = option(-1, schema_default=SAME)
    """Maximum number of members; -1 for none. 0 is a real limit and scales every cluster to zero."""
    ignore_instance_limits_annotation_key: str = option("")
    """Name of an annotation; clusters carrying it with value `true` are exempt from `min_instances` and
    `max_instances`. Empty = feature off.
    """
    ignore_resources_limits_annotation_key: str = option("")
    """Name of an annotation; clusters carrying it with value `true` are exempt from `min_*_limit` and
    `max_*_request`. Empty = feature off.
    """
    enable_load_balancer: bool | None = option(None, forms="configmap", state=State.NO_EFFECT)
    """Deprecated and without effect. ConfigMap form only."""

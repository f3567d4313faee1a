apiVersion: acid.zalan.do/v1
kind: OperatorConfiguration
metadata:
  name: acid-example
configuration:
  # Create the CRDs at startup, or overwrite the spec of existing ones and keep their metadata. Set to
  # false if the CRDs are managed separately.
  enable_crd_registration: true
  # Categories of the CRDs that the operator registers (`kubectl get all`). An empty list means `all`;
  # only a ConfigMap can specify none.
  crd_categories: ["all"]
  # An image change rewrites only the StatefulSet; running pods keep the old image until something
  # else recreates them. Switching it off makes the next sync roll all pods whose Postgres image lags
  # behind. Suppresses the image comparison for all containers, sidecars and init containers included.
  enable_lazy_spilo_upgrade: false
  # True: pass the major version to Spilo as `PGVERSION`. False: put
  # `postgresql.bin_dir=/usr/lib/postgresql/<version>/bin` into `SPILO_CONFIGURATION` instead (takes
  # precedence in Spilo).
  enable_pgversion_env_var: true
  # True adds `ENABLE_WAL_PATH_COMPAT=true` to the Postgres container so that Spilo also looks for WAL
  # in the older bucket layout.
  enable_spilo_wal_path_compat: false
  # Only accept clusters named `<teamId>-<something>`, at most 58 characters and a DNS label; others
  # get the status `Invalid` and are not managed. An empty `teamId` is then an error, too.
  enable_team_id_clustername_prefix: false
  # `host:port` of an etcd in which Patroni keeps its state instead of Kubernetes objects. Separate
  # several hosts with commas. An existing cluster moves to or from etcd only while it has at most one
  # member.
  etcd_host: "example"
  # Version of etcd's API, 2 or 3. With 0, an existing cluster keeps its version. A new one gets 3,
  # unless you give its pods `ETCD_*` variables. The two versions are separate stores.
  etcd_api_version: 0
  # New clusters keep their keys below `PREFIX/NAMESPACE/UID/NAME`. Existing clusters keep their
  # prefix.
  etcd_key_prefix: "/pgherd"
  # Secret in each cluster's namespace whose `ca.crt` verifies etcd's certificate. Turns on TLS.
  etcd_ca_secret: "example"
  # Secret in each cluster's namespace with `tls.crt` and `tls.key`, which Patroni shows to etcd.
  # Turns on TLS.
  etcd_client_certificate_secret: "example"
  # Secret in each cluster's namespace with the `username` and `password` for etcd.
  etcd_credentials_secret: "example"
  # Where Patroni keeps its state: true in ConfigMaps, with services that select pods by label; false
  # in Endpoints, with a master service without selector. Scale clusters to one pod before a change:
  # clusters with several pods are left as they are, because their members would lose contact with
  # each other.
  kubernetes_use_configmaps: true
  # Spilo image for all database pods; the manifest field `dockerImage` wins.
  docker_image: "ghcr.io/zalando/spilo-18:4.1-p2"
  # Number of clusters that are reconciled concurrently.
  workers: 8
  # Interval between full reconciliations of all clusters.
  resync_period: "30m"
  # Interval between retries for clusters whose last operation failed.
  repair_period: "5m"
  # If false, all maintenance windows are ignored and maintenance may run at any time.
  enable_maintenance_windows: true
  # Default maintenance windows, in UTC: `HH:MM-HH:MM` or `Ddd:HH:MM-HH:MM`.
  # `maintenance_window_operations` lists the operations that wait for them. Invalid entries are
  # skipped with a warning.
  maintenance_windows: ["Sat:02:00-04:00"]
  # Operations that wait for a maintenance window, if the cluster has one: `upgrade` (major version),
  # `node_departure` (switchover away from a draining node), `rolling_update` (recreating pods),
  # `restart` (of PostgreSQL, for a parameter), `pooler_update` (recreating pooler pods). Other
  # operations run immediately. The annotation `pgherd.io/maintenance-until` on a cluster allows all
  # operations until the given time.
  maintenance_window_operations: ["upgrade", "node_departure"]
  # Maximum number of clusters that roll out a new operator configuration or release at the same time.
  # If one stays unhealthy, the others wait until it is fixed; it receives a corrected configuration
  # first. 0: no limit.
  max_updating_clusters: 3
  # Verify each new base backup by restoring it, on `backup_proof_schedule`; manifest
  # `enableBackupProof` wins. Requires pgherd's image. During this test restore, each cluster needs
  # one extra volume of a member's size.
  enable_backup_proof: false
  # Cron schedule, in UTC, for verifying the newest base backup. A backup that is already verified is
  # skipped.
  backup_proof_schedule: "0 5 * * *"
  # Issue a certificate for each cluster without `tls`, signed by a per-cluster CA, and renew it
  # without a restart; manifest `enableServerCertificate` wins. Clients, poolers and the operator
  # verify the server with `ca.crt` in the Secret `CLUSTER-certificate`. If false, pods use
  # self-signed certificates, which encrypt but do not authenticate. Enabling this option recreates
  # the pods of existing clusters.
  enable_server_certificates: true
  # Raise the memory request of every container that we build to its memory limit;
  # `max_memory_request` still applies afterwards.
  set_memory_request_to_limit: false
  # Mount a memory-backed `/dev/shm` in the database container. A manifest can only switch it on.
  enable_shm_volume: true
  # Deprecated, use `sidecars`. Sidecar name to image, in every database pod, with the default
  # resources.
  sidecar_docker_images: {"example": "example"}
  # Complete Kubernetes containers for every database pod, with name and image. On equal names the
  # manifest wins, then this list, then `sidecar_docker_images`, then Scalyr. Cannot be written in a
  # ConfigMap; `enable_sidecars` does not affect it.
  sidecars: []
  # Minimum number of members; -1 for none. A standby cluster that asks for 1 stays at 1. It wins over
  # `max_instances`.
  min_instances: -1
  # Maximum number of members; -1 for none. 0 is a real limit and scales every cluster to zero.
  max_instances: -1
  # Name of an annotation; clusters carrying it with value `true` are exempt from `min_instances` and
  # `max_instances`. Empty = feature off.
  ignore_instance_limits_annotation_key: "example"
  # Name of an annotation; clusters carrying it with value `true` are exempt from `min_*_limit` and
  # `max_*_request`. Empty = feature off.
  ignore_resources_limits_annotation_key: "example"
  # System roles and password rotation.
  users:
    # Superuser that initdb creates; also the user of the backup job and `POSTGRES_USER` of sidecars.
    # Must differ from the user of the pooler.
    super_username: "postgres"
    # Role used for streaming replication and for cloning with pg_basebackup.
    replication_username: "standby"
    # Roles granted to every database owner (owners from `databases` and `_owner` roles of prepared
    # databases). The roles must already exist in the image. If an ALTER for an owner fails, the owner
    # role is revoked from each of these roles and the ALTER retried.
    additional_owner_roles: ["example"]
    # Rotate credentials in the secrets of manifest and prepared-database login roles that do not own
    # a database: each rotation creates role `<name><YYMMDD>`.
    enable_password_rotation: false
    # Days between rotations (1 is the shortest useful value).
    password_rotation_interval: 90
    # Days after which roles left over from rotation are dropped; checked only when a rotation happens
    # or rotation is switched off for a user. Raised to twice the interval (with a warning) if
    # smaller.
    password_rotation_user_retention: 180
  # Policy for major version upgrades.
  major_version_upgrade:
    # `off`: operator never runs the upgrade script except for teams on the allow list; `manual`: a
    # higher version in the manifest triggers it; `full`: in addition clusters below
    # `minimal_major_version` are upgraded to `target_major_version` without touching the manifest.
    # ConfigMap values are not checked; an unknown value behaves like `manual`.
    major_version_upgrade_mode: "manual"
    # Teams whose clusters are upgraded even in mode `off`. Exact, case-sensitive match with `teamId`.
    major_version_upgrade_team_allow_list: ["example"]
    # Lowest acceptable major version in mode `full`. Compared as integers; unparsable counts as 0.
    minimal_major_version: "14"
    # Version used for clusters below the minimum in mode `full`.
    target_major_version: "18"
  # How clusters are laid out on Kubernetes.
  kubernetes:
    # Set the `postgresql` object as controller owner of child objects (not PVCs, not secrets in
    # foreign namespaces). Disables the delete-annotation check.
    enable_owner_references: false
    # Service account of database, pooler and backup pods; created per namespace if missing. Wins over
    # the name inside `pod_service_account_definition` (warning).
    pod_service_account_name: "postgres-pod"
    # YAML or JSON of the ServiceAccount to create; its namespace is ignored. Empty: a minimal one.
    # Its name is `pod_service_account_name` in any case.
    pod_service_account_definition: ""
    # YAML or JSON of the RoleBinding to create next to the service account; it is not updated later.
    # Empty: binds the account to a ClusterRole of the same name.
    pod_service_account_role_binding_definition: ""
    # terminationGracePeriodSeconds of database, pooler and backup pods.
    pod_terminate_grace_period: "5m"
    # Liveness probe of the database container; the one of a manifest replaces it as a whole. Cannot
    # be written in a ConfigMap.
    liveness_probe: {}
    # Run the Postgres (and backup) container privileged; needed only for EBS resizing from inside the
    # pod.
    spilo_privileged: false
    # `allowPrivilegeEscalation` of the Postgres and backup containers.
    spilo_allow_privilege_escalation: true
    # Pod-level runAsUser; manifest `spiloRunAsUser` wins. Unset: not written.
    spilo_runasuser: 1
    # Pod-level runAsGroup; manifest `spiloRunAsGroup` wins. Unset: not written.
    spilo_runasgroup: 1
    # Pod-level fsGroup (also used for pooler pods); manifest `spiloFSGroup` wins. Unset: not written.
    spilo_fsgroup: 1
    # Linux capabilities added to the Postgres container; upper-cased.
    additional_pod_capabilities: ["example"]
    # Make database, pooler and backup pods pass the restricted Pod Security Standard: not root
    # (101:103 where no ids are set), no privilege escalation, no capabilities, seccomp
    # RuntimeDefault, and for the database a read-only root file system with volumes at `/run` and
    # `/tmp`, which needs pgherd's own image. Wins over `spilo_privileged`,
    # `spilo_allow_privilege_escalation` and `additional_pod_capabilities`. Does not apply to clusters
    # that were taken over from another operator; manifest `podSecurityRestricted` wins.
    pod_security_restricted: false
    # Write no default user ID, group ID or fsGroup into pods, because the platform assigns them, as
    # OpenShift does. IDs that the configuration or a manifest sets are still written.
    pod_ids_from_platform: false
    # Namespace to watch; `*` for all, empty for the one of the operator. The environment variable
    # `WATCHED_NAMESPACE` wins.
    watched_namespace: "example"
    # Name template of the primary PDB; placeholder `{cluster}`.
    pdb_name_format: "postgres-{cluster}-pdb"
    # True: the primary PDB selects only the pod with role `master`. False: it selects all pods of the
    # cluster; with `synchronous_mode_strict` its minAvailable then becomes
    # `synchronous_node_count`+1.
    pdb_master_label_selector: true
    # False keeps both PDBs but relaxes them (primary: minAvailable 0, critical-op: maxUnavailable
    # 100%). True also makes Patroni label pods `critical-operation=true` during bootstrap.
    enable_pod_disruption_budget: true
    # Give each cluster a NetworkPolicy that lets only its own pods and the operator reach Patroni's
    # API, and `network_policy_clients` the database. `false` deletes the policies. If unset, existing
    # policies are left alone, and a Spilo cluster that no policy selects gets one that closes only
    # Patroni's port.
    enable_network_policies: true
    # Namespaces and address ranges (`10.0.0.0/8`) that may reach PostgreSQL and the poolers. Empty:
    # no restriction.
    network_policy_clients: ["example"]
    # Namespaces and address ranges that may reach all ports, in addition to the operator's namespace:
    # monitoring, or an operator outside of Kubernetes.
    network_policy_operators: ["example"]
    # How a larger `volume.size` is applied. `pvc`: patch the PVC; `ebs`: resize the EBS volume and
    # the file system directly; `mixed`: adjust size, type, iops and throughput through the AWS API,
    # then patch the PVC; `off`: nothing. ConfigMap values are not checked; unknown values behave like
    # `pvc`.
    storage_resize_mode: "pvc"
    # Allow `initContainers` in manifests. False: new clusters with them are refused, existing ones
    # get a warning.
    enable_init_containers: true
    # Allow `sidecars` in manifests. False: new clusters with them are refused, existing ones get a
    # warning.
    enable_sidecars: true
    # Mount a memory-backed emptyDir `postgresql-run` at `/var/run/postgresql` in every container of
    # the database pod.
    share_pgsocket_with_sidecars: false
    # Name of credential Secrets; placeholders `{username}` (with `-` for `_`), `{cluster}`,
    # `{tprkind}` (`postgresql`) and `{tprgroup}` (`acid.zalan.do`).
    secret_name_template: "{username}.{cluster}.credentials.{tprkind}.{tprgroup}"
    # DNS domain of the Kubernetes cluster, for names in certificates that pgherd issues. The operator
    # itself connects to the address of the leader's pod.
    cluster_domain: "cluster.local"
    # Secret with the token for the Teams API, keys `read-only-token-type` and
    # `read-only-token-secret`. Without namespace: the one of the operator.
    oauth_token_secret_name: "postgresql-operator"
    # Deprecated, use `infrastructure_roles_secrets`. Secret with the keys `user1`, `password1`,
    # `inrole1`, `user2` and so on. Without namespace: the one of the operator.
    infrastructure_roles_secret_name: "example"
    # Secrets that define roles for every cluster, one role each. In a ConfigMap: one Secret, as
    # `key:value` pairs with commas between.
    infrastructure_roles_secrets:
    -
      # Secret to read, `name` or `namespace/name`. Without namespace: the operator's, then `default`.
      secretname: "example"
      # Key in the Secret that holds the role name.
      userkey: "example"
      # Key that holds the password.
      passwordkey: "example"
      # Key that holds the name of one role to be member of.
      rolekey: "example"
      # Role name to use when the Secret has no `userkey` entry.
      defaultuservalue: "example"
      # Group role to use when the Secret has no `rolekey` entry.
      defaultrolevalue: "example"
      # Key in the Secret that holds a YAML role description.
      details: "example"
      # Treat the keys as numbered prefixes: `user1`, `password1`, `inrole1`, `user2` …
      template: true
    # Label that Patroni keeps on pods with the role (`master`/`replica`); also set on services,
    # endpoints and pooler objects.
    pod_role_label: "spilo-role"
    # Labels put on all objects of a cluster and used in all selectors. A change is not applied to a
    # cluster with several pods.
    cluster_labels: {"application": "spilo"}
    # Label keys copied from the `postgresql` object to child objects (not used in selectors).
    inherited_labels: ["example"]
    # Annotation keys (exact match) copied from the `postgresql` object to child objects.
    inherited_annotations: ["example"]
    # Regular expressions (matching anywhere); annotations of the resource whose keys match are copied
    # to StatefulSet, pooler Deployments and streams. An expression that cannot be read is ignored
    # with a warning.
    downscaler_annotations: ["example"]
    # Annotation keys skipped when actual and desired objects are compared.
    ignored_annotations: ["example"]
    # Label whose value is the cluster name.
    cluster_name_label: "cluster-name"
    # Name of an annotation that must hold today's date (`YYYY-MM-DD`, operator local time) at the
    # time of deletion, else child objects are kept. Empty = check off.
    delete_annotation_date_key: "example"
    # Name of an annotation that must hold the cluster name at the time of deletion, else child
    # objects are kept. Empty = check off.
    delete_annotation_name_key: "example"
    # Labels a node must carry to count as ready. Non-empty: adds a required node affinity to database
    # and pooler pods, and an unschedulable node that lacks them loses its master pods.
    node_readiness_label: {"example": "example"}
    # How node readiness labels join the required terms of a manifest: `OR` adds one more term, `AND`
    # adds to every term. Empty: only the manifest's terms apply.
    node_readiness_label_merge: "OR"
    # Keys of taints that announce the end of a node. Primaries leave such a node as they leave a
    # cordoned one.
    node_drain_taints: ["karpenter.sh/disrupted", "karpenter.sh/disruption", "ToBeDeletedByClusterAutoscaler"]
    # Annotations for database, pooler and backup pods; manifest `podAnnotations` override per key.
    custom_pod_annotations: {"example": "example"}
    # One toleration as keys `key`, `operator`, `value` and `effect`; used when the manifest has no
    # `tolerations`.
    toleration: {"key": "dedicated", "operator": "Exists"}
    # ConfigMap whose entries become environment variables of the database container. Looked for in
    # the given (or the operator's) namespace, then in the one of the cluster.
    pod_environment_configmap: "example"
    # Secret in the namespace of the cluster whose entries become environment variables, by reference.
    # It is waited for until `resource_check_timeout`.
    pod_environment_secret: "example"
    # How long to keep retrying (once a minute) to move master pods off an unschedulable node.
    master_pod_move_timeout: "20m"
    # Add pod anti-affinity between pods of the same cluster (and between pods of the same pooler).
    enable_pod_antiaffinity: false
    # True: preferred (weight 1) instead of required anti-affinity.
    pod_antiaffinity_preferred_during_scheduling: false
    # Topology key of that anti-affinity.
    pod_antiaffinity_topology_key: "kubernetes.io/hostname"
    # `ordered_ready` starts the pods of a cluster one at a time, `parallel` all at once.
    pod_management_policy: "ordered_ready"
    # Keys `when_deleted` and `when_scaled`, values `retain` or `delete`; anything but `delete` means
    # retain. A cluster that is scaled to 0 keeps its volumes in any case. `when_deleted: delete` also
    # deletes the last copy.
    persistent_volume_claim_retention_policy: {"when_deleted": "retain", "when_scaled": "retain"}
    # False keeps credential secrets when a cluster is deleted.
    enable_secrets_deletion: true
    # False keeps PVCs when a cluster is deleted. True alone does not delete the last copy of its
    # data.
    enable_persistent_volume_claim_deletion: true
    # Treat each deletion of a cluster like `pgherd delete`: it destroys the last copy of the data,
    # and frees the name. The namespace of a cluster without backups can be deleted too.
    enable_last_copy_deletion: false
    # Add a readiness probe to the Postgres container: HTTP GET `/readiness` port 8008, delay 6 s,
    # period 10 s, timeout 5 s, success 1, failure 3.
    enable_readiness_probe: false
    # Allow secrets outside the cluster namespace: `<namespace>.<user>` under `users`, and
    # `secretNamespace` of prepared databases.
    enable_cross_namespace_secret: false
    # Write a Secret into another namespace only if the ConfigMap `pgherd-consent` there lists the
    # cluster or its namespace under `secrets-from`. With false, a missing ConfigMap causes a warning.
    require_namespace_consent: false
    # Delay the deletion of a `postgresql` object with the finalizer `postgres-operator.acid.zalan.do`
    # until its child objects are deleted. False removes the finalizer.
    enable_finalizers: false
  # Default, minimum and maximum resources of database containers.
  postgres_pod_resources:
    # Default CPU request of the Postgres container, manifest and legacy sidecars and (if its own
    # value is empty) the backup job. Empty or `0` = none.
    default_cpu_request: "100m"
    # Default memory request of the Postgres container, manifest and legacy sidecars and (if its own
    # value is empty) the backup job. Empty or `0` = none.
    default_memory_request: "100Mi"
    # Default CPU limit, same scope as the request. Empty or `0` = none.
    default_cpu_limit: "100m"
    # Default memory limit, same scope as the request. Empty or `0` = none.
    default_memory_limit: "100Mi"
    # Minimum CPU limit of the database container: smaller and missing limits are raised, with the
    # event `ResourceLimits`. Empty for none.
    min_cpu_limit: "100m"
    # Minimum memory limit of the database container: smaller and missing limits are raised, with the
    # event `ResourceLimits`. Empty for none.
    min_memory_limit: "100Mi"
    # Upper bound for the CPU request of the Postgres container, applied last. Empty or unparsable =
    # off.
    max_cpu_request: "100m"
    # Upper bound for the memory request of the Postgres container, applied last. Empty or unparsable
    # = off.
    max_memory_request: "100Mi"
  # Timeouts and polling intervals.
  timeouts:
    # Poll interval while waiting for a StatefulSet, its pods, a PDB deletion or
    # `pod_environment_secret`.
    resource_check_interval: "3s"
    # Time limit for those waits.
    resource_check_timeout: "10m"
    # Time for a changed pod to get its node, volumes and images. After it, the last working
    # configuration returns.
    pod_label_wait_timeout: "10m"
    # Time to wait for a deleted pod to disappear.
    pod_deletion_wait_timeout: "10m"
    # No effect; use the environment variable `CRD_READY_WAIT_INTERVAL`.
    ready_wait_interval: "4s"
    # No effect; use the environment variable `CRD_READY_WAIT_TIMEOUT`.
    ready_wait_timeout: "30s"
    # Pause between retries of a Patroni REST call.
    patroni_api_check_interval: "1s"
    # Total time for such retries.
    patroni_api_check_timeout: "5s"
  # Services, load balancers and their host names.
  load_balancer:
    # Value of `{hostedzone}` in the DNS templates.
    db_hosted_zone: "db.example.com"
    # Type LoadBalancer for the master service unless the manifest says otherwise.
    enable_master_load_balancer: true
    # Type LoadBalancer for the master pooler service unless the manifest says otherwise.
    enable_master_pooler_load_balancer: false
    # Type LoadBalancer for the replica service unless the manifest says otherwise.
    enable_replica_load_balancer: false
    # Type LoadBalancer for the replica pooler service unless the manifest says otherwise.
    enable_replica_pooler_load_balancer: false
    # Type NodePort for the master service unless the manifest says otherwise; overrides LoadBalancer.
    # The port is chosen by Kubernetes.
    enable_master_node_port: false
    # Type NodePort for the master pooler service unless the manifest says otherwise; overrides
    # LoadBalancer.
    enable_master_pooler_node_port: false
    # Type NodePort for the replica service unless the manifest says otherwise; overrides
    # LoadBalancer.
    enable_replica_node_port: false
    # Type NodePort for the replica pooler service unless the manifest says otherwise; overrides
    # LoadBalancer.
    enable_replica_pooler_node_port: false
    # Annotations of all database and pooler services; `serviceAnnotations` and the ones by role of a
    # manifest win.
    custom_service_annotations: {"example": "example"}
    # Host name template for the master load balancer; placeholders `{cluster}`, `{namespace}`,
    # `{team}`, `{hostedzone}`; result lower-cased.
    master_dns_name_format: "{cluster}.{namespace}.{hostedzone}"
    # Deprecated second host name, added after a comma when the cluster name starts with `<teamId>-`;
    # `{cluster}` is then the name without that prefix. Placeholders `{cluster}`, `{team}`,
    # `{hostedzone}`.
    master_legacy_dns_name_format: "{cluster}.{team}.{hostedzone}"
    # Same as `master_dns_name_format` for the replica load balancer.
    replica_dns_name_format: "{cluster}-repl.{namespace}.{hostedzone}"
    # Same as `master_legacy_dns_name_format` for the replica load balancer.
    replica_legacy_dns_name_format: "{cluster}-repl.{team}.{hostedzone}"
    # externalTrafficPolicy of LoadBalancer and NodePort services.
    external_traffic_policy: "Cluster"
  # Cloud storage and credentials.
  aws_or_gcp:
    # S3 bucket for WAL and base backups: `WAL_S3_BUCKET` plus empty `WAL_BUCKET_SCOPE_PREFIX` and
    # `WAL_BUCKET_SCOPE_SUFFIX=/<cluster UID>`. Also used for clones without `s3_wal_path`.
    wal_s3_bucket: "example"
    # Region of the EBS API client used by modes `ebs` and `mixed`. Not used for backups.
    aws_region: "eu-central-1"
    # GCS bucket for WAL: `WAL_GS_BUCKET` plus the scope variables; second choice for clones.
    wal_gs_bucket: "example"
    # Value of `GOOGLE_APPLICATION_CREDENTIALS` in database pods (and
    # `CLONE_GOOGLE_APPLICATION_CREDENTIALS` for GCS clones).
    gcp_credentials: "example"
    # Azure storage account for WAL: `AZURE_STORAGE_ACCOUNT` plus the scope variables; third choice
    # for clones.
    wal_az_storage_account: "example"
    # S3 bucket for Postgres log shipping: `LOG_S3_BUCKET`, `LOG_BUCKET_SCOPE_SUFFIX`,
    # `LOG_BUCKET_SCOPE_PREFIX`.
    log_s3_bucket: "example"
    # Value of pod annotation `iam.amazonaws.com/role` (database and backup pods).
    kube_iam_role: "example"
    # Role ARN written as annotation `eks.amazonaws.com/role-arn` to the pod service account and kept
    # in sync (removed again when emptied); also sets `CLONE_`/`STANDBY_` `AWS_ROLE_ARN` and
    # `AWS_WEB_IDENTITY_TOKEN_FILE`.
    irsa_role_arn: "example"
    # Secret mounted into all containers of database and backup pods.
    additional_secret_mount: "example"
    # Mount path of that secret.
    additional_secret_mount_path: "example"
    # Without effect. Accepted because configurations of the Zalando operator 1.x have it.
    enable_ebs_gp3_migration: true
    # Without effect. Accepted because configurations of the Zalando operator 1.x have it.
    enable_ebs_gp3_migration_max_size: 1
  # The logical backup job.
  logical_backup:
    # Cron schedule of dumps; `logicalBackupSchedule` of a manifest wins. The CRD accepts numbers, `*`
    # and `/step` only; a ConfigMap accepts whatever CronJobs accept.
    logical_backup_schedule: "30 00 * * *"
    # Image of the backup job. `pgherd/postgres` also works.
    logical_backup_docker_image: "ghcr.io/zalando/postgres-operator/logical-backup:v2.0.1"
    # `sql`: one file by `pg_dumpall`. `databases`: one file for each database, dumped in parallel, in
    # the form that `pg_restore` reads, and one with roles (`LOGICAL_BACKUP_FORMAT`; only with
    # pgherd's own image).
    logical_backup_format: "sql"
    # Storage backend, selects which environment variables the job gets.
    logical_backup_provider: "s3"
    # `LOGICAL_BACKUP_AZURE_STORAGE_ACCOUNT_NAME` (provider `az`).
    logical_backup_azure_storage_account_name: "example"
    # `LOGICAL_BACKUP_AZURE_STORAGE_CONTAINER` (provider `az`).
    logical_backup_azure_storage_container: "example"
    # `LOGICAL_BACKUP_AZURE_STORAGE_ACCOUNT_KEY` when not empty (provider `az`).
    logical_backup_azure_storage_account_key: "example"
    # `LOGICAL_BACKUP_S3_BUCKET` (all providers).
    logical_backup_s3_bucket: "example"
    # `LOGICAL_BACKUP_S3_BUCKET_PREFIX` (all providers).
    logical_backup_s3_bucket_prefix: "spilo"
    # `LOGICAL_BACKUP_S3_REGION` (provider `s3`).
    logical_backup_s3_region: "example"
    # `LOGICAL_BACKUP_S3_ENDPOINT` (provider `s3`).
    logical_backup_s3_endpoint: "example"
    # `AWS_ACCESS_KEY_ID` when not empty (provider `s3`).
    logical_backup_s3_access_key_id: "example"
    # `AWS_SECRET_ACCESS_KEY` when not empty (provider `s3`).
    logical_backup_s3_secret_access_key: "example"
    # `LOGICAL_BACKUP_S3_SSE` (provider `s3`); server-side encryption mode, empty = none.
    logical_backup_s3_sse: "example"
    # `LOGICAL_BACKUP_S3_RETENTION_TIME`, e.g. `3 days`; manifest `logicalBackupRetention` wins. Empty
    # = keep all. The Zalando operator's image applies it with the provider `s3` only.
    logical_backup_s3_retention_time: "example"
    # `LOGICAL_BACKUP_GOOGLE_APPLICATION_CREDENTIALS` when not empty (provider `gcs`).
    logical_backup_google_application_credentials: "example"
    # Beginning of the CronJob's name; the whole is cut to 52 characters, without dashes at the end.
    logical_backup_job_prefix: "logical-backup-"
    # Secret in the cluster namespace whose keys become environment variables of the job (e.g.
    # `LOGICAL_BACKUP_CONNECT_RETRIES`, default 10, and `LOGICAL_BACKUP_CONNECT_RETRY_DELAY`, default
    # 2 s). Missing secret fails the sync.
    logical_backup_cronjob_environment_secret: "example"
    # CPU request of the backup pod; empty = `default_cpu_request`.
    logical_backup_cpu_request: "100m"
    # Memory request of the backup pod; empty = `default_memory_request`.
    logical_backup_memory_request: "100Mi"
    # CPU limit of the backup pod; empty = `default_cpu_limit`.
    logical_backup_cpu_limit: "100m"
    # Memory limit of the backup pod; empty = `default_memory_limit`.
    logical_backup_memory_limit: "100Mi"
    # successfulJobsHistoryLimit of the CronJob.
    logical_backup_successful_jobs_history_limit: 3
    # failedJobsHistoryLimit of the CronJob.
    logical_backup_failed_jobs_history_limit: 3
    # ttlSecondsAfterFinished of the jobs.
    logical_backup_ttl_seconds_after_finished: 86400
  # Debugging options.
  debug:
    # Log at debug level.
    debug_logging: true
    # False: the operator never connects to Postgres (no roles, databases, extensions). Command line
    # `-nodatabaseaccess` forces false.
    enable_database_access: true
  # Human roles from the Teams API and from `PostgresTeam` objects.
  teams_api:
    # Ask the Teams API for members of the owning, additional and superuser teams. Command line
    # `-noteamsapi` forces false.
    enable_teams_api: true
    # Base URL of the Teams API; trailing slashes are cut.
    teams_api_url: "https://teams.example.com/api/"
    # Settings of every team member's role (`ALTER ROLE ... SET`). In a ConfigMap, values with commas
    # or colons need quotes.
    team_api_role_configuration: {"log_statement": "all"}
    # Make members of the owning team superusers.
    enable_team_superuser: false
    # Create manifest roles with `ADMIN <team_admin_role>` so that team members may grant them.
    enable_admin_role_for_users: true
    # Role granted to team members that are not superusers. Empty = none.
    team_admin_role: "admin"
    # Group role of all team members, also passed to Spilo as `HUMAN_ROLE` (drives the pam line in
    # pg_hba).
    pam_role_name: "zalandos"
    # Passed to Spilo as `PAM_OAUTH2`: token info URL plus PAM module arguments.
    pam_configuration: "https://info.example.com/oauth2/tokeninfo?access_token= uid realm=/employees"
    # Role names that manifest, infrastructure and team roles must not use; such entries are skipped
    # with a warning.
    protected_role_names: ["admin", "cron_admin"]
    # Teams whose members become superusers in every cluster.
    postgres_superuser_teams: ["example"]
    # Watch `PostgresTeam` objects and honour additional teams and members. The PostgresTeam CRD must
    # be installed first; the operator does not register it.
    enable_postgres_team_crd: false
    # Honour `additionalSuperuserTeams` as well.
    enable_postgres_team_crd_superusers: false
    # Rename roles of previous team members by appending `role_deletion_suffix`; undo this when the
    # member returns. Without it they lose LOGIN too, unless `spec.removal.roles` is `keep`.
    enable_team_member_deprecation: false
    # Suffix used for that renaming.
    role_deletion_suffix: "_deleted"
  # The HTTP interface.
  logging_rest_api:
    # Port of the HTTP interface.
    api_port: 8080
    # Size of the per-cluster and per-worker log ring buffers.
    ring_log_lines: 100
    # Size of the per-cluster history of manifest changes.
    cluster_history_entries: 1000
  # The deprecated log shipping sidecar.
  scalyr:
    # Deprecated group. API key of the Scalyr sidecar; environment variable `SCALYR_API_KEY` wins.
    # Sidecar is added only when key and image are both set.
    scalyr_api_key: "example"
    # Image of the Scalyr sidecar (container name `scalyr-sidecar`).
    scalyr_image: "example"
    # Passed as `SCALYR_SERVER_URL` when not empty.
    scalyr_server_url: "https://upload.eu.scalyr.com"
    # CPU request of the Scalyr sidecar.
    scalyr_cpu_request: "100m"
    # Memory request of the Scalyr sidecar.
    scalyr_memory_request: "50Mi"
    # CPU limit of the Scalyr sidecar.
    scalyr_cpu_limit: "1"
    # Memory limit of the Scalyr sidecar.
    scalyr_memory_limit: "500Mi"
  # Defaults of connection poolers.
  connection_pooler:
    # Pods per pooler. In the CRD form 1 is raised to 2.
    connection_pooler_number_of_instances: 2
    # Schema that receives the lookup function in every database.
    connection_pooler_schema: "pooler"
    # Role that the pooler connects with. Must differ from `super_username`.
    connection_pooler_user: "pooler"
    # Image of the pooler.
    connection_pooler_image: "ghcr.io/zalando/postgres-operator/pgbouncer:v2.0.1"
    # Pool mode of the clusters that were adopted, or had a pooler under 0.4.0. All others have
    # session mode, unless their manifest sets `connectionPooler.mode`.
    connection_pooler_mode: "transaction"
    # Connections to each database, shared evenly by the pooler pods (integer division). With the
    # default, the session pools of a new cluster follow `max_connections` instead.
    connection_pooler_max_db_connections: 60
    # Mount the service account's token in pooler pods. PgBouncer needs none, but an injected
    # container may.
    connection_pooler_mount_token: false
    # CPU request of pooler pods when the manifest has none. Empty = none.
    connection_pooler_default_cpu_request: "100m"
    # Memory request of pooler pods when the manifest has none. Empty = none.
    connection_pooler_default_memory_request: "100Mi"
    # CPU limit of pooler pods when the manifest has none. Empty = none.
    connection_pooler_default_cpu_limit: "100m"
    # Memory limit of pooler pods when the manifest has none. Empty = none.
    connection_pooler_default_memory_limit: "100Mi"
  # Defaults of Patroni.
  patroni:
    # Default for Patroni `failsafe_mode`; manifest `patroni.failsafe_mode` wins. If unset, an adopted
    # cluster has it only with etcd.
    enable_patroni_failsafe_mode: true
  # Without effect. Accepted because configurations of the Zalando operator 1.x have it.
  enable_crd_validation: true

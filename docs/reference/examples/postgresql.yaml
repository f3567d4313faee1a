apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  name: acid-example
spec:
  # Number of database pods, within `min_instances` and `max_instances` of the operator. 0 removes all
  # pods and keeps the volumes; roles, databases and the backup job then wait, and disruption budgets
  # are relaxed.
  numberOfInstances: 1
  # Version and parameters of the server.
  postgresql:
    # Major version, as a quoted string. A higher one starts the upgrade, within the maintenance
    # windows and as `major_version_upgrade_mode` allows; a lower one is ignored. 12 to 14 are past
    # their end of life.
    version: "19"
    # Server parameters; every value is a string. Unknown names and invalid values are ignored with a
    # warning. Most parameters are applied through Patroni with a reload, or a restart if PostgreSQL
    # requires one. A few are part of the pod template and cause a rolling update (shared_buffers,
    # shared_preload_libraries, archive_command, ssl*, log*). `password_encryption` also selects the
    # hash of role passwords (default scram-sha-256).
    parameters: {"example": "example"}
    # `auto` derives memory, WAL, parallelism and autovacuum parameters from the members' limits and
    # volumes, and follows a resize with a reload. `parameters` win. `status.tuning` lists each value
    # with its reason.
    tuning: "none"
  # Team that owns the cluster. It is used for the `team` label, for look-ups in the Teams API and in
  # PostgresTeam objects, for the upgrade allow list, and as `{team}` in DNS names. If it is empty, no
  # person gets a role. With `enable_team_id_clustername_prefix`, it is required, and the cluster's
  # name must begin with it.
  teamId: "acid"
  # Data volume of every database pod (PVC `pgdata-<cluster>-<n>`, access mode ReadWriteOnce, mounted
  # at `/home/postgres/pgdata`).
  volume:
    # Requested size. A larger value expands the volumes. For a smaller value, `pgherd move` copies
    # the data to new volumes. A request that was not fulfilled, for example because of a quota, can
    # be lowered.
    size: "10Gi"
    # Limit for automatic growth. When one volume is 80 % full, the volumes of all members grow by a
    # quarter, up to this size. If absent, volumes do not grow automatically.
    maxSize: "100Mi"
    # EBS iops; only with `storage_resize_mode: mixed`. Values below 3000 are ignored.
    iops: 1
    # True: write `subPath` as subPathExpr.
    isSubPathExpr: true
    # Label selector for PVs, copied to the PVC template.
    selector: {}
    # Storage class of the volume claims. `pgherd move` migrates existing volumes to it.
    storageClass: "example"
    # subPath of the data mount.
    subPath: "example"
    # EBS throughput in MB/s; only with `mixed`. Values below 125 are ignored.
    throughput: 1
    # EBS volume type to convert to; only with `storage_resize_mode: mixed`.
    type: "example"
  # A separate volume for the WAL of every database pod (PVC `pgwal-<cluster>-<n>`). Adding or
  # removing it replaces each pod twice. It needs pgherd's image.
  walVolume:
    # Requested size: at least twice `max_wal_size`, plus `wal_keep_size`. A larger value expands the
    # volumes. For a smaller value, `pgherd move` gives each member new volumes.
    size: "10Gi"
    # Limit for automatic growth. When one WAL volume is 80 % full, those of all members grow by a
    # quarter, up to this size. If absent, they do not grow automatically.
    maxSize: "100Mi"
    # Storage class of the WAL claims. `pgherd move` migrates existing volumes to it.
    storageClass: "example"
  # More Services, such as an internal and an external load balancer. Removing an entry deletes its
  # Service, if the operator may list Services.
  additionalServices:
  -
    # The Service is named `CLUSTER-NAME`.
    name: "internal"
    # Where it leads. The default is `primary`.
    target: "primary"
    # The default is `ClusterIP`.
    type: "LoadBalancer"
    # Clients that a load balancer admits. The default is `spec.allowedSourceRanges`, and without that
    # no client.
    allowedSourceRanges: ["10.0.0.0/8"]
    # Annotations of the Service. A certificate that pgherd issues includes the names for
    # external-dns.
    annotations: {"example": "example"}
    # Labels of the Service. They cannot replace the operator's.
    labels: {"example": "example"}
    # `Local` keeps the client's address. The default is the option `external_traffic_policy`.
    externalTrafficPolicy: "Local"
    # Implementation of the load balancer. Kubernetes refuses to change it later.
    loadBalancerClass: "example"
    # Port on the nodes. By default, Kubernetes chooses it.
    nodePort: 30432
    # Port for clients. The default is 5432.
    port: 5432
  # Additional volumes of the database pods. A volume is skipped with a warning if its mount path is
  # already in use or is `/home/postgres/pgdata`.
  additionalVolumes:
  -
    # Mount path.
    mountPath: "/opt/data"
    # Volume name.
    name: "more"
    # Any Kubernetes volume source, with keys in any case. The API server does not check it; a
    # malformed one makes the whole resource invalid.
    volumeSource: {"emptyDir": {}}
    # True: write subPathExpr.
    isSubPathExpr: true
    # subPath of the mount.
    subPath: "example"
    # Containers that get the mount; `all` as the only entry means every container, init containers
    # excepted.
    targetContainers: ["example"]
  # CIDR list for loadBalancerSourceRanges of every load balancer of the cluster (IPv4 or IPv6).
  # Empty, null or missing means locked to localhost.
  allowedSourceRanges: ["10.0.0.0/8"]
  # Object store, schedule and retention of this cluster's backups.
  backup:
    # `s3://BUCKET`, `gs://BUCKET` or `azure://CONTAINER`, optionally with a path. The archive is
    # below it, in `spilo/CLUSTER/UID`. After a change, earlier backups stay in the previous place,
    # where retention no longer applies.
    destination: "s3://backups"
    # Address of a store other than the provider's, such as MinIO.
    endpoint: "https://minio.example.org:9000"
    # Region of an S3 bucket. AWS usually needs none.
    region: "eu-west-1"
    # Secret with the keys `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, or
    # `GOOGLE_SERVICE_ACCOUNT_KEY`, or `AZURE_STORAGE_ACCESS_KEY`, `AZURE_STORAGE_SAS_TOKEN` or a
    # service principal. Without it, pods use their identity or the operator's variables. Pods read it
    # when they start.
    secretName: "example"
    # Cron schedule of base backups in UTC. The default is `0 1 * * *`.
    schedule: "30 2 * * *"
    # Keep this many base backups and this many days, with the WAL since the oldest backup. The
    # default is 5.
    retain: 14
    # `true`: delete the backups and WAL of earlier major versions once the running version alone
    # fulfills `retain`. By default, they stay forever. Needs pgherd's image.
    expireEarlierVersions: true
    # `true`: a new cluster continues the latest archive of its name and namespace. It starts empty,
    # or from `clone`, only if the store has none. `false`: this cluster replaces those archives
    # without their data. If unset, a new cluster waits for this choice while there are any, unless
    # `pgherd delete` has freed its name. Needs pgherd's image.
    recover: true
    # A second store, which gets a copy of the backups and the WAL. PostgreSQL never waits for it.
    # `recover` reads both stores. Needs pgherd's image.
    copy:
      # `s3://BUCKET`, `gs://BUCKET` or `azure://CONTAINER`, optionally with a path. The copy is below
      # it, in `spilo/CLUSTER/UID`. Choose another provider or account than that of the first archive.
      destination: "s3://offsite"
      # Address of a store other than the provider's, such as MinIO.
      endpoint: "https://minio.example.org:9000"
      # Region of an S3 bucket. AWS usually needs none.
      region: "eu-north-1"
      # Secret with the same keys as that of `spec.backup.secretName`. Without it, pods use their
      # identity. Pods read it when they start.
      secretName: "example"
      # Keep this many base backups and this many days in the copy. The default is that of the first
      # archive.
      retain: 30
  # Take the first data from another cluster. It has no effect later, but stays in the pods'
  # environment. Ignored when `cluster` is an empty string.
  clone:
    # With `timestamp`: start from this backup of `pgherd backups`, not the newest sound one. Needs
    # pgherd's image.
    backup: "base_000000010000000000000002"
    # Source cluster. With `timestamp`, its archive is restored. Otherwise it must run in the same
    # namespace. The name has at most 63 lower-case letters, digits and `-`. If it is empty, nothing
    # is cloned.
    cluster: ""
    # `CLONE_AWS_ACCESS_KEY_ID`.
    s3_access_key_id: "example"
    # `CLONE_AWS_ENDPOINT` and `CLONE_WALE_S3_ENDPOINT`.
    s3_endpoint: "example"
    # `CLONE_AWS_S3_FORCE_PATH_STYLE` as `1` or `0`.
    s3_force_path_style: true
    # `CLONE_AWS_SECRET_ACCESS_KEY`. Stored in clear text in the manifest; prefer
    # `pod_environment_secret`.
    s3_secret_access_key: "example"
    # Full WAL path: `CLONE_WALE_S3_PREFIX`.
    s3_wal_path: "example"
    # Restore from the archive up to this point in time (exclusive), with a numeric UTC offset, e.g.
    # `2026-05-04T10:00:00+00:00`. `latest` restores all of the archive, and needs no `uid`. Absent:
    # copy the running source.
    timestamp: "2026-12-19T12:40:33+01:00"
    # UID of the source object; becomes `CLONE_WAL_BUCKET_SCOPE_SUFFIX=/<uid>` when no `s3_wal_path`
    # is given.
    uid: "efd12e58-5786-11e8-b5a7-06148230260c"
  # Settings shared by both poolers.
  connectionPooler:
    # Pooler image.
    dockerImage: "example"
    # Maximum number of connections to each database. Each pooler pod gets an equal share, rounded
    # down. pgherd's pooler image applies a new value without new pods. In session mode, a new cluster
    # gets nine tenths of what `max_connections` allows, unless the option is changed.
    maxDBConnections: 1
    # `session` gives each client its own server connection. `transaction` shares them and keeps
    # clients connected in a switchover, but ends all session state with each transaction. The default
    # is `session`. A cluster that was adopted, or had a pooler under 0.4.0, follows the option
    # `connection_pooler_mode` instead.
    mode: "transaction"
    # Pods per pooler.
    numberOfInstances: 1
    # Node affinity of pooler pods, instead of `spec.nodeAffinity`.
    nodeAffinity: {}
    # Settings of PgBouncer, such as `server_idle_timeout: "60"`. Sizes apply to each process. Those
    # that pgherd needs for itself are refused. Needs pgherd's pooler image.
    parameters: {"server_idle_timeout": "60"}
    # Annotations of pooler pods. They override `spec.podAnnotations` per key.
    podAnnotations: {"example": "example"}
    # Labels of pooler pods. They cannot replace the operator's.
    podLabels: {"example": "example"}
    # Priority class of pooler pods, instead of that of the members.
    priorityClassName: "example"
    # Requests and limits of the pooler container.
    resources:
      # Upper limits.
      limits:
        # Amount of CPU, e.g. `500m` or `1.5`. `0` counts as absent.
        cpu: "100m"
        # Huge pages of 1 GiB; no default, no bounds.
        hugepages-1Gi: "100Mi"
        # Huge pages of 2 MiB; no default, no bounds.
        hugepages-2Mi: "100Mi"
        # Amount of memory, e.g. `512Mi`. `0` counts as absent.
        memory: "100Mi"
      # Amounts that the scheduler reserves.
      requests:
        # Amount of CPU, e.g. `500m` or `1.5`. `0` counts as absent.
        cpu: "100m"
        # Huge pages of 1 GiB; no default, no bounds.
        hugepages-1Gi: "100Mi"
        # Huge pages of 2 MiB; no default, no bounds.
        hugepages-2Mi: "100Mi"
        # Amount of memory, e.g. `512Mi`. `0` counts as absent.
        memory: "100Mi"
    # Schema that receives the lookup function.
    schema: "example"
    # Run PgBouncer as a sidecar in each database pod instead of in separate pods.
    sidecar: true
    # Handling of a client's startup option that pooled connections cannot keep, such as
    # `search_path`. `refuse` rejects the login, and is the default. `warn` drops and logs it, and is
    # the default of a cluster that was adopted, or had a pooler under 0.4.0. Needs pgherd's pooler
    # image.
    startupOptions: "refuse"
    # Tolerations of pooler pods, instead of `spec.tolerations`.
    tolerations: []
    # Topology spread constraints of pooler pods. One without a `labelSelector` counts the pods of its
    # pooler.
    topologySpreadConstraints: []
    # Database role of the pooler. The superuser, protected and system names are replaced by the
    # configured one.
    user: "pooler"
  # Name of a database of `databases` or `preparedDatabases` to its locale, extensions and first SQL.
  databaseOptions:
    example:
      # Character set, such as `UTF8`. It has to fit the locale.
      encoding: "UTF8"
      # Locale of the C library, such as `de_DE.UTF-8` or `C`.
      locale: "de_DE.UTF-8"
      # Sort order, instead of that of `locale`.
      lcCollate: "C"
      # Character classes, instead of those of `locale`.
      lcCtype: "C.UTF-8"
      # Sort with ICU, such as `de-DE`. Needs PostgreSQL 15.
      icuLocale: "de-DE"
      # Extensions to create, with those that they require, also in an existing database. They go into
      # `public` unless they have a fixed schema. The operator never updates, moves or drops them.
      extensions: ["pg_trgm"]
      # Scripts that run once, as the owner and in one transaction, after the prepared schemas and
      # extensions exist. The database admits only superusers until they have succeeded.
      initSql:
      -
        # The statements themselves.
        sql: "CREATE TABLE notes (text text)"
  # Maps each database's name to its owner. Missing databases are created, and owners are corrected.
  # Nothing is dropped. The name consists of letters, digits, `_` and `-`, the owner is a role of this
  # cluster; other entries are skipped with a warning.
  databases: {"foo": "example"}
  # Refuse to delete this cluster or its namespace. If the resource disappears anyway, the database
  # keeps running.
  deletionProtection: true
  # Spilo image for this cluster.
  dockerImage: "example"
  # Verify each new base backup by restoring it to a separate volume. The status reports the result.
  enableBackupProof: true
  # Run the jobs of pg_cron, TimescaleDB and pg_partman. Temporary clones never do. Spilo ignores this
  # field.
  enableScheduledJobs: true
  # Issue and renew a server certificate, unless `tls` is set. The CA certificate for clients is
  # `ca.crt` in the Secret `CLUSTER-certificate`.
  enableServerCertificate: true
  # True: run a pooler in front of the master service. False: none. Unset: one runs if
  # `connectionPooler` is present.
  enableConnectionPooler: true
  # Run the logical backup CronJob.
  enableLogicalBackup: true
  # Make the master service a LoadBalancer. Ignored when the matching NodePort switch is on.
  enableMasterLoadBalancer: true
  # Make the master service a NodePort service; overrides LoadBalancer.
  enableMasterNodePort: true
  # Make the master pooler service a LoadBalancer. Ignored when the matching NodePort switch is on.
  enableMasterPoolerLoadBalancer: true
  # Make the master pooler service a NodePort service; overrides LoadBalancer.
  enableMasterPoolerNodePort: true
  # Run a pooler in front of the replica service.
  enableReplicaConnectionPooler: true
  # Make the replica service a LoadBalancer. Ignored when the matching NodePort switch is on.
  enableReplicaLoadBalancer: true
  # Make the replica service a NodePort service; overrides LoadBalancer.
  enableReplicaNodePort: true
  # Make the replica pooler service a LoadBalancer. Ignored when the matching NodePort switch is on.
  enableReplicaPoolerLoadBalancer: true
  # Make the replica pooler service a NodePort service; overrides LoadBalancer.
  enableReplicaPoolerNodePort: true
  # Mount a memory-backed `/dev/shm`. It can only be switched on here: false does not override a
  # global true.
  enableShmVolume: true
  # Environment variables of the database container. They override those from the operator's
  # configuration, but not those that the operator sets itself. Names are compared without case.
  env: []
  # envFrom of the Postgres container, passed through.
  envFrom: []
  # Move this cluster's databases to another PostgreSQL server while clients keep writing: `pgherd
  # export`.
  export:
    # Secret whose key `url` connects to the other server:
    # `postgresql://USER:PASSWORD@HOST:PORT/DATABASE`. Keep it until the operation has ended.
    secretName: "new-server"
    # IDs of the differences between source and target that you accept. Any other difference prevents
    # the switch. The status of the operation lists them.
    accepted: ["example"]
    # `HOST:PORT` at which the other server reaches this cluster's primary. An export needs it, and so
    # does the way back of an import.
    address: "db.example.org:5432"
    # Databases to move, each as `NAME` or `SOURCE=TARGET`. The default is the database in the URL of
    # an import, or else all except `postgres`.
    databases: ["example"]
    # Schemas that stay behind, in every moved database.
    excludeSchemas: ["example"]
    # Tables that stay behind, each as `SCHEMA.TABLE`, in every moved database.
    excludeTables: ["public.sessions"]
    # Bytes per second that the copy and the comparison read from the source, such as `20Mi`. By
    # default, there is no limit. It does not apply while writes are stopped, or to a table whose copy
    # began without any limit.
    maxRate: "100Mi"
    # WAL that the source may retain, by default `10Gi`. At half of it, no further table or index
    # starts. Beyond it, the slot is dropped to free the source's disk, and the copy pauses until this
    # value changes.
    maxRetainedWal: "100Mi"
    # `logical` (default) replicates while clients write. `dump` needs no replication, and stops
    # writes for the whole copy.
    method: "logical"
    # `follow` (default) copies, compares and keeps replicating. `switch` then moves the writes to the
    # target. After that, `back` returns them to the source, and `confirm` ends the replication.
    stage: "follow"
    # Replicate to the source after the switch, so that `back` loses no row.
    wayBack: true
  # Images with extensions that the database image lacks. A separate pod checks them before any member
  # gets them.
  extensions:
  -
    # Unique name. If the image has an extension of this name, the image check also runs `CREATE
    # EXTENSION`.
    name: "example"
    # Image with files in `/usr/lib/postgresql/MAJOR/lib` and `/usr/share/postgresql/MAJOR`, as in
    # Debian's packages. It can hold several major versions.
    image: "example"
    # Libraries of this image to append to `shared_preload_libraries`, without `.so`.
    preload: ["example"]
  # With asynchronous replication, promote a replica as soon as the primary's pod is known to have
  # stopped. Transactions that the replica has not received are lost. By default the pod has `ttl`
  # seconds to return with all its data. Synchronous clusters lose nothing and always fail over
  # immediately.
  fastFailover: true
  # Privileges of roles. Missing privileges are granted again. Privileges removed from the list are
  # revoked.
  grants:
  -
    # Role that receives the privileges: any role of this cluster, with or without LOGIN.
    role: "example"
    # The database. Without `schema` the privileges are on the database itself: CONNECT, CREATE,
    # TEMPORARY.
    database: "foo"
    # Privileges to grant.
    privileges: ["TEMPORARY"]
    # The schema. Without `tables` the privileges are on the schema itself: CREATE, USAGE.
    schema: "example"
    # Tables and views of the schema. `*` means all, including those created later. The role also gets
    # USAGE on the schema. INSERT or UPDATE on all tables includes the use of their sequences.
    tables: ["example"]
  # Stop the cluster's pods, poolers and dumps. Volumes, Secrets and the archive are kept, and no
  # other field has to change. Remove the field or set it to false to start the cluster again.
  hibernated: true
  # Move databases from any PostgreSQL server into this cluster while clients keep writing: `pgherd
  # import`.
  import:
    # Secret whose key `url` connects to the other server:
    # `postgresql://USER:PASSWORD@HOST:PORT/DATABASE`. Keep it until the operation has ended.
    secretName: "old-server"
    # IDs of the differences between source and target that you accept. Any other difference prevents
    # the switch. The status of the operation lists them.
    accepted: ["example"]
    # `HOST:PORT` at which the other server reaches this cluster's primary. An export needs it, and so
    # does the way back of an import.
    address: "db.example.org:5432"
    # Databases to move, each as `NAME` or `SOURCE=TARGET`. The default is the database in the URL of
    # an import, or else all except `postgres`.
    databases: ["example"]
    # Schemas that stay behind, in every moved database.
    excludeSchemas: ["example"]
    # Tables that stay behind, each as `SCHEMA.TABLE`, in every moved database.
    excludeTables: ["public.sessions"]
    # Bytes per second that the copy and the comparison read from the source, such as `20Mi`. By
    # default, there is no limit. It does not apply while writes are stopped, or to a table whose copy
    # began without any limit.
    maxRate: "100Mi"
    # WAL that the source may retain, by default `10Gi`. At half of it, no further table or index
    # starts. Beyond it, the slot is dropped to free the source's disk, and the copy pauses until this
    # value changes.
    maxRetainedWal: "100Mi"
    # `logical` (default) replicates while clients write. `dump` needs no replication, and stops
    # writes for the whole copy.
    method: "logical"
    # `follow` (default) copies, compares and keeps replicating. `switch` then moves the writes to the
    # target. After that, `back` returns them to the source, and `confirm` ends the replication.
    stage: "follow"
    # Replicate to the source after the switch, so that `back` loses no row.
    wayBack: true
  # Init containers, complete Kubernetes containers with name and image. Refused while
  # `enable_init_containers` is off.
  initContainers: []
  # Liveness probe of the Postgres container.
  livenessProbe: {}
  # How long dumps are kept, S3 only, e.g. `3 days`, `2 weeks`, `1 month`.
  logicalBackupRetention: "example"
  # Cron schedule of the dump: five fields of numbers, `*` and `/step`.
  logicalBackupSchedule: "30 00 * * *"
  # When version upgrades and switchovers for node drains may happen, in UTC: `HH:MM-HH:MM` or
  # `Ddd:HH:MM-HH:MM`, both ends included, not across midnight. A list with entries replaces the one
  # of the operator configuration.
  maintenanceWindows: ["Sat:02:00-04:00"]
  # Database name to the rules for its masked copies, and the clusters that may receive them. Needs
  # PostgreSQL 15.
  masking:
    example:
      # Clusters that may keep a template of this database, as `NAMESPACE/NAME`. Removing one drops
      # its template and all of its branches.
      receivers: ["preview/acid-preview"]
      # Maps `SCHEMA.TABLE` to `empty`, or to a rule for each column: `keep`, `remove`, `hash`,
      # `email`, `name`, `digits`, `year`, `{value: X}` or `{sql: EXPRESSION}`. `pgherd masking`
      # drafts them.
      tables: {"public.customers": {"email": "email", "notes": "remove"}, "public.audit_log": "empty"}
  # Node port of the master service. Applies only when the manifest itself sets
  # `enableMasterNodePort`.
  masterNodePort: 1
  # Node port of the master pooler service. Applies only when the manifest itself sets
  # `enableMasterPoolerNodePort`.
  masterPoolerNodePort: 1
  # Overrides for the master and master pooler service.
  masterServiceAnnotations: {"example": "example"}
  # Amount of WAL that a replica may have left to replay, such as `16Mi`. The replica service leaves
  # out replicas that lag more. If no replica remains, it leads to the primary.
  maxReplicaLag: "100Mi"
  # Node affinity of database and pooler pods, merged with `node_readiness_label`.
  nodeAffinity: {}
  # Patroni settings; snake_case because they map one to one to Patroni.
  patroni:
    # Keep the primary while Kubernetes cannot be reached, as long as all members confirm it.
    failsafe_mode: true
    # initdb options, merged over the defaults. For `data-checksums`, `debug`, `no-locale`, `noclean`,
    # `nosync` and `sync-only` the value `true` means the bare flag. Only used when the cluster is
    # initialised.
    initdb: {"example": "example"}
    # Seconds between two runs of the loop. 0 counts as absent.
    loop_wait: 1
    # Maximum replica lag of a failover candidate, in bytes. 0 counts as absent.
    maximum_lag_on_failover: 1
    # Complete lines of pg_hba.conf, which replace the default ones. A change is tried first, and
    # takes a reload with pgherd's image and a rolling update with others. Tokens of the Teams API
    # need the line `hostssl all +<pam_role_name> all pam`; in an image without PAM, it rejects its
    # logins.
    pg_hba: ["example"]
    # Seconds to retry Kubernetes and PostgreSQL operations. 0 counts as absent.
    retry_timeout: 1
    # Permanent replication slots: slot name -> properties (`type`, `database`, `plugin`). Removing an
    # entry removes the slot, but only entries this operator process has seen.
    slots: {"example": {"example": "example"}}
    # A transaction is confirmed only after a replica has it; failover then loses no confirmed
    # transaction. With `quorum` any `synchronous_node_count` of the replicas may confirm it, so a
    # slow one delays no commit. With a Patroni before version 4 `quorum` means `true`. `false`
    # replicates asynchronously.
    synchronous_mode: "quorum"
    # With synchronous_mode: refuse writes while there is no synchronous replica.
    synchronous_mode_strict: true
    # Number of synchronous replicas, with synchronous_mode.
    synchronous_node_count: 1
    # Lifetime of the leader lock in seconds, at least `loop_wait` + 2 * `retry_timeout`. 0 counts as
    # absent. The minimum is 10 with pgherd's image and 20 with others.
    ttl: 1
  # Annotations of database, pooler and backup pods; override `custom_pod_annotations` per key.
  podAnnotations: {"example": "example"}
  # Priority class of database pods.
  podPriorityClassName: "example"
  # Make the pods comply with the restricted Pod Security Standard; see the option
  # `pod_security_restricted`. A cluster taken over from another operator ignores the option and uses
  # only this field.
  podSecurityRestricted: true
  # Databases with owner, reader and writer roles, schemas and extensions. Present but empty (`{}`)
  # creates one database named like the cluster, with `-` replaced by `_`.
  preparedDatabases:
    example:
      # Schema for tables whose names have none; most applications expect `public`. It comes first in
      # the `search_path` of new roles, and last in that of existing ones. Unless `schemas` lists it,
      # it has no roles of its own.
      defaultSchema: "public"
      # Also create LOGIN roles `<db>_owner_user`, `<db>_reader_user`, `<db>_writer_user`.
      defaultUsers: true
      # Extension name to schema; it is created there, or moved there.
      extensions: {"example": "example"}
      # Schema name to options; letters, digits and `_`. Other names are skipped with a warning.
      schemas:
        example:
          # Create `<db>_<schema>_owner/_reader/_writer`. False: the database owner owns the schema.
          defaultRoles: true
          # Create LOGIN roles for the schema roles. Ignored when `defaultRoles` is false.
          defaultUsers: true
      # Namespace of the secrets of the default users. Ignored with a warning unless
      # `enable_cross_namespace_secret`.
      secretNamespace: "example"
  # Policy for roles and databases that are removed from this manifest. By default they are kept. Set
  # the policy first, and remove the names in a later edit. If a name is already gone, add it again
  # and then remove it.
  removal:
    # `disable` (default) revokes LOGIN and the role's other flags. `keep` leaves them. `drop` drops
    # the role and reassigns its objects to the owner of each database. Roles created by hand are
    # never changed.
    roles: "drop"
    # `keep` (default) leaves the database unchanged. `disable` refuses connections and keeps the
    # data. `drop` drops the database if `destroyDataOf` also lists it. Databases created by hand are
    # never changed.
    databases: "drop"
    # Databases that may be dropped with all their data. Each has to be listed by name, without
    # wildcards.
    destroyDataOf: ["example"]
  # Node port of the replica service. Applies only when the manifest itself sets
  # `enableReplicaNodePort`.
  replicaNodePort: 1
  # Node port of the replica pooler service. Applies only when the manifest itself sets
  # `enableReplicaPoolerNodePort`.
  replicaPoolerNodePort: 1
  # Overrides for the replica and replica pooler service.
  replicaServiceAnnotations: {"example": "example"}
  # Requests and limits of the database container. The operator configuration sets defaults, minimum
  # limits and maximum requests; a limit below its request is raised to it.
  resources:
    # Upper limits.
    limits:
      # Amount of CPU, e.g. `500m` or `1.5`. `0` counts as absent.
      cpu: "100m"
      # Huge pages of 1 GiB; no default, no bounds.
      hugepages-1Gi: "100Mi"
      # Huge pages of 2 MiB; no default, no bounds.
      hugepages-2Mi: "100Mi"
      # Amount of memory, e.g. `512Mi`. `0` counts as absent.
      memory: "100Mi"
    # Amounts that the scheduler reserves.
    requests:
      # Amount of CPU, e.g. `500m` or `1.5`. `0` counts as absent.
      cpu: "100m"
      # Huge pages of 1 GiB; no default, no bounds.
      hugepages-1Gi: "100Mi"
      # Huge pages of 2 MiB; no default, no bounds.
      hugepages-2Mi: "100Mi"
      # Amount of memory, e.g. `512Mi`. `0` counts as absent.
      memory: "100Mi"
  # Scheduler of database pods.
  schedulerName: "example"
  # Annotations of all four services of the cluster.
  serviceAnnotations: {"example": "example"}
  # Additional containers of the database pods. They get the data volume and the variables POD_NAME,
  # POD_NAMESPACE, POSTGRES_USER and POSTGRES_PASSWORD, which they cannot override. Refused while
  # `enable_sidecars` is off.
  sidecars:
  -
    # Entry point.
    command: ["example"]
    # Environment variables.
    env: []
    # Image; a sidecar without one is refused.
    image: "example"
    # Container name.
    name: "example"
    # Container ports.
    ports: []
    # Requests and limits of the sidecar.
    resources:
      # Upper limits.
      limits:
        # Amount of CPU, e.g. `500m` or `1.5`. `0` counts as absent.
        cpu: "100m"
        # Huge pages of 1 GiB; no default, no bounds.
        hugepages-1Gi: "100Mi"
        # Huge pages of 2 MiB; no default, no bounds.
        hugepages-2Mi: "100Mi"
        # Amount of memory, e.g. `512Mi`. `0` counts as absent.
        memory: "100Mi"
      # Amounts that the scheduler reserves.
      requests:
        # Amount of CPU, e.g. `500m` or `1.5`. `0` counts as absent.
        cpu: "100m"
        # Huge pages of 1 GiB; no default, no bounds.
        hugepages-1Gi: "100Mi"
        # Huge pages of 2 MiB; no default, no bounds.
        hugepages-2Mi: "100Mi"
        # Amount of memory, e.g. `512Mi`. `0` counts as absent.
        memory: "100Mi"
  # Pod fsGroup, also for pooler pods.
  spiloFSGroup: 1
  # Pod runAsGroup.
  spiloRunAsGroup: 1
  # Pod runAsUser.
  spiloRunAsUser: 1
  # Prefer a different zone and node for each member. With `synchronous_mode`, commits wait for a
  # member in another zone than the primary's whenever one is streaming. The condition
  # `SurvivesZoneLoss` has the result.
  spreadMembers: true
  # Run as a read-only standby cluster. Removing the section promotes it, adding it to a running
  # cluster demotes it; meanwhile roles, databases and password rotation wait. At least one of
  # `s3_wal_path`, `gs_wal_path` and `standby_host` is needed, and not both paths.
  standby:
    # Replay each transaction this long after its commit, such as `4h`. The cluster must have one
    # member, whose volume holds the WAL of that time.
    delay: "4h"
    # Replay without delay up to this time (exclusive), and stop there. This restarts the standby
    # leader. A promotion then discards the later WAL. Needs pgherd's image.
    stop_at: "2026-12-19T12:40:33+01:00"
    # `STANDBY_WALE_S3_PREFIX` (with `STANDBY_METHOD=STANDBY_WITH_WALE`).
    s3_wal_path: "example"
    # Remote primary: `STANDBY_HOST` and Patroni `standby_cluster.host`.
    standby_host: "example"
    # Port of the remote primary, as a string: `STANDBY_PORT`. Ignored without `standby_host`.
    standby_port: "example"
    # Slot on the remote primary: `STANDBY_PRIMARY_SLOT_NAME`. Ignored in the pod environment without
    # `standby_host`.
    standby_primary_slot_name: "example"
  # Change data capture for the FabricEventStream operator (`zalando.org/v1`). Entries force
  # `wal_level: logical` and create the role `fes_user`, slots, publications
  # `fes_<database>_<applicationId>` and one FabricEventStream per applicationId. Skipped when its CRD
  # is not installed.
  streams:
  -
    # Groups streams into one FabricEventStream, slot and publication (dashes become underscores in
    # those names).
    applicationId: "app-1"
    # Database with the outbox tables. Unknown database: stream skipped with a warning.
    database: "foo"
    # Table name, optionally `schema.table` (default schema `public`) -> properties.
    tables:
      example:
        # Target event type.
        eventType: "order-event"
        # Id column.
        idColumn: "example"
        # With recovery on: drop failing events instead of parking them.
        ignoreRecovery: true
        # Payload column.
        payloadColumn: "example"
        # Dead letter event type; setting it enables recovery for the table unless `enableRecovery` is
        # false.
        recoveryEventType: "example"
    # Maximum batch size of the sink.
    batchSize: 1
    # Annotation `fes.zalando.org/FES_CPU`; the largest value per applicationId wins.
    cpu: "100m"
    # True: recovery for all tables; false: none; unset: only tables with `recoveryEventType`.
    enableRecovery: true
    # Table name -> jsonpath filter.
    filter: {"example": "example"}
    # Annotation `fes.zalando.org/FES_MEMORY`; the largest value per applicationId wins.
    memory: "100Mi"
  # A synchronous replica that confirms nothing for this long becomes asynchronous, so that commits
  # continue. Patroni checks this every `loop_wait`.
  synchronousTimeoutSeconds: 1
  # Copies of other clusters' databases, with personal data masked. A `PostgresDatabase` object names
  # one in `from` to get its own copy of it, a branch. Removing one drops it, and keeps its branches.
  # Needs PostgreSQL 15.
  templates:
    example:
      # The database that is copied.
      source:
        # Name of the cluster. Its `spec.masking` must list this one as a receiver.
        name: "acid-shop"
        # Namespace of the cluster. The default is that of this one.
        namespace: "shop"
        # Name of the database.
        database: "shop"
      # Cron schedule of the refreshes, in UTC. The default is `0 3 * * *`.
      schedule: "0 3 * * *"
      # Copies that are prepared in advance, so that a new branch does not wait for one. The default
      # is 1.
      spares: 1
  # Lets `PostgresDatabase` objects request a database and a login from other namespaces. Needs
  # PostgreSQL 15.
  tenants:
    # Namespaces whose objects are served, or `*` for all. Removing one releases its databases, and
    # keeps the data.
    namespaces: ["wiki"]
    # Maximum number of databases for one namespace, including those whose object was deleted. The
    # default is 10.
    maxPerNamespace: 10
    # Most connections of each tenant's login. By default there is no limit.
    connectionLimit: 50
    # Extensions that the objects may list.
    extensions: ["pg_trgm"]
    # Maps a database's name to the `NAMESPACE/NAME` of the `PostgresDatabase` that gets it. If the
    # database exists, its owner becomes the object's login, with a new password.
    assign: {"forge": "wiki/main"}
  # Custom server certificate. Needs a suitable fsGroup so that Postgres can read the files (mode
  # 0640).
  tls:
    # Secret mounted at `/tls` (database and pooler pods). Empty string disables the section. If the
    # Secret is missing, the pods do not start.
    secretName: "acid-example-tls"
    # CA file: `SSL_CA_FILE`; relative to `/tls`, or `/tlsca` with `caSecretName`.
    caFile: "ca.crt"
    # Secret with the CA, mounted at `/tlsca`; only with `caFile`.
    caSecretName: "acid-example-ca"
    # Certificate file, relative to `/tls` or absolute: `SSL_CERTIFICATE_FILE`.
    certificateFile: "tls.crt"
    # Key file, relative to `/tls` or absolute: `SSL_PRIVATE_KEY_FILE`.
    privateKeyFile: "example"
  # Tolerations of database, pooler and backup pods; a list with entries replaces the configured one.
  tolerations: []
  # Topology spread constraints of database and backup pods. Write a labelSelector: a constraint
  # without one matches nothing.
  topologySpreadConstraints: []
  # Password, memberships and settings for roles of `users` or `preparedDatabases`, by the role's
  # name. The superuser takes only a password.
  userOptions:
    example:
      # Your own Secret with the password. pgherd copies it into the role's usual Secret, follows its
      # changes, and does not rotate the role. A new role waits for it.
      passwordFrom:
        # Name of the Secret. It needs no labels, and pgherd never changes it.
        name: "example"
        # Key whose value is the password.
        key: "example"
      # Roles whose privileges this role gets, such as `pg_monitor`.
      memberOf: ["pg_monitor"]
      # Like `memberOf`, and this role may also grant them to others (`WITH ADMIN OPTION`).
      adminOf: ["pg_signal_backend"]
      # Parameters for the role's new sessions in all databases, such as `search_path`.
      settings: {"statement_timeout": "5min"}
  # Maps each role's name to its flags: [NO]SUPERUSER, INHERIT, LOGIN, CREATEROLE, CREATEDB,
  # REPLICATION, BYPASSRLS, all lower or all upper case. Each role gets a password in a Secret; LOGIN
  # is added unless NOLOGIN is given. Names consist of lower-case letters, digits, `-` and `_`; names
  # of system and protected roles are skipped. With `enable_cross_namespace_secret` the part before a
  # dot is the namespace of the Secret.
  users: {"example": ["NOSUPERUSER"]}
  # Roles excluded from any rotation.
  usersIgnoringSecretRotation: ["example"]
  # Roles whose password is replaced in place (no extra role). System users in this list cause a
  # rolling restart, the pooler user a pooler restart.
  usersWithInPlaceSecretRotation: ["example"]
  # Roles with rotating credentials even if rotation is globally off; also allowed for database owners
  # and system users.
  usersWithSecretRotation: ["example"]

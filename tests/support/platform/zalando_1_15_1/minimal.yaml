# The Zalando operator 1.15.1 with its chart's defaults: the stored configuration, a manifest, and the generated objects.
# Passwords and image registries are placeholders. Addresses, status and Patroni's state are left out.
apiVersion: acid.zalan.do/v1
configuration:
  aws_or_gcp:
    aws_region: eu-central-1
    enable_ebs_gp3_migration: false
    enable_ebs_gp3_migration_max_size: 1000
  connection_pooler:
    connection_pooler_default_cpu_limit: '1'
    connection_pooler_default_cpu_request: 500m
    connection_pooler_default_memory_limit: 100Mi
    connection_pooler_default_memory_request: 100Mi
    connection_pooler_image: registry.example/acid/pgbouncer:master-32
    connection_pooler_max_db_connections: 60
    connection_pooler_mode: transaction
    connection_pooler_number_of_instances: 2
    connection_pooler_schema: pooler
    connection_pooler_user: pooler
  crd_categories:
  - all
  debug:
    debug_logging: true
    enable_database_access: true
  docker_image: registry.example/zalando/spilo-17:4.0-p3
  enable_crd_registration: true
  enable_crd_validation: true
  enable_lazy_spilo_upgrade: false
  enable_pgversion_env_var: true
  enable_shm_volume: true
  enable_spilo_wal_path_compat: false
  enable_team_id_clustername_prefix: false
  etcd_host: ''
  kubernetes:
    cluster_domain: cluster.local
    cluster_labels:
      application: spilo
    cluster_name_label: cluster-name
    enable_cross_namespace_secret: false
    enable_finalizers: false
    enable_init_containers: true
    enable_owner_references: false
    enable_persistent_volume_claim_deletion: true
    enable_pod_antiaffinity: false
    enable_pod_disruption_budget: true
    enable_readiness_probe: false
    enable_secrets_deletion: true
    enable_sidecars: true
    master_pod_move_timeout: 20m
    oauth_token_secret_name: postgres-operator
    pdb_master_label_selector: true
    pdb_name_format: postgres-{cluster}-pdb
    persistent_volume_claim_retention_policy:
      when_deleted: retain
      when_scaled: retain
    pod_antiaffinity_preferred_during_scheduling: false
    pod_antiaffinity_topology_key: kubernetes.io/hostname
    pod_management_policy: ordered_ready
    pod_role_label: spilo-role
    pod_service_account_definition: ''
    pod_service_account_name: postgres-pod
    pod_service_account_role_binding_definition: ''
    pod_terminate_grace_period: 5m
    secret_name_template: '{username}.{cluster}.credentials.{tprkind}.{tprgroup}'
    share_pgsocket_with_sidecars: false
    spilo_allow_privilege_escalation: true
    spilo_privileged: false
    storage_resize_mode: pvc
    watched_namespace: '*'
  kubernetes_use_configmaps: false
  load_balancer:
    db_hosted_zone: db.example.com
    enable_master_load_balancer: false
    enable_master_pooler_load_balancer: false
    enable_replica_load_balancer: false
    enable_replica_pooler_load_balancer: false
    external_traffic_policy: Cluster
    master_dns_name_format: '{cluster}.{namespace}.{hostedzone}'
    master_legacy_dns_name_format: '{cluster}.{team}.{hostedzone}'
    replica_dns_name_format: '{cluster}-repl.{namespace}.{hostedzone}'
    replica_legacy_dns_name_format: '{cluster}-repl.{team}.{hostedzone}'
  logging_rest_api:
    api_port: 8080
    cluster_history_entries: 1000
    ring_log_lines: 100
  logical_backup:
    logical_backup_cronjob_environment_secret: ''
    logical_backup_docker_image: registry.example/zalando/postgres-operator/logical-backup:v1.15.1
    logical_backup_job_prefix: logical-backup-
    logical_backup_provider: s3
    logical_backup_s3_access_key_id: ''
    logical_backup_s3_bucket: my-bucket-url
    logical_backup_s3_bucket_prefix: spilo
    logical_backup_s3_endpoint: ''
    logical_backup_s3_region: ''
    logical_backup_s3_retention_time: ''
    logical_backup_s3_secret_access_key: ''
    logical_backup_s3_sse: AES256
    logical_backup_schedule: 30 00 * * *
  major_version_upgrade:
    major_version_upgrade_mode: manual
    minimal_major_version: '13'
    target_major_version: '17'
  max_instances: -1
  min_instances: -1
  patroni:
    enable_patroni_failsafe_mode: false
  postgres_pod_resources:
    default_cpu_limit: '1'
    default_cpu_request: 100m
    default_memory_limit: 500Mi
    default_memory_request: 100Mi
    min_cpu_limit: 250m
    min_memory_limit: 250Mi
  repair_period: 5m
  resync_period: 30m
  set_memory_request_to_limit: false
  teams_api:
    enable_admin_role_for_users: true
    enable_postgres_team_crd: false
    enable_postgres_team_crd_superusers: false
    enable_team_member_deprecation: false
    enable_team_superuser: false
    enable_teams_api: false
    pam_configuration: https://info.example.com/oauth2/tokeninfo?access_token= uid realm=/employees
    pam_role_name: zalandos
    postgres_superuser_teams:
    - postgres_superusers
    protected_role_names:
    - admin
    - cron_admin
    role_deletion_suffix: _deleted
    team_admin_role: admin
    team_api_role_configuration:
      log_statement: all
    teams_api_url: https://teams.example.com/api/
  timeouts:
    patroni_api_check_interval: 1s
    patroni_api_check_timeout: 5s
    pod_deletion_wait_timeout: 10m
    pod_label_wait_timeout: 10m
    ready_wait_interval: 3s
    ready_wait_timeout: 30s
    resource_check_interval: 3s
    resource_check_timeout: 10m
  users:
    enable_password_rotation: false
    password_rotation_interval: 90
    password_rotation_user_retention: 180
    replication_username: standby
    super_username: postgres
  workers: 8
kind: OperatorConfiguration
metadata:
  name: postgres-operator
  namespace: default
---
apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  name: acid-minimal
  namespace: default
spec:
  databases:
    app: app
  numberOfInstances: 2
  postgresql:
    version: '17'
  teamId: acid
  users:
    app: []
  volume:
    size: 1Gi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    application: spilo
    cluster-name: acid-minimal
    team: acid
  name: acid-minimal
  namespace: default
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: OrderedReady
  replicas: 2
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      application: spilo
      cluster-name: acid-minimal
  serviceName: acid-minimal
  template:
    metadata:
      labels:
        application: spilo
        cluster-name: acid-minimal
        team: acid
      namespace: default
    spec:
      containers:
      - env:
        - name: SCOPE
          value: acid-minimal
        - name: PGROOT
          value: /home/postgres/pgdata/pgroot
        - name: POD_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.podIP
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
        - name: PGUSER_SUPERUSER
          value: postgres
        - name: KUBERNETES_SCOPE_LABEL
          value: cluster-name
        - name: KUBERNETES_ROLE_LABEL
          value: spilo-role
        - name: PGPASSWORD_SUPERUSER
          valueFrom:
            secretKeyRef:
              key: password
              name: postgres.acid-minimal.credentials.postgresql.acid.zalan.do
        - name: PGUSER_STANDBY
          value: standby
        - name: PGPASSWORD_STANDBY
          valueFrom:
            secretKeyRef:
              key: password
              name: standby.acid-minimal.credentials.postgresql.acid.zalan.do
        - name: PAM_OAUTH2
          value: https://info.example.com/oauth2/tokeninfo?access_token= uid realm=/employees
        - name: HUMAN_ROLE
          value: zalandos
        - name: PGVERSION
          value: '17'
        - name: KUBERNETES_LABELS
          value: '{"application":"spilo"}'
        - name: SPILO_CONFIGURATION
          value: '{"postgresql":{},"bootstrap":{"initdb":[{"auth-host":"md5"},{"auth-local":"trust"}],"dcs":{"failsafe_mode":false}}}'
        - name: DCS_ENABLE_KUBERNETES_API
          value: 'true'
        - name: KUBERNETES_BOOTSTRAP_LABELS
          value: '{"critical-operation":"true"}'
        image: registry.example/zalando/spilo-17:4.0-p3
        imagePullPolicy: IfNotPresent
        name: postgres
        ports:
        - containerPort: 8008
          protocol: TCP
        - containerPort: 5432
          protocol: TCP
        - containerPort: 8080
          protocol: TCP
        resources:
          limits:
            cpu: '1'
            memory: 500Mi
          requests:
            cpu: 100m
            memory: 100Mi
        securityContext:
          allowPrivilegeEscalation: true
          privileged: false
          readOnlyRootFilesystem: false
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - mountPath: /home/postgres/pgdata
          name: pgdata
        - mountPath: /dev/shm
          name: dshm
      dnsPolicy: ClusterFirst
      restartPolicy: Always
      schedulerName: default-scheduler
      securityContext: {}
      serviceAccount: postgres-pod
      serviceAccountName: postgres-pod
      terminationGracePeriodSeconds: 300
      volumes:
      - emptyDir:
          medium: Memory
        name: dshm
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        application: spilo
        cluster-name: acid-minimal
        team: acid
      name: pgdata
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 1Gi
      volumeMode: Filesystem
    status:
      phase: Pending
---
apiVersion: v1
kind: Service
metadata:
  labels:
    application: spilo
    cluster-name: acid-minimal
    spilo-role: master
    team: acid
  name: acid-minimal
  namespace: default
spec:
  internalTrafficPolicy: Cluster
  ipFamilies:
  - IPv4
  ipFamilyPolicy: SingleStack
  ports:
  - name: postgresql
    port: 5432
    protocol: TCP
    targetPort: 5432
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    application: spilo
    cluster-name: acid-minimal
    spilo-role: replica
    team: acid
  name: acid-minimal-repl
  namespace: default
spec:
  internalTrafficPolicy: Cluster
  ipFamilies:
  - IPv4
  ipFamilyPolicy: SingleStack
  ports:
  - name: postgresql
    port: 5432
    protocol: TCP
    targetPort: 5432
  selector:
    application: spilo
    cluster-name: acid-minimal
    spilo-role: replica
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Endpoints
metadata:
  labels:
    application: spilo
    cluster-name: acid-minimal
    spilo-role: master
    team: acid
  name: acid-minimal
  namespace: default
---
apiVersion: v1
data:
  password: cGxhY2Vob2xkZXI=
  username: YXBw
kind: Secret
metadata:
  labels:
    application: spilo
    cluster-name: acid-minimal
    team: acid
  name: app.acid-minimal.credentials.postgresql.acid.zalan.do
  namespace: default
type: Opaque
---
apiVersion: v1
data:
  password: cGxhY2Vob2xkZXI=
  username: cG9zdGdyZXM=
kind: Secret
metadata:
  labels:
    application: spilo
    cluster-name: acid-minimal
    team: acid
  name: postgres.acid-minimal.credentials.postgresql.acid.zalan.do
  namespace: default
type: Opaque
---
apiVersion: v1
data:
  password: cGxhY2Vob2xkZXI=
  username: c3RhbmRieQ==
kind: Secret
metadata:
  labels:
    application: spilo
    cluster-name: acid-minimal
    team: acid
  name: standby.acid-minimal.credentials.postgresql.acid.zalan.do
  namespace: default
type: Opaque
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    application: spilo
    cluster-name: acid-minimal
    team: acid
  name: postgres-acid-minimal-critical-op-pdb
  namespace: default
spec:
  minAvailable: 2
  selector:
    matchLabels:
      application: spilo
      cluster-name: acid-minimal
      critical-operation: 'true'
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    application: spilo
    cluster-name: acid-minimal
    team: acid
  name: postgres-acid-minimal-pdb
  namespace: default
spec:
  minAvailable: 1
  selector:
    matchLabels:
      application: spilo
      cluster-name: acid-minimal
      spilo-role: master
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: postgres-pod
  namespace: default
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: postgres-pod
  namespace: default
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: postgres-pod
subjects:
- kind: ServiceAccount
  name: postgres-pod

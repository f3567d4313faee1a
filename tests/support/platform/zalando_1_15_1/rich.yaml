# The Zalando operator 1.15.1: a cluster with a pooler, a load balancer, a logical backup, a sidecar and a WAL bucket.
# The stored configuration, the pods' ConfigMap, the manifest and the generated objects, as in minimal.yaml.
apiVersion: acid.zalan.do/v1
configuration:
  aws_or_gcp:
    aws_region: eu-central-1
    enable_ebs_gp3_migration: false
    enable_ebs_gp3_migration_max_size: 1000
    wal_s3_bucket: wal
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
    enable_readiness_probe: true
    enable_secrets_deletion: true
    enable_sidecars: true
    inherited_labels:
    - environment
    master_pod_move_timeout: 20m
    oauth_token_secret_name: rich-postgres-operator
    pdb_master_label_selector: true
    pdb_name_format: postgres-{cluster}-pdb
    persistent_volume_claim_retention_policy:
      when_deleted: retain
      when_scaled: retain
    pod_antiaffinity_preferred_during_scheduling: false
    pod_antiaffinity_topology_key: kubernetes.io/hostname
    pod_environment_configmap: rich/pod-config
    pod_management_policy: ordered_ready
    pod_role_label: spilo-role
    pod_service_account_definition: ''
    pod_service_account_name: postgres-pod-rich
    pod_service_account_role_binding_definition: ''
    pod_terminate_grace_period: 5m
    secret_name_template: '{username}.{cluster}.credentials.{tprkind}.{tprgroup}'
    share_pgsocket_with_sidecars: false
    spilo_allow_privilege_escalation: true
    spilo_privileged: false
    storage_resize_mode: pvc
    watched_namespace: rich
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
    logical_backup_s3_bucket: dumps
    logical_backup_s3_bucket_prefix: spilo
    logical_backup_s3_endpoint: http://store.example:9000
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
  workers: 4
kind: OperatorConfiguration
metadata:
  name: rich-postgres-operator
  namespace: rich
---
apiVersion: v1
data:
  AWS_ACCESS_KEY_ID: test
  AWS_EC2_METADATA_DISABLED: 'true'
  AWS_ENDPOINT: http://store.example:9000
  AWS_REGION: us-east-1
  AWS_S3_FORCE_PATH_STYLE: 'true'
  AWS_SECRET_ACCESS_KEY: test
  USE_WALG_BACKUP: 'true'
kind: ConfigMap
metadata:
  name: pod-config
  namespace: rich
---
apiVersion: batch/v1
kind: CronJob
metadata:
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: test
    team: acid
  name: logical-backup-acid-shop
  namespace: rich
spec:
  concurrencyPolicy: Forbid
  failedJobsHistoryLimit: 1
  jobTemplate:
    metadata: {}
    spec:
      template:
        metadata:
          labels:
            application: spilo-logical-backup
            cluster-name: acid-shop
            environment: test
            team: acid
          namespace: rich
        spec:
          affinity:
            podAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
              - podAffinityTerm:
                  labelSelector:
                    matchLabels:
                      application: spilo-logical-backup
                      cluster-name: acid-shop
                      environment: test
                      team: acid
                  topologyKey: kubernetes.io/hostname
                weight: 1
          containers:
          - env:
            - name: SCOPE
              value: acid-shop
            - name: CLUSTER_NAME_LABEL
              value: cluster-name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.namespace
            - name: PG_VERSION
              value: '17'
            - name: PGPORT
              value: '5432'
            - name: PGUSER
              value: postgres
            - name: PGDATABASE
              value: postgres
            - name: PGSSLMODE
              value: require
            - name: PGPASSWORD
              valueFrom:
                secretKeyRef:
                  key: password
                  name: postgres.acid-shop.credentials.postgresql.acid.zalan.do
            - name: LOGICAL_BACKUP_PROVIDER
              value: s3
            - name: LOGICAL_BACKUP_S3_BUCKET
              value: dumps
            - name: LOGICAL_BACKUP_S3_BUCKET_PREFIX
              value: spilo
            - name: LOGICAL_BACKUP_S3_BUCKET_SCOPE_SUFFIX
              value: /efedbc72-3f7f-4f88-ad0f-11dba369b38c
            - name: LOGICAL_BACKUP_S3_REGION
            - name: LOGICAL_BACKUP_S3_ENDPOINT
              value: http://store.example:9000
            - name: LOGICAL_BACKUP_S3_SSE
              value: AES256
            - name: LOGICAL_BACKUP_S3_RETENTION_TIME
            image: registry.example/zalando/postgres-operator/logical-backup:v1.15.1
            imagePullPolicy: IfNotPresent
            name: logical-backup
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
          dnsPolicy: ClusterFirst
          restartPolicy: Never
          schedulerName: default-scheduler
          securityContext: {}
          serviceAccount: postgres-pod-rich
          serviceAccountName: postgres-pod-rich
          terminationGracePeriodSeconds: 300
  schedule: 30 00 * * *
  successfulJobsHistoryLimit: 3
  suspend: false
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    application: db-connection-pooler
    cluster-name: acid-shop
    connection-pooler: acid-shop-pooler
    environment: test
    spilo-role: master
    team: acid
  name: acid-shop-pooler
  namespace: rich
spec:
  progressDeadlineSeconds: 600
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      application: db-connection-pooler
      cluster-name: acid-shop
      connection-pooler: acid-shop-pooler
  strategy:
    rollingUpdate:
      maxSurge: 25%
      maxUnavailable: 25%
    type: RollingUpdate
  template:
    metadata:
      labels:
        application: db-connection-pooler
        cluster-name: acid-shop
        connection-pooler: acid-shop-pooler
        environment: test
        spilo-role: master
        team: acid
      namespace: rich
    spec:
      containers:
      - env:
        - name: PGHOST
          value: acid-shop
        - name: PGPORT
          value: '5432'
        - name: PGUSER
          valueFrom:
            secretKeyRef:
              key: username
              name: pooler.acid-shop.credentials.postgresql.acid.zalan.do
        - name: PGSCHEMA
          value: pooler
        - name: PGPASSWORD
          valueFrom:
            secretKeyRef:
              key: password
              name: pooler.acid-shop.credentials.postgresql.acid.zalan.do
        - name: CONNECTION_POOLER_PORT
          value: '5432'
        - name: CONNECTION_POOLER_MODE
          value: transaction
        - name: CONNECTION_POOLER_DEFAULT_SIZE
          value: '30'
        - name: CONNECTION_POOLER_MIN_SIZE
          value: '15'
        - name: CONNECTION_POOLER_RESERVE_SIZE
          value: '15'
        - name: CONNECTION_POOLER_MAX_CLIENT_CONN
          value: '10000'
        - name: CONNECTION_POOLER_MAX_DB_CONN
          value: '60'
        image: registry.example/acid/pgbouncer:master-32
        imagePullPolicy: IfNotPresent
        name: connection-pooler
        ports:
        - containerPort: 5432
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          periodSeconds: 10
          successThreshold: 1
          tcpSocket:
            port: 5432
          timeoutSeconds: 1
        resources:
          limits:
            cpu: '1'
            memory: 100Mi
          requests:
            cpu: 500m
            memory: 100Mi
        securityContext:
          allowPrivilegeEscalation: false
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
      dnsPolicy: ClusterFirst
      restartPolicy: Always
      schedulerName: default-scheduler
      securityContext:
        runAsGroup: 101
        runAsUser: 100
      serviceAccount: postgres-pod-rich
      serviceAccountName: postgres-pod-rich
      terminationGracePeriodSeconds: 300
---
apiVersion: v1
kind: Endpoints
metadata:
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: test
    spilo-role: master
    team: acid
  name: acid-shop
  namespace: rich
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: test
    team: acid
  name: postgres-acid-shop-critical-op-pdb
  namespace: rich
spec:
  minAvailable: 2
  selector:
    matchLabels:
      application: spilo
      cluster-name: acid-shop
      critical-operation: 'true'
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: test
    team: acid
  name: postgres-acid-shop-pdb
  namespace: rich
spec:
  minAvailable: 1
  selector:
    matchLabels:
      application: spilo
      cluster-name: acid-shop
      spilo-role: master
---
apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  labels:
    environment: test
  name: acid-shop
  namespace: rich
  uid: efedbc72-3f7f-4f88-ad0f-11dba369b38c
spec:
  allowedSourceRanges:
  - 127.0.0.0/8
  connectionPooler:
    numberOfInstances: 1
  databases:
    app: app
  enableConnectionPooler: true
  enableLogicalBackup: true
  enableMasterLoadBalancer: true
  numberOfInstances: 2
  postgresql:
    parameters:
      max_connections: '80'
      work_mem: 8MB
    version: '17'
  preparedDatabases:
    shop:
      defaultUsers: true
  sidecars:
  - command:
    - sh
    - -c
    - trap exit TERM; sleep 86400 & wait
    image: registry.example/exporter:1
    name: exporter
    ports:
    - containerPort: 9187
      name: metrics
      protocol: TCP
  teamId: acid
  users:
    app:
    - createdb
  volume:
    size: 1Gi
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: postgres-pod-rich
  namespace: rich
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: postgres-pod-rich
subjects:
- kind: ServiceAccount
  name: postgres-pod-rich
---
apiVersion: v1
data:
  password: cGxhY2Vob2xkZXI=
  username: YXBw
kind: Secret
metadata:
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: test
    team: acid
  name: app.acid-shop.credentials.postgresql.acid.zalan.do
  namespace: rich
type: Opaque
---
apiVersion: v1
data:
  password: cGxhY2Vob2xkZXI=
  username: cG9vbGVy
kind: Secret
metadata:
  labels:
    application: db-connection-pooler
    cluster-name: acid-shop
    connection-pooler: acid-shop-pooler
  name: pooler.acid-shop.credentials.postgresql.acid.zalan.do
  namespace: rich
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
    cluster-name: acid-shop
    environment: test
    team: acid
  name: postgres.acid-shop.credentials.postgresql.acid.zalan.do
  namespace: rich
type: Opaque
---
apiVersion: v1
data:
  password: cGxhY2Vob2xkZXI=
  username: c2hvcF9vd25lcl91c2Vy
kind: Secret
metadata:
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: test
    team: acid
  name: shop-owner-user.acid-shop.credentials.postgresql.acid.zalan.do
  namespace: rich
type: Opaque
---
apiVersion: v1
data:
  password: cGxhY2Vob2xkZXI=
  username: c2hvcF9yZWFkZXJfdXNlcg==
kind: Secret
metadata:
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: test
    team: acid
  name: shop-reader-user.acid-shop.credentials.postgresql.acid.zalan.do
  namespace: rich
type: Opaque
---
apiVersion: v1
data:
  password: cGxhY2Vob2xkZXI=
  username: c2hvcF93cml0ZXJfdXNlcg==
kind: Secret
metadata:
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: test
    team: acid
  name: shop-writer-user.acid-shop.credentials.postgresql.acid.zalan.do
  namespace: rich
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
    cluster-name: acid-shop
    environment: test
    team: acid
  name: standby.acid-shop.credentials.postgresql.acid.zalan.do
  namespace: rich
type: Opaque
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: postgres-pod-rich
  namespace: rich
---
apiVersion: v1
kind: Service
metadata:
  labels:
    application: db-connection-pooler
    cluster-name: acid-shop
    connection-pooler: acid-shop-pooler
  name: acid-shop-pooler
  namespace: rich
spec:
  internalTrafficPolicy: Cluster
  ipFamilies:
  - IPv4
  ipFamilyPolicy: SingleStack
  ports:
  - name: acid-shop-pooler
    port: 5432
    protocol: TCP
    targetPort: 5432
  selector:
    connection-pooler: acid-shop-pooler
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: test
    spilo-role: replica
    team: acid
  name: acid-shop-repl
  namespace: rich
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
    cluster-name: acid-shop
    spilo-role: replica
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    external-dns.alpha.kubernetes.io/hostname: acid-shop.rich.db.example.com,shop.acid.db.example.com
    service.beta.kubernetes.io/aws-load-balancer-connection-idle-timeout: '3600'
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: test
    spilo-role: master
    team: acid
  name: acid-shop
  namespace: rich
spec:
  allocateLoadBalancerNodePorts: true
  externalTrafficPolicy: Cluster
  internalTrafficPolicy: Cluster
  ipFamilies:
  - IPv4
  ipFamilyPolicy: SingleStack
  loadBalancerSourceRanges:
  - 127.0.0.0/8
  ports:
  - name: postgresql
    port: 5432
    protocol: TCP
    targetPort: 5432
  sessionAffinity: None
  type: LoadBalancer
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: test
    team: acid
  name: acid-shop
  namespace: rich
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
      cluster-name: acid-shop
  serviceName: acid-shop
  template:
    metadata:
      labels:
        application: spilo
        cluster-name: acid-shop
        environment: test
        team: acid
      namespace: rich
    spec:
      containers:
      - env:
        - name: SCOPE
          value: acid-shop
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
              name: postgres.acid-shop.credentials.postgresql.acid.zalan.do
        - name: PGUSER_STANDBY
          value: standby
        - name: PGPASSWORD_STANDBY
          valueFrom:
            secretKeyRef:
              key: password
              name: standby.acid-shop.credentials.postgresql.acid.zalan.do
        - name: PAM_OAUTH2
          value: https://info.example.com/oauth2/tokeninfo?access_token= uid realm=/employees
        - name: HUMAN_ROLE
          value: zalandos
        - name: PGVERSION
          value: '17'
        - name: KUBERNETES_LABELS
          value: '{"application":"spilo"}'
        - name: SPILO_CONFIGURATION
          value: '{"postgresql":{},"bootstrap":{"initdb":[{"auth-host":"md5"},{"auth-local":"trust"}],"dcs":{"postgresql":{"parameters":{"max_connections":"80","work_mem":"8MB"}},"failsafe_mode":false}}}'
        - name: DCS_ENABLE_KUBERNETES_API
          value: 'true'
        - name: KUBERNETES_BOOTSTRAP_LABELS
          value: '{"critical-operation":"true"}'
        - name: AWS_ACCESS_KEY_ID
          value: test
        - name: AWS_EC2_METADATA_DISABLED
          value: 'true'
        - name: AWS_ENDPOINT
          value: http://store.example:9000
        - name: AWS_REGION
          value: us-east-1
        - name: AWS_S3_FORCE_PATH_STYLE
          value: 'true'
        - name: AWS_SECRET_ACCESS_KEY
          value: test
        - name: USE_WALG_BACKUP
          value: 'true'
        - name: WAL_S3_BUCKET
          value: wal
        - name: WAL_BUCKET_SCOPE_SUFFIX
          value: /efedbc72-3f7f-4f88-ad0f-11dba369b38c
        - name: WAL_BUCKET_SCOPE_PREFIX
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
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readiness
            port: 8008
            scheme: HTTP
          initialDelaySeconds: 6
          periodSeconds: 10
          successThreshold: 1
          timeoutSeconds: 5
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
      - command:
        - sh
        - -c
        - trap exit TERM; sleep 86400 & wait
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
        - name: POSTGRES_USER
          value: postgres
        - name: POSTGRES_PASSWORD
          valueFrom:
            secretKeyRef:
              key: password
              name: postgres.acid-shop.credentials.postgresql.acid.zalan.do
        image: registry.example/exporter:1
        imagePullPolicy: IfNotPresent
        name: exporter
        ports:
        - containerPort: 9187
          name: metrics
          protocol: TCP
        resources:
          limits:
            cpu: '1'
            memory: 500Mi
          requests:
            cpu: 100m
            memory: 100Mi
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - mountPath: /home/postgres/pgdata
          name: pgdata
      dnsPolicy: ClusterFirst
      restartPolicy: Always
      schedulerName: default-scheduler
      securityContext: {}
      serviceAccount: postgres-pod-rich
      serviceAccountName: postgres-pod-rich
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
        cluster-name: acid-shop
        environment: test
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

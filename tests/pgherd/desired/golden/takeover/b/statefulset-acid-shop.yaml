apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: acid-shop
  namespace: shop
  uid: uid-of-StatefulSet-acid-shop
  resourceVersion: '7'
  generation: 1
  creationTimestamp: '2026-03-02T11:00:00Z'
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: prod
    team: acid
  annotations:
    downscaler/uptime: Mon-Fri 07:30-20:30 Europe/Berlin
    owned-by: team-acid
  ownerReferences:
  - apiVersion: acid.zalan.do/v1
    kind: postgresql
    name: acid-shop
    uid: 5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d
    controller: true
  managedFields:
  - manager: postgres-operator
    operation: Update
    apiVersion: apps/v1
    time: '2026-03-02T11:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata: {}
      f:spec: {}
spec:
  replicas: 3
  selector:
    matchLabels:
      application: spilo
      cluster-name: acid-shop
  template:
    metadata:
      namespace: shop
      labels:
        application: spilo
        cluster-name: acid-shop
        environment: prod
        team: acid
      annotations:
        backup.acme.io/tier: gold
        iam.amazonaws.com/role: acme-pg
        owned-by: team-acid
        policy.acme.io/egress: s3
    spec:
      volumes:
      - name: dshm
        emptyDir:
          medium: Memory
      - name: scratch
        emptyDir: {}
      - name: shop-tls
        secret:
          secretName: shop-tls
          defaultMode: 416
      containers:
      - name: postgres
        image: ghcr.io/zalando/spilo-18:4.1-p2
        ports:
        - containerPort: 8008
          protocol: TCP
        - containerPort: 5432
          protocol: TCP
        - containerPort: 8080
          protocol: TCP
        env:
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
              name: postgres.acid-shop.credentials.postgresql.acid.zalan.do
              key: password
        - name: PGUSER_STANDBY
          value: standby
        - name: PGPASSWORD_STANDBY
          valueFrom:
            secretKeyRef:
              name: standby.acid-shop.credentials.postgresql.acid.zalan.do
              key: password
        - name: PAM_OAUTH2
          value: https://info.example.com/oauth2/tokeninfo?access_token= uid realm=/employees
        - name: HUMAN_ROLE
          value: zalandos
        - name: PGVERSION
          value: '17'
        - name: KUBERNETES_LABELS
          value: '{"application":"spilo"}'
        - name: SPILO_CONFIGURATION
          value: '{"postgresql":{"parameters":{"shared_buffers":"1GB","shared_preload_libraries":"bg_mon,pg_stat_statements"},"pg_hba":["hostssl
            all all 0.0.0.0/0 scram-sha-256","host all all 127.0.0.1/32 trust"]},"bootstrap":{"initdb":[{"auth-host":"scram-sha-256"},{"auth-local":"trust"},"data-checksums",{"encoding":"UTF8"},{"locale":"en_US.UTF-8"}],"dcs":{"ttl":30,"loop_wait":10,"retry_timeout":10,"maximum_lag_on_failover":33554432,"synchronous_mode":true,"synchronous_node_count":1,"postgresql":{"parameters":{"log_statement":"ddl","max_connections":"200"}},"slots":{"cdc":{"database":"shop","plugin":"pgoutput","type":"logical"}},"failsafe_mode":false}}}'
        - name: DCS_ENABLE_KUBERNETES_API
          value: 'true'
        - name: KUBERNETES_BOOTSTRAP_LABELS
          value: '{"critical-operation":"true"}'
        - name: KUBERNETES_USE_CONFIGMAPS
          value: 'true'
        - name: AWS_REGION
          value: eu-west-1
        - name: BACKUP_NUM_TO_RETAIN
          value: '7'
        - name: CLONE_SCOPE
          value: acid-shop-old
        - name: CLONE_WAL_S3_BUCKET
          value: acme-wal
        - name: CLONE_WAL_BUCKET_SCOPE_SUFFIX
          value: /efd12e58-5786-11e8-b5a7-06148230260c
        - name: CLONE_METHOD
          value: CLONE_WITH_WALE
        - name: CLONE_TARGET_TIME
          value: '2025-03-01T10:00:00+00:00'
        - name: CLONE_WAL_BUCKET_SCOPE_PREFIX
        - name: AWS_ACCESS_KEY_ID
          valueFrom:
            secretKeyRef:
              name: pg-env-secret
              key: AWS_ACCESS_KEY_ID
        - name: AWS_SECRET_ACCESS_KEY
          valueFrom:
            secretKeyRef:
              name: pg-env-secret
              key: AWS_SECRET_ACCESS_KEY
        - name: USE_WALG_BACKUP
          value: 'true'
        - name: WAL_S3_BUCKET
          value: acme-wal
        - name: WAL_BUCKET_SCOPE_SUFFIX
          value: /5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d
        - name: WAL_BUCKET_SCOPE_PREFIX
        - name: SSL_CERTIFICATE_FILE
          value: /tls/tls.crt
        - name: SSL_PRIVATE_KEY_FILE
          value: /tls/tls.key
        - name: SSL_CA_FILE
          value: /tls/ca.crt
        resources:
          limits:
            cpu: '2'
            memory: 2Gi
          requests:
            cpu: 500m
            memory: 2Gi
        volumeMounts:
        - name: pgdata
          mountPath: /home/postgres/pgdata
        - name: dshm
          mountPath: /dev/shm
        - name: scratch
          mountPath: /opt/scratch
        - name: shop-tls
          mountPath: /tls
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          privileged: false
          readOnlyRootFilesystem: false
          allowPrivilegeEscalation: true
      - name: exporter
        image: registry.acme.io/pg-exporter:1.4
        ports:
        - name: metrics
          containerPort: 9187
          protocol: TCP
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
              name: postgres.acid-shop.credentials.postgresql.acid.zalan.do
              key: password
        - name: DATA_SOURCE_URI
          value: localhost:5432/postgres
        resources:
          limits:
            cpu: '1'
            memory: 500Mi
          requests:
            cpu: 50m
            memory: 100Mi
        volumeMounts:
        - name: pgdata
          mountPath: /home/postgres/pgdata
        - name: scratch
          mountPath: /opt/scratch
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
      restartPolicy: Always
      terminationGracePeriodSeconds: 300
      dnsPolicy: ClusterFirst
      serviceAccountName: postgres-pod
      serviceAccount: postgres-pod
      securityContext:
        fsGroup: 103
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                application: spilo
                cluster-name: acid-shop
                environment: prod
                team: acid
            topologyKey: kubernetes.io/hostname
      schedulerName: default-scheduler
      tolerations:
      - key: postgres
        operator: Exists
        effect: NoSchedule
  volumeClaimTemplates:
  - kind: PersistentVolumeClaim
    apiVersion: v1
    metadata:
      name: pgdata
      labels:
        application: spilo
        cluster-name: acid-shop
        environment: prod
        team: acid
      annotations:
        owned-by: team-acid
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 50Gi
      storageClassName: fast-ssd
      volumeMode: Filesystem
    status:
      phase: Pending
  serviceName: acid-shop
  podManagementPolicy: OrderedReady
  updateStrategy:
    type: OnDelete
  revisionHistoryLimit: 10
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain

apiVersion: batch/v1
kind: CronJob
metadata:
  name: logical-backup-acid-shop
  namespace: shop
  uid: uid-of-CronJob-logical-backup-acid-shop
  resourceVersion: '7'
  generation: 1
  creationTimestamp: '2026-03-02T11:00:00Z'
  labels:
    application: spilo-logical-backup
    cluster-name: acid-shop
    environment: prod
    team: acid
  annotations:
    backup.acme.io/tier: gold
    iam.amazonaws.com/role: acme-pg
    owned-by: team-acid
    policy.acme.io/egress: s3
  ownerReferences:
  - apiVersion: acid.zalan.do/v1
    kind: postgresql
    name: acid-shop
    uid: 5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d
    controller: true
  managedFields:
  - manager: postgres-operator
    operation: Update
    apiVersion: batch/v1
    time: '2026-03-02T11:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata: {}
      f:spec: {}
spec:
  schedule: 15 2 * * *
  concurrencyPolicy: Forbid
  suspend: false
  jobTemplate:
    metadata:
      labels:
        application: spilo-logical-backup
        cluster-name: acid-shop
        environment: prod
        team: acid
      annotations:
        backup.acme.io/tier: gold
        iam.amazonaws.com/role: acme-pg
        owned-by: team-acid
        policy.acme.io/egress: s3
    spec:
      template:
        metadata:
          namespace: shop
          labels:
            application: spilo-logical-backup
            cluster-name: acid-shop
            environment: prod
            team: acid
          annotations:
            backup.acme.io/tier: gold
            iam.amazonaws.com/role: acme-pg
            owned-by: team-acid
            policy.acme.io/egress: s3
        spec:
          containers:
          - name: logical-backup
            image: ghcr.io/zalando/postgres-operator/logical-backup:v2.0.1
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
                  name: postgres.acid-shop.credentials.postgresql.acid.zalan.do
                  key: password
            - name: LOGICAL_BACKUP_PROVIDER
              value: s3
            - name: LOGICAL_BACKUP_S3_BUCKET
              value: acme-dumps
            - name: LOGICAL_BACKUP_S3_BUCKET_PREFIX
              value: spilo
            - name: LOGICAL_BACKUP_S3_BUCKET_SCOPE_SUFFIX
              value: /5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d
            - name: LOGICAL_BACKUP_S3_REGION
              value: eu-central-1
            - name: LOGICAL_BACKUP_S3_ENDPOINT
            - name: LOGICAL_BACKUP_S3_SSE
              value: AES256
            - name: LOGICAL_BACKUP_S3_RETENTION_TIME
              value: 2 weeks
            resources:
              limits:
                cpu: '1'
                memory: 500Mi
              requests:
                cpu: 100m
                memory: 100Mi
            terminationMessagePath: /dev/termination-log
            terminationMessagePolicy: File
            imagePullPolicy: IfNotPresent
            securityContext:
              privileged: false
              readOnlyRootFilesystem: false
              allowPrivilegeEscalation: true
          restartPolicy: Never
          terminationGracePeriodSeconds: 300
          dnsPolicy: ClusterFirst
          serviceAccountName: postgres-pod
          serviceAccount: postgres-pod
          securityContext:
            fsGroup: 103
          affinity:
            podAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
              - weight: 1
                podAffinityTerm:
                  labelSelector:
                    matchLabels:
                      application: spilo-logical-backup
                      cluster-name: acid-shop
                      environment: prod
                      team: acid
                  topologyKey: kubernetes.io/hostname
          schedulerName: default-scheduler
          tolerations:
          - key: postgres
            operator: Exists
            effect: NoSchedule
      ttlSecondsAfterFinished: 86400
  successfulJobsHistoryLimit: 3
  failedJobsHistoryLimit: 3

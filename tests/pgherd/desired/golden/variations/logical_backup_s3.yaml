CronJob/dump-of-a-database-with-a-name-that-is-too-b13054fd:
  apiVersion: batch/v1
  kind: CronJob
  metadata:
    name: dump-of-a-database-with-a-name-that-is-too-b13054fd
    namespace: pg-demo
    labels:
      application: spilo-logical-backup
      cluster-name: acid-demo
      team: acid
  spec:
    schedule: 5 5 * * *
    concurrencyPolicy: Forbid
    successfulJobsHistoryLimit: 0
    failedJobsHistoryLimit: 1
    jobTemplate:
      metadata:
        labels:
          application: spilo-logical-backup
          cluster-name: acid-demo
          team: acid
      spec:
        ttlSecondsAfterFinished: 0
        template:
          metadata:
            labels:
              application: spilo-logical-backup
              cluster-name: acid-demo
              team: acid
            annotations:
              karpenter.sh/do-not-disrupt: 'true'
              cluster-autoscaler.kubernetes.io/safe-to-evict: 'false'
          spec:
            restartPolicy: Never
            serviceAccountName: postgres-pod
            terminationGracePeriodSeconds: 300
            affinity:
              podAffinity:
                preferredDuringSchedulingIgnoredDuringExecution:
                - weight: 1
                  podAffinityTerm:
                    labelSelector:
                      matchLabels:
                        application: spilo-logical-backup
                        cluster-name: acid-demo
                        team: acid
                    topologyKey: kubernetes.io/hostname
            containers:
            - name: logical-backup
              image: dump:1
              ports:
              - containerPort: 5432
              - containerPort: 8008
              - containerPort: 8080
              env:
              - name: AWS_ACCESS_KEY_ID
                value: id
              - name: AWS_SECRET_ACCESS_KEY
                value: key
              - name: CLUSTER_NAME_LABEL
                value: cluster-name
              - name: LOGICAL_BACKUP_PROVIDER
                value: s3
              - name: LOGICAL_BACKUP_S3_BUCKET
                value: bucket
              - name: LOGICAL_BACKUP_S3_BUCKET_PREFIX
                value: prefix
              - name: LOGICAL_BACKUP_S3_BUCKET_SCOPE_SUFFIX
                value: /7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
              - name: LOGICAL_BACKUP_S3_ENDPOINT
                value: https://s3
              - name: LOGICAL_BACKUP_S3_REGION
                value: region
              - name: LOGICAL_BACKUP_S3_RETENTION_TIME
                value: 1 week
              - name: LOGICAL_BACKUP_S3_SSE
                value: AES256
              - name: PGDATABASE
                value: postgres
              - name: PGPASSWORD
                valueFrom:
                  secretKeyRef:
                    name: postgres.acid-demo.credentials.postgresql.acid.zalan.do
                    key: password
              - name: PGPORT
                value: '5432'
              - name: PGSSLMODE
                value: require
              - name: PGUSER
                value: postgres
              - name: PG_VERSION
                value: '18'
              - name: POD_NAMESPACE
                valueFrom:
                  fieldRef:
                    fieldPath: metadata.namespace
              - name: SCOPE
                value: acid-demo
              resources:
                requests:
                  cpu: 1/1000
                  memory: '1048576'
                limits:
                  cpu: 1/500
                  memory: '2097152'
              securityContext:
                privileged: false
                allowPrivilegeEscalation: true
                readOnlyRootFilesystem: false
            securityContext: {}
CronJob/logical-backup-acid-demo: (gone)

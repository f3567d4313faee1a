CronJob/logical-backup-acid-demo:
  apiVersion: batch/v1
  kind: CronJob
  metadata:
    name: logical-backup-acid-demo
    namespace: pg-demo
    labels:
      application: spilo-logical-backup
      cluster-name: acid-demo
      team: acid
  spec:
    schedule: 30 00 * * *
    concurrencyPolicy: Forbid
    successfulJobsHistoryLimit: 3
    failedJobsHistoryLimit: 3
    jobTemplate:
      metadata:
        labels:
          application: spilo-logical-backup
          cluster-name: acid-demo
          team: acid
      spec:
        ttlSecondsAfterFinished: 86400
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
              image: ghcr.io/zalando/postgres-operator/logical-backup:v2.0.1
              ports:
              - containerPort: 5432
              - containerPort: 8008
              - containerPort: 8080
              env:
              - name: CLUSTER_NAME_LABEL
                value: cluster-name
              - name: LOGICAL_BACKUP_PROVIDER
                value: s3
              - name: LOGICAL_BACKUP_S3_BUCKET
              - name: LOGICAL_BACKUP_S3_BUCKET_PREFIX
                value: spilo
              - name: LOGICAL_BACKUP_S3_BUCKET_SCOPE_SUFFIX
                value: /7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
              - name: LOGICAL_BACKUP_S3_ENDPOINT
              - name: LOGICAL_BACKUP_S3_REGION
              - name: LOGICAL_BACKUP_S3_RETENTION_TIME
              - name: LOGICAL_BACKUP_S3_SSE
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
                  cpu: 1/10
                  memory: '104857600'
                limits:
                  cpu: '1'
                  memory: '524288000'
              securityContext:
                privileged: false
                allowPrivilegeEscalation: true
                readOnlyRootFilesystem: false
            securityContext: {}

# B.16
apiVersion: batch/v1
kind: CronJob
metadata:
  name: logical-backup-acid-shop
  namespace: shop
  labels: {application: spilo-logical-backup, cluster-name: acid-shop, team: acid, environment: prod}
  annotations: {policy.acme.io/egress: s3, backup.acme.io/tier: gold, owned-by: team-acid, iam.amazonaws.com/role: acme-pg}
  ownerReferences:
  - {apiVersion: acid.zalan.do/v1, kind: postgresql, name: acid-shop, uid: 5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d, controller: true}
spec:
  schedule: 15 2 * * *
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 3
  failedJobsHistoryLimit: 3
  jobTemplate:
    metadata:
      labels: {application: spilo-logical-backup, cluster-name: acid-shop, team: acid, environment: prod}
      annotations: {policy.acme.io/egress: s3, backup.acme.io/tier: gold, owned-by: team-acid, iam.amazonaws.com/role: acme-pg}
    spec:
      ttlSecondsAfterFinished: 86400
      template:
        metadata:
          namespace: shop
          labels: {application: spilo-logical-backup, cluster-name: acid-shop, team: acid, environment: prod}
          annotations: {policy.acme.io/egress: s3, backup.acme.io/tier: gold, owned-by: team-acid, iam.amazonaws.com/role: acme-pg}
        spec:
          restartPolicy: Never
          serviceAccountName: postgres-pod
          terminationGracePeriodSeconds: 300
          securityContext: {fsGroup: 103}
          tolerations:
          - {key: postgres, operator: Exists, effect: NoSchedule}
          affinity:
            podAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
              - weight: 1
                podAffinityTerm:
                  labelSelector:
                    matchLabels: {application: spilo-logical-backup, cluster-name: acid-shop, team: acid, environment: prod}
                  topologyKey: kubernetes.io/hostname
          containers:
          - name: logical-backup
            image: ghcr.io/zalando/postgres-operator/logical-backup:v2.0.1
            imagePullPolicy: IfNotPresent
            ports:
            - {containerPort: 8008, protocol: TCP}
            - {containerPort: 5432, protocol: TCP}
            - {containerPort: 8080, protocol: TCP}
            env:
            - {name: SCOPE, value: acid-shop}
            - {name: CLUSTER_NAME_LABEL, value: cluster-name}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}}
            - {name: PG_VERSION, value: "17"}
            - {name: PGPORT, value: "5432"}
            - {name: PGUSER, value: postgres}
            - {name: PGDATABASE, value: postgres}
            - {name: PGSSLMODE, value: require}
            - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: postgres.acid-shop.credentials.postgresql.acid.zalan.do, key: password}}}
            - {name: LOGICAL_BACKUP_PROVIDER, value: s3}
            - {name: LOGICAL_BACKUP_S3_BUCKET, value: acme-dumps}
            - {name: LOGICAL_BACKUP_S3_BUCKET_PREFIX, value: spilo}
            - {name: LOGICAL_BACKUP_S3_BUCKET_SCOPE_SUFFIX, value: /5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d}
            - {name: LOGICAL_BACKUP_S3_REGION, value: eu-central-1}
            - {name: LOGICAL_BACKUP_S3_ENDPOINT, value: ""}
            - {name: LOGICAL_BACKUP_S3_SSE, value: AES256}
            - {name: LOGICAL_BACKUP_S3_RETENTION_TIME, value: 2 weeks}
            resources:
              requests: {cpu: 100m, memory: 100Mi}
              limits: {cpu: "1", memory: 500Mi}
            securityContext: {allowPrivilegeEscalation: true, privileged: false, readOnlyRootFilesystem: false}

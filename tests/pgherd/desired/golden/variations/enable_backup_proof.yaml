CronJob/acid-demo-backup-proof:
  apiVersion: batch/v1
  kind: CronJob
  metadata:
    name: acid-demo-backup-proof
    namespace: pg-demo
    labels:
      application: pgherd-backup-proof
      cluster-name: acid-demo
      team: acid
  spec:
    schedule: 5 4 * * *
    concurrencyPolicy: Forbid
    successfulJobsHistoryLimit: 1
    failedJobsHistoryLimit: 1
    jobTemplate:
      metadata:
        labels:
          application: pgherd-backup-proof
          cluster-name: acid-demo
          team: acid
      spec:
        backoffLimit: 0
        ttlSecondsAfterFinished: 3600
        template:
          metadata:
            labels:
              application: pgherd-backup-proof
              cluster-name: acid-demo
              team: acid
            annotations:
              karpenter.sh/do-not-disrupt: 'true'
              cluster-autoscaler.kubernetes.io/safe-to-evict: 'false'
          spec:
            restartPolicy: Never
            serviceAccountName: postgres-pod
            containers:
            - name: backup-proof
              image: ghcr.io/zalando/spilo-18:4.1-p2
              command:
              - prove-backup
              env:
              - name: DCS_ENABLE_KUBERNETES_API
                value: 'true'
              - name: HUMAN_ROLE
                value: zalandos
              - name: KUBERNETES_BOOTSTRAP_LABELS
                value: '{"critical-operation":"true"}'
              - name: KUBERNETES_LABELS
                value: '{"application":"spilo"}'
              - name: KUBERNETES_ROLE_LABEL
                value: spilo-role
              - name: KUBERNETES_SCOPE_LABEL
                value: cluster-name
              - name: KUBERNETES_USE_CONFIGMAPS
                value: 'true'
              - name: PAM_OAUTH2
                value: https://info.example.com/oauth2/tokeninfo?access_token= uid realm=/employees
              - name: PGPASSWORD_STANDBY
                valueFrom:
                  secretKeyRef:
                    name: standby.acid-demo.credentials.postgresql.acid.zalan.do
                    key: password
              - name: PGPASSWORD_SUPERUSER
                valueFrom:
                  secretKeyRef:
                    name: postgres.acid-demo.credentials.postgresql.acid.zalan.do
                    key: password
              - name: PGROOT
                value: /home/postgres/pgdata/pgroot
              - name: PGUSER_STANDBY
                value: standby
              - name: PGUSER_SUPERUSER
                value: postgres
              - name: PGVERSION
                value: '18'
              - name: POD_IP
                valueFrom:
                  fieldRef:
                    fieldPath: status.podIP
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
              volumeMounts:
              - name: dshm
                mountPath: /dev/shm
              - name: pgdata
                mountPath: /home/postgres/pgdata
              - name: keys
                mountPath: /keys
              securityContext:
                privileged: false
                allowPrivilegeEscalation: true
                readOnlyRootFilesystem: false
            volumes:
            - name: pgdata
              ephemeral:
                volumeClaimTemplate:
                  spec:
                    accessModes:
                    - ReadWriteOnce
                    volumeMode: Filesystem
                    resources:
                      requests:
                        storage: 5Gi
            - name: dshm
              emptyDir:
                medium: Memory
            - name: keys
              secret:
                secretName: keys
            securityContext: {}

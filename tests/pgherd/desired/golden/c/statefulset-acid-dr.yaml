# C.1
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: acid-dr
  namespace: dr
  labels: {application: spilo, cluster-name: acid-dr, team: acid}
spec:
  replicas: 1
  serviceName: acid-dr
  podManagementPolicy: OrderedReady
  updateStrategy: {type: OnDelete}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {application: spilo, cluster-name: acid-dr}
  template:
    metadata:
      namespace: dr
      labels: {application: spilo, cluster-name: acid-dr, team: acid}
    spec:
      serviceAccountName: postgres-pod
      terminationGracePeriodSeconds: 300
      securityContext: {}
      containers:
      - name: postgres
        image: ghcr.io/zalando/spilo-18:4.1-p2
        imagePullPolicy: IfNotPresent
        ports:
        - {containerPort: 8008, protocol: TCP}
        - {containerPort: 5432, protocol: TCP}
        - {containerPort: 8080, protocol: TCP}
        env:
        - {name: SCOPE, value: acid-dr}
        - {name: PGROOT, value: /home/postgres/pgdata/pgroot}
        - {name: POD_IP, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: status.podIP}}}
        - {name: POD_NAMESPACE, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}}
        - {name: PGUSER_SUPERUSER, value: postgres}
        - {name: KUBERNETES_SCOPE_LABEL, value: cluster-name}
        - {name: KUBERNETES_ROLE_LABEL, value: spilo-role}
        - {name: PGPASSWORD_SUPERUSER, valueFrom: {secretKeyRef: {name: postgres.acid-dr.credentials.postgresql.acid.zalan.do, key: password}}}
        - {name: PGUSER_STANDBY, value: standby}
        - {name: PGPASSWORD_STANDBY, valueFrom: {secretKeyRef: {name: standby.acid-dr.credentials.postgresql.acid.zalan.do, key: password}}}
        - {name: PAM_OAUTH2, value: "https://info.example.com/oauth2/tokeninfo?access_token= uid realm=/employees"}
        - {name: HUMAN_ROLE, value: zalandos}
        - {name: PGVERSION, value: "17"}
        - {name: KUBERNETES_LABELS, value: '{"application":"spilo"}'}
        - name: SPILO_CONFIGURATION
          value: '{"postgresql":{},"bootstrap":{"initdb":[{"auth-host":"scram-sha-256"},{"auth-local":"trust"}],"dcs":{"failsafe_mode":false}}}'
        - {name: DCS_ENABLE_KUBERNETES_API, value: "true"}
        - {name: KUBERNETES_BOOTSTRAP_LABELS, value: '{"critical-operation":"true"}'}
        - {name: STANDBY_HOST, value: acid-shop.shop}
        - {name: STANDBY_PORT, value: "5432"}
        - {name: STANDBY_WALE_S3_PREFIX, value: "s3://acme-wal/spilo/acid-shop/5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d/wal/17"}
        - {name: STANDBY_METHOD, value: STANDBY_WITH_WALE}
        - {name: STANDBY_WAL_BUCKET_SCOPE_PREFIX, value: ""}
        resources:
          requests: {cpu: 100m, memory: 100Mi}
          limits: {cpu: "1", memory: 500Mi}
        volumeMounts:
        - {name: pgdata, mountPath: /home/postgres/pgdata}
        - {name: dshm, mountPath: /dev/shm}
        securityContext: {allowPrivilegeEscalation: true, privileged: false, readOnlyRootFilesystem: false}
      volumes:
      - {name: dshm, emptyDir: {medium: Memory}}
  volumeClaimTemplates:
  - metadata:
      name: pgdata
      labels: {application: spilo, cluster-name: acid-dr, team: acid}
    spec:
      accessModes: [ReadWriteOnce]
      volumeMode: Filesystem
      resources: {requests: {storage: 50Gi}}

# The features that work on any Kubernetes cluster. Those that need your own storage class, certificate or sidecar
# image are omitted. `pgherd explain postgresql.spec` shows all fields.
apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  name: acid-complete-cluster
  labels:
    environment: demo
spec:
  teamId: acid
  numberOfInstances: 2

  postgresql:
    version: "18"
    parameters:
      max_connections: "100"
      shared_buffers: 64MB
      log_min_duration_statement: "500"
  patroni:
    # A transaction is confirmed only when a replica has it: no failover loses one.
    synchronous_mode: true
    failsafe_mode: true
    initdb:
      encoding: UTF8
      locale: C.UTF-8
      data-checksums: "true"
    slots:
      warehouse:
        type: physical

  # Roles with their passwords in Secrets, databases with their owners.
  users:
    app_owner: [createdb]
    app_user: []
    reporting: [nologin]
  databases:
    app: app_owner
    reports: app_owner
  # Databases with owner, writer and reader roles, and login roles whose passwords are in Secrets.
  preparedDatabases:
    shop:
      defaultUsers: true
      extensions:
        pg_trgm: data
      schemas:
        data: {}
        archive:
          defaultRoles: false

  volume:
    size: 1Gi
  additionalVolumes:
    - name: scratch
      mountPath: /home/postgres/scratch
      targetContainers: [postgres]
      volumeSource:
        emptyDir: {}
  enableShmVolume: true
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {cpu: "1", memory: 512Mi}

  # Poolers: clients connect to acid-complete-cluster-pooler and acid-complete-cluster-pooler-repl, with TLS.
  enableConnectionPooler: true
  enableReplicaConnectionPooler: true
  connectionPooler:
    numberOfInstances: 2
    mode: transaction
    maxDBConnections: 40
    resources:
      requests: {cpu: 50m, memory: 64Mi}
      limits: {cpu: 500m, memory: 100Mi}

  # A nightly dump. With `make up` it is stored in a local directory.
  enableLogicalBackup: true
  logicalBackupSchedule: "30 00 * * *"
  logicalBackupRetention: 2 weeks

  # Exposed through a load balancer, to these networks only.
  enableMasterLoadBalancer: true
  allowedSourceRanges: [10.0.0.0/8, 127.0.0.0/8]
  serviceAnnotations:
    example.com/purpose: demo

  # Scheduling and maintenance windows.
  maintenanceWindows: ["Sat:01:00-05:00", "Sun:01:00-05:00"]
  podAnnotations:
    example.com/purpose: demo
  tolerations:
    - key: postgres
      operator: Exists
      effect: NoSchedule
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          cluster-name: acid-complete-cluster
  env:
    - name: DEMO
      value: "yes"

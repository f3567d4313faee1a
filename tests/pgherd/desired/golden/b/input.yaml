apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  name: acid-shop
  namespace: shop
  uid: 5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d
  labels:
    environment: prod
  annotations:
    owned-by: team-acid
    downscaler/uptime: Mon-Fri 07:30-20:30 Europe/Berlin
spec:
  teamId: acid
  numberOfInstances: 3
  volume:
    size: 50Gi
    storageClass: fast-ssd
  postgresql:
    version: "17"
    parameters:
      shared_buffers: 1GB
      shared_preload_libraries: bg_mon,pg_stat_statements
      log_statement: ddl
      max_connections: "200"
  patroni:
    initdb:
      encoding: UTF8
      locale: en_US.UTF-8
      data-checksums: "true"
    pg_hba:
    - hostssl all all 0.0.0.0/0 scram-sha-256
    - host all all 127.0.0.1/32 trust
    ttl: 30
    loop_wait: 10
    retry_timeout: 10
    maximum_lag_on_failover: 33554432
    synchronous_mode: true
    synchronous_node_count: 1
    slots:
      cdc: {type: logical, database: shop, plugin: pgoutput}
  resources:
    requests: {cpu: 500m, memory: 2Gi}
    limits: {cpu: "2", memory: 2Gi}
  users:
    shop_owner: [createdb]
  databases:
    shop: shop_owner
  env:
  - name: AWS_REGION
    value: eu-west-1
  - name: BACKUP_NUM_TO_RETAIN
    value: "7"
  podAnnotations:
    backup.acme.io/tier: gold
  enableMasterLoadBalancer: true
  allowedSourceRanges: [10.0.0.0/8]
  tolerations:
  - {key: postgres, operator: Exists, effect: NoSchedule}
  enableConnectionPooler: true
  enableReplicaConnectionPooler: true
  connectionPooler:
    numberOfInstances: 3
    mode: session
    maxDBConnections: 90
  enableLogicalBackup: true
  logicalBackupSchedule: 15 2 * * *
  logicalBackupRetention: 2 weeks
  sidecars:
  - name: exporter
    image: registry.acme.io/pg-exporter:1.4
    ports:
    - {name: metrics, containerPort: 9187, protocol: TCP}
    env:
    - name: DATA_SOURCE_URI
      value: localhost:5432/postgres
    resources:
      requests: {cpu: 50m}
  tls:
    secretName: shop-tls
    caFile: ca.crt
  additionalVolumes:
  - name: scratch
    mountPath: /opt/scratch
    targetContainers: [all]
    volumeSource:
      emptyDir: {}
  clone:
    cluster: acid-shop-old
    uid: efd12e58-5786-11e8-b5a7-06148230260c
    timestamp: "2025-03-01T10:00:00+00:00"

# The cluster of docs/production.md. It needs the Secret shop-backups.
apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  name: acid-shop
spec:
  teamId: acid
  postgresql: {version: "18", tuning: auto}
  numberOfInstances: 3
  deletionProtection: true
  spreadMembers: true
  patroni: {ttl: 20, loop_wait: 1, retry_timeout: 3}
  volume: {size: 10Gi, maxSize: 100Gi}
  resources:
    requests: {cpu: 100m, memory: 1Gi}
    limits: {cpu: "2", memory: 1Gi}
  backup:
    destination: s3://shop-backups
    secretName: shop-backups
    retain: 14
    recover: true
  enableBackupProof: true
  enableConnectionPooler: true
  connectionPooler:
    resources:
      requests: {cpu: 100m, memory: 64Mi}
  preparedDatabases:
    shop: {defaultUsers: true, defaultSchema: public}
  maintenanceWindows: ["Sun:02:00-04:00"]

apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  name: acid-dr
  namespace: dr
  uid: 0c3f6a52-55d0-4a3e-8f7e-2f7d0a9b6e44
spec:
  teamId: acid
  numberOfInstances: 1
  volume:
    size: 50Gi
  postgresql:
    version: "17"
  standby:
    standby_host: acid-shop.shop
    standby_port: "5432"
    s3_wal_path: s3://acme-wal/spilo/acid-shop/5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d/wal/17

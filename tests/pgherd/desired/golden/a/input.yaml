apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  name: acid-demo
  namespace: pg-demo
  uid: 7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
spec:
  teamId: acid
  numberOfInstances: 2
  volume:
    size: 5Gi
  postgresql:
    version: "18"
  users:
    app_owner: [createdb]
    app_reader: []
  databases:
    app: app_owner
  preparedDatabases:
    bar: {}          # only NOLOGIN roles -> no secrets

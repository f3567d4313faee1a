# The cluster that `make up` creates: two members, a pooler for the primary, two users, two databases.
apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  name: acid-minimal-cluster
spec:
  teamId: acid
  volume:
    size: 1Gi
  numberOfInstances: 2
  enableConnectionPooler: true
  users:
    zalando:
      - superuser
      - createdb
    foo_user: []
  databases:
    foo: zalando
  preparedDatabases:
    bar: {}
  postgresql:
    version: "18"

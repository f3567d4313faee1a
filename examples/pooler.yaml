# Two members with a connection pooler in front of the primary and one in front of the replica, in session mode.
# Clients connect to the services acid-pooled-cluster-pooler and acid-pooled-cluster-pooler-repl, with TLS. After `make up`
# `pgherd status acid-pooled-cluster` shows their addresses, and this connects as the application's user:
#   PGPASSWORD=$(pgherd password acid-pooled-cluster -U app_user) psql -h ADDRESS -U app_user app
apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  name: acid-pooled-cluster
spec:
  teamId: acid
  volume:
    size: 1Gi
  numberOfInstances: 2
  users:
    app_owner: []
    app_user: []
  databases:
    app: app_owner
  enableConnectionPooler: true
  enableReplicaConnectionPooler: true
  postgresql:
    version: "18"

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
    tuning: auto
  patroni:
    # Production uses shorter timeouts, for lost nodes. On one busy machine, they would only cause needless failovers.
    ttl: 30
    loop_wait: 2
    retry_timeout: 10
  synchronousTimeoutSeconds: 20
  spreadMembers: false  # one machine has no zones
  connectionPooler:
    # Clients stay connected in a switchover, but a SET ends with its transaction. The default is session.
    mode: transaction
    resources:
      requests: {cpu: 100m, memory: 64Mi}

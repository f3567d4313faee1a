Secret/acid-demo.postgres-postgresql-{namespace}:
  apiVersion: v1
  kind: Secret
  metadata:
    name: acid-demo.postgres-postgresql-{namespace}
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: postgres
    password: <64 random alphanumerics>
Secret/acid-demo.standby-postgresql-{namespace}:
  apiVersion: v1
  kind: Secret
  metadata:
    name: acid-demo.standby-postgresql-{namespace}
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: standby
    password: <64 random alphanumerics>
Secret/acid-demo.pooler-postgresql-{namespace}:
  apiVersion: v1
  kind: Secret
  metadata:
    name: acid-demo.pooler-postgresql-{namespace}
    namespace: pg-demo
    labels:
      application: db-connection-pooler
      cluster-name: acid-demo
      connection-pooler: acid-demo-pooler
  type: Opaque
  stringData:
    username: pooler
    password: <64 random alphanumerics>
Secret/postgres.acid-demo.credentials.postgresql.acid.zalan.do: (gone)
Secret/standby.acid-demo.credentials.postgresql.acid.zalan.do: (gone)
Secret/pooler.acid-demo.credentials.postgresql.acid.zalan.do: (gone)
StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              CLONE_PASSWORD:
                valueFrom:
                  secretKeyRef:
                    name: old.standby-postgresql-{namespace}
              PGPASSWORD_STANDBY:
                valueFrom:
                  secretKeyRef:
                    name: acid-demo.standby-postgresql-{namespace}
              PGPASSWORD_SUPERUSER:
                valueFrom:
                  secretKeyRef:
                    name: acid-demo.postgres-postgresql-{namespace}
Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        containers:
          connection-pooler:
            env:
              PGPASSWORD:
                valueFrom:
                  secretKeyRef:
                    name: acid-demo.pooler-postgresql-{namespace}
              PGUSER:
                valueFrom:
                  secretKeyRef:
                    name: acid-demo.pooler-postgresql-{namespace}
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        containers:
          connection-pooler:
            env:
              PGPASSWORD:
                valueFrom:
                  secretKeyRef:
                    name: acid-demo.pooler-postgresql-{namespace}
              PGUSER:
                valueFrom:
                  secretKeyRef:
                    name: acid-demo.pooler-postgresql-{namespace}

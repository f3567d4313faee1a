Secret/repl.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: repl.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: repl
    password: <64 random alphanumerics>
Secret/root-user.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: root-user.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: root_user
    password: <64 random alphanumerics>
Secret/postgres.acid-demo.credentials.postgresql.acid.zalan.do: (gone)
Secret/standby.acid-demo.credentials.postgresql.acid.zalan.do: (gone)
StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              PGPASSWORD_STANDBY:
                valueFrom:
                  secretKeyRef:
                    name: repl.acid-demo.credentials.postgresql.acid.zalan.do
              PGPASSWORD_SUPERUSER:
                valueFrom:
                  secretKeyRef:
                    name: root-user.acid-demo.credentials.postgresql.acid.zalan.do
              PGUSER_STANDBY:
                value: repl
              PGUSER_SUPERUSER:
                value: root_user

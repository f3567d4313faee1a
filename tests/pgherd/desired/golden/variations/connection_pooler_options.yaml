Secret/bouncer.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: bouncer.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: bouncer
    password: <64 random alphanumerics>
Secret/pooler.acid-demo.credentials.postgresql.acid.zalan.do: (gone)
Secret/acid-demo-pooler-u:
  stringData:
    userlist.txt: '"bouncer" "<64 random alphanumerics>"

      '
Deployment/acid-demo-pooler:
  spec:
    replicas: 4
    template:
      spec:
        containers:
          connection-pooler:
            image: bouncer:1
            env:
              CONNECTION_POOLER_DEFAULT_SIZE:
                value: '12'
              CONNECTION_POOLER_MAX_DB_CONN:
                value: '12'
              CONNECTION_POOLER_MIN_SIZE:
                value: '6'
              PGPASSWORD:
                valueFrom:
                  secretKeyRef:
                    name: bouncer.acid-demo.credentials.postgresql.acid.zalan.do
              PGSCHEMA:
                value: lookup
              PGUSER:
                valueFrom:
                  secretKeyRef:
                    name: bouncer.acid-demo.credentials.postgresql.acid.zalan.do
            resources:
              requests:
                cpu: 1/1000
                memory: '1048576'
              limits:
                cpu: 1/500
                memory: '2097152'
Secret/acid-demo-pooler-repl-u:
  stringData:
    userlist.txt: '"bouncer" "<64 random alphanumerics>"

      '
Deployment/acid-demo-pooler-repl:
  spec:
    replicas: 4
    template:
      spec:
        containers:
          connection-pooler:
            image: bouncer:1
            env:
              CONNECTION_POOLER_DEFAULT_SIZE:
                value: '12'
              CONNECTION_POOLER_MAX_DB_CONN:
                value: '12'
              CONNECTION_POOLER_MIN_SIZE:
                value: '6'
              PGPASSWORD:
                valueFrom:
                  secretKeyRef:
                    name: bouncer.acid-demo.credentials.postgresql.acid.zalan.do
              PGSCHEMA:
                value: lookup
              PGUSER:
                valueFrom:
                  secretKeyRef:
                    name: bouncer.acid-demo.credentials.postgresql.acid.zalan.do
            resources:
              requests:
                cpu: 1/1000
                memory: '1048576'
              limits:
                cpu: 1/500
                memory: '2097152'

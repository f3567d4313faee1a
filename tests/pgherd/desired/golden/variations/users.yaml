Secret/app.writer.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: app.writer.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: app.writer
    password: <64 random alphanumerics>
Secret/foo-user.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: foo-user.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: foo-user
    password: <64 random alphanumerics>
Secret/group.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: group.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: group
    password: <64 random alphanumerics>

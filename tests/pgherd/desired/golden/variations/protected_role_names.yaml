Secret/ok.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: ok.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: ok
    password: <64 random alphanumerics>

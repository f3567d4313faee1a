# A.9
apiVersion: v1
kind: Secret
metadata:
  name: app-reader.acid-demo.credentials.postgresql.acid.zalan.do
  namespace: pg-demo
  labels: {application: spilo, cluster-name: acid-demo, team: acid}
type: Opaque
stringData: {username: app_reader, password: "<64 random alphanumerics>"}

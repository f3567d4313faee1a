# A.6
apiVersion: v1
kind: Secret
metadata:
  name: postgres.acid-demo.credentials.postgresql.acid.zalan.do
  namespace: pg-demo
  labels: {application: spilo, cluster-name: acid-demo, team: acid}
type: Opaque
stringData: {username: postgres, password: "<64 random alphanumerics>"}

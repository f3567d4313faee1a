# A.7
apiVersion: v1
kind: Secret
metadata:
  name: standby.acid-demo.credentials.postgresql.acid.zalan.do
  namespace: pg-demo
  labels: {application: spilo, cluster-name: acid-demo, team: acid}
type: Opaque
stringData: {username: standby, password: "<64 random alphanumerics>"}

# A.8
apiVersion: v1
kind: Secret
metadata:
  name: app-owner.acid-demo.credentials.postgresql.acid.zalan.do
  namespace: pg-demo
  labels: {application: spilo, cluster-name: acid-demo, team: acid}
type: Opaque
stringData: {username: app_owner, password: "<64 random alphanumerics>"}

# C.8  same for the replication password: streaming from standby_host needs the source's value
apiVersion: v1
kind: Secret
metadata:
  name: standby.acid-dr.credentials.postgresql.acid.zalan.do
  namespace: dr
  labels: {application: spilo, cluster-name: acid-dr, team: acid}
type: Opaque
stringData: {username: standby, password: "<64 random alphanumerics>"}

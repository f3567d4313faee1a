# C.7  must hold the source cluster's superuser password to be usable; pre-create or correct it by hand
apiVersion: v1
kind: Secret
metadata:
  name: postgres.acid-dr.credentials.postgresql.acid.zalan.do
  namespace: dr
  labels: {application: spilo, cluster-name: acid-dr, team: acid}
type: Opaque
stringData: {username: postgres, password: "<64 random alphanumerics>"}

# C.2  created before C.3; subsets and annotations are filled by Patroni afterwards
apiVersion: v1
kind: Endpoints
metadata:
  name: acid-dr
  namespace: dr
  labels: {application: spilo, cluster-name: acid-dr, team: acid, spilo-role: master}

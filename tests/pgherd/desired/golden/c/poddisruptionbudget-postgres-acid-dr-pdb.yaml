# C.5
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: postgres-acid-dr-pdb
  namespace: dr
  labels: {application: spilo, cluster-name: acid-dr, team: acid}
spec:
  minAvailable: 1
  selector:
    matchLabels: {application: spilo, cluster-name: acid-dr, spilo-role: master}

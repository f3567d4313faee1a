# C.6
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: postgres-acid-dr-critical-op-pdb
  namespace: dr
  labels: {application: spilo, cluster-name: acid-dr, team: acid}
spec:
  maxUnavailable: 0
  selector:
    matchLabels: {application: spilo, cluster-name: acid-dr, critical-operation: "true"}

# A.5
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: postgres-acid-demo-critical-op-pdb
  namespace: pg-demo
  labels: {application: spilo, cluster-name: acid-demo, team: acid}
spec:
  maxUnavailable: 0
  selector:
    matchLabels: {application: spilo, cluster-name: acid-demo, critical-operation: "true"}

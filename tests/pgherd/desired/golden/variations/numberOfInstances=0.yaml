PodDisruptionBudget/postgres-acid-demo-pdb:
  spec:
    minAvailable: 0
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  spec:
    maxUnavailable: 100%
StatefulSet/acid-demo:
  spec:
    replicas: 0

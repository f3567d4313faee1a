PodDisruptionBudget/postgres-acid-demo-pdb:
  spec:
    minAvailable: 0
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  spec:
    maxUnavailable: 100%
StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              KUBERNETES_BOOTSTRAP_LABELS: (gone)

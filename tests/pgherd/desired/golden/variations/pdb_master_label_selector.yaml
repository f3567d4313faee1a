PodDisruptionBudget/postgres-acid-demo-pdb:
  spec:
    selector:
      matchLabels:
        spilo-role: (gone)

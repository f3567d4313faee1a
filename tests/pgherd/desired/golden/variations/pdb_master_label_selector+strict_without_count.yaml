PodDisruptionBudget/postgres-acid-demo-pdb:
  spec:
    selector:
      matchLabels:
        spilo-role: (gone)
dcs:
  synchronous_mode_strict: true

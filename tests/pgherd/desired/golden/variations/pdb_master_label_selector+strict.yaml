PodDisruptionBudget/postgres-acid-demo-pdb:
  spec:
    minAvailable: 3
    selector:
      matchLabels:
        spilo-role: (gone)
dcs:
  synchronous_mode_strict: true
  synchronous_node_count: 2

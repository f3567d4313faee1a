Service/acid-demo:
  metadata:
    ownerReferences: (gone)
Service/acid-demo-repl:
  metadata:
    ownerReferences: (gone)
PodDisruptionBudget/postgres-acid-demo-pdb:
  metadata:
    ownerReferences: (gone)
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  metadata:
    ownerReferences: (gone)
StatefulSet/acid-demo:
  metadata:
    ownerReferences: (gone)

Service/acid-demo:
  metadata:
    ownerReferences: (gone)
Service/acid-demo-repl:
  metadata:
    ownerReferences: (gone)
Secret/postgres.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    ownerReferences: (gone)
Secret/standby.acid-demo.credentials.postgresql.acid.zalan.do:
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

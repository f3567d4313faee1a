Service/acid-demo:
  metadata:
    ownerReferences:
    - apiVersion: v1
      kind: Thing
      name: t
      uid: u-1
Service/acid-demo-repl:
  metadata:
    ownerReferences:
    - apiVersion: v1
      kind: Thing
      name: t
      uid: u-1
PodDisruptionBudget/postgres-acid-demo-pdb:
  metadata:
    ownerReferences:
    - apiVersion: v1
      kind: Thing
      name: t
      uid: u-1
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  metadata:
    ownerReferences:
    - apiVersion: v1
      kind: Thing
      name: t
      uid: u-1
StatefulSet/acid-demo:
  metadata:
    ownerReferences:
    - apiVersion: v1
      kind: Thing
      name: t
      uid: u-1

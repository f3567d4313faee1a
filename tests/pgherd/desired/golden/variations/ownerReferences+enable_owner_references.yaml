Service/acid-demo:
  metadata:
    ownerReferences:
    - apiVersion: acid.zalan.do/v1
      kind: postgresql
      name: acid-demo
      uid: 7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
      controller: true
    - apiVersion: v1
      kind: Thing
      name: t
      uid: u-1
Service/acid-demo-repl:
  metadata:
    ownerReferences:
    - apiVersion: acid.zalan.do/v1
      kind: postgresql
      name: acid-demo
      uid: 7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
      controller: true
    - apiVersion: v1
      kind: Thing
      name: t
      uid: u-1
PodDisruptionBudget/postgres-acid-demo-pdb:
  metadata:
    ownerReferences:
    - apiVersion: acid.zalan.do/v1
      kind: postgresql
      name: acid-demo
      uid: 7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
      controller: true
    - apiVersion: v1
      kind: Thing
      name: t
      uid: u-1
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  metadata:
    ownerReferences:
    - apiVersion: acid.zalan.do/v1
      kind: postgresql
      name: acid-demo
      uid: 7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
      controller: true
    - apiVersion: v1
      kind: Thing
      name: t
      uid: u-1
StatefulSet/acid-demo:
  metadata:
    ownerReferences:
    - apiVersion: acid.zalan.do/v1
      kind: postgresql
      name: acid-demo
      uid: 7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
      controller: true
    - apiVersion: v1
      kind: Thing
      name: t
      uid: u-1

apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: postgres-acid-shop-pdb
  namespace: shop
  uid: uid-of-PodDisruptionBudget-postgres-acid-shop-pdb
  resourceVersion: '7'
  generation: 1
  creationTimestamp: '2026-03-02T11:00:00Z'
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: prod
    team: acid
  annotations:
    owned-by: team-acid
  ownerReferences:
  - apiVersion: acid.zalan.do/v1
    kind: postgresql
    name: acid-shop
    uid: 5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d
    controller: true
  managedFields:
  - manager: postgres-operator
    operation: Update
    apiVersion: policy/v1
    time: '2026-03-02T11:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata: {}
      f:spec: {}
spec:
  minAvailable: 1
  selector:
    matchLabels:
      application: spilo
      cluster-name: acid-shop
      spilo-role: master

apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: postgres-acid-demo-critical-op-pdb
  namespace: pg-demo
  uid: uid-of-PodDisruptionBudget-postgres-acid-demo-critical-op-pdb
  resourceVersion: '7'
  generation: 1
  creationTimestamp: '2026-03-02T11:00:00Z'
  labels:
    application: spilo
    cluster-name: acid-demo
    team: acid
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
  selector:
    matchLabels:
      application: spilo
      cluster-name: acid-demo
      critical-operation: 'true'
  maxUnavailable: 0

apiVersion: v1
kind: Secret
metadata:
  name: standby.acid-demo.credentials.postgresql.acid.zalan.do
  namespace: pg-demo
  uid: uid-of-Secret-standby.acid-demo.credentials.postgresql.acid.zalan.do
  resourceVersion: '7'
  creationTimestamp: '2026-03-02T11:00:00Z'
  labels:
    application: spilo
    cluster-name: acid-demo
    team: acid
  managedFields:
  - manager: postgres-operator
    operation: Update
    apiVersion: v1
    time: '2026-03-02T11:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:data: {}
      f:metadata: {}
      f:type: {}
data:
  password: PDY0IHJhbmRvbSBhbHBoYW51bWVyaWNzPg==
  username: c3RhbmRieQ==
type: Opaque

apiVersion: v1
kind: Secret
metadata:
  name: pooler.acid-shop.credentials.postgresql.acid.zalan.do
  namespace: shop
  uid: uid-of-Secret-pooler.acid-shop.credentials.postgresql.acid.zalan.do
  resourceVersion: '7'
  creationTimestamp: '2026-03-02T11:00:00Z'
  labels:
    application: db-connection-pooler
    cluster-name: acid-shop
    connection-pooler: acid-shop-pooler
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
    apiVersion: v1
    time: '2026-03-02T11:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:data: {}
      f:metadata: {}
      f:type: {}
data:
  password: PDY0IHJhbmRvbSBhbHBoYW51bWVyaWNzPg==
  username: cG9vbGVy
type: Opaque

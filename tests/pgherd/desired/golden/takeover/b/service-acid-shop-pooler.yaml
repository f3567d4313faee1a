apiVersion: v1
kind: Service
metadata:
  name: acid-shop-pooler
  namespace: shop
  uid: uid-of-Service-acid-shop-pooler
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
      f:metadata: {}
      f:spec: {}
spec:
  ports:
  - name: acid-shop-pooler
    protocol: TCP
    port: 5432
    targetPort: 5432
  selector:
    connection-pooler: acid-shop-pooler
  clusterIP: 10.96.236.110
  clusterIPs:
  - 10.96.236.110
  type: ClusterIP
  sessionAffinity: None
  ipFamilies:
  - IPv4
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
